//! Runs the chain restart of `docs/runbooks/mass-loss.md` as written. Every recovery ends with it.

use std::fs;

use bizra_e2e::{
    scenario::{Scenario, from_root},
    shell::{Shell, commands},
};
use serde_json::json;

/// The runbook's blocks: stop, draft for a consortium, export the seed, sign, start.
pub(crate) fn runbook() -> [Vec<String>; 5] {
    commands(&fs::read_to_string(from_root("docs/runbooks/mass-loss.md")).unwrap()).try_into().unwrap()
}

/// Runs the whole procedure for the first restart of a chain.
pub(crate) fn restart_chain(scenario: &Scenario) {
    let directory = tempfile::tempdir().unwrap();
    let mut shell = Shell::open(directory.path(), "shell");
    shell.connect(&bizra_e2e::kubeconfig::path(), &scenario.namespace);
    shell.run(&format!("NETWORK=demo; cd {}", directory.path().display()));
    let [stop, ..] = runbook();
    let printed = shell.run_all(&stop);
    sign_and_start(&mut shell, &scenario.namespace, &printed, &mut Vec::new());
}

/// Continues after `kubectl bizra recover` has `printed` its result. Sets `HASH`, and appends to `restarts`.
pub(crate) fn sign_and_start(shell: &mut Shell, namespace: &str, printed: &str, restarts: &mut Vec<String>) {
    let draft = printed[printed.find("bizra-node recover draft").unwrap()..].lines();
    let draft: Vec<&str> = draft.take_while(|line| !line.is_empty() && !line.starts_with('[')).collect();
    let drafted = shell.run(&format!("{} --output json", draft.join("\n")));
    shell.run(&format!("HASH={}", drafted.split("\"hash\": \"").nth(1).unwrap().split('"').next().unwrap()));

    // The page says to use the next number and to append it.
    let name = format!("demo-restart-{}", restarts.len() + 1);
    restarts.push(name.clone());
    shell.run("NETWORK=demo");
    let [_, _, export, sign, start] = runbook();
    for command in [export, sign, start].concat() {
        let command = command.replace("namespace=default", &format!("namespace={namespace}"));
        let command = command.replace(r#"["'$NETWORK'-restart-1"]"#, &json!(restarts).to_string());
        shell.run(&command.replace("configmap $NETWORK-restart-1", &format!("configmap {name}")));
    }
}
