//! Half of the validators lose their volumes permanently, and the owners restart the chain with the runbook's
//! Kubernetes commands, run as written. Finalized blocks are preserved.

use std::fs;

use bizra_e2e::{
    scenario::{Scenario, ScenarioError, from_root, small_network},
    shell::{Shell, commands},
};
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::{ResourceExt as _, api::DeleteParams};

const LOST: [&str; 2] = ["demo-v2", "demo-v3"];

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes; make test-all runs it"]
async fn owners_restart_a_chain_that_has_lost_half_its_power_by_the_commands_of_the_runbook()
-> Result<(), ScenarioError> {
    let scenario = Scenario::start("mass-loss").await?;
    scenario.apply(&small_network("mass-loss-1")?).await?;
    scenario.wait_ready("demo", 120).await?;
    let survivor = "demo-v0";
    scenario.wait_height(survivor, 50, 60).await?;
    let (pods, claims) = (scenario.api::<Pod>(), scenario.api::<PersistentVolumeClaim>());
    let mut volumes = Vec::new();
    for node in LOST {
        let claim = claims.delete(&format!("{node}-data"), &DeleteParams::default()).await?.left().unwrap();
        volumes.push(claim.uid());
    }
    for node in LOST {
        pods.delete(node, &DeleteParams { grace_period_seconds: Some(0), ..DeleteParams::default() }).await?;
    }
    for (node, volume) in LOST.iter().zip(&volumes) {
        let again = format!("{node} has another volume");
        scenario
            .wait(&again, 60, || async {
                let claim = claims.get_opt(&format!("{node}-data")).await?;
                Ok(if claim.is_some_and(|claim| claim.uid() != *volume) { Ok(()) } else { Err("not yet".to_owned()) })
            })
            .await?;
    }
    let height = scenario.height(survivor).await?;
    let hash = scenario.block_hash(survivor, height).await?;

    scenario.wait_condition("demo", "Stalled", "QuorumLost", 60).await?;
    restart_chain(&scenario, "docs/runbooks/mass-loss.md");
    scenario.wait_ready("demo", 180).await?;
    scenario.wait_height("demo-v3", height + 20, 60).await?;
    for node in ["demo-v0", "demo-v1", "demo-v2", "demo-v3"] {
        assert_eq!(scenario.block_hash(node, height).await?, hash, "{node}");
    }
    scenario.remove().await
}

/// Runs the three command blocks of a page, and between them drafts and signs the document as the owners would.
pub(crate) fn restart_chain(scenario: &Scenario, page: &str) {
    let blocks = commands(&fs::read_to_string(from_root(page)).unwrap());
    let [stop, keys, start] = blocks.as_slice() else { panic!("unexpected command blocks in the page: {blocks:#?}") };
    let directory = tempfile::tempdir().unwrap();
    let mut shell = Shell::open(directory.path(), "shell");
    let programs = bizra_test_support::program("");
    let (path, kubeconfig) = (std::env::var("PATH").unwrap(), bizra_e2e::kubeconfig::path());
    let work = directory.path().join("work");
    fs::create_dir(&work).unwrap();
    shell.run(&format!("export PATH={}:{path}; cp {kubeconfig} {}/kubeconfig", programs.display(), work.display()));
    shell.run(&format!("cd {} && export KUBECONFIG=$PWD/kubeconfig", work.display()));
    shell.run(&format!("kubectl config set-context --current --namespace {}", scenario.namespace));

    let mut output = String::new();
    for command in stop {
        output = shell.run(command);
    }
    let draft = &output[output.find("bizra-node recover draft").unwrap()..];
    let draft: Vec<&str> = draft.lines().take_while(|line| !line.is_empty() && !line.starts_with('[')).collect();
    shell.run(&draft.join("\n"));

    let files = "--document bizra-recover-demo/restart.json --genesis bizra-recover-demo/genesis.json";
    let shown = shell.run(&format!("bizra-node recover show {files} --output json"));
    let hash_of_document = shown.split("\"hash\": \"").nth(1).unwrap().split('"').next().unwrap();
    let [seed, first_key] = keys.as_slice() else { panic!("{keys:#?}") };
    shell.run(&seed.replace("namespace=default", &format!("namespace={}", scenario.namespace)));
    for owner in ["demo-v0", "demo-v1", "demo-v2"] {
        shell.run(&first_key.replace("demo-v0", owner));
        shell.run(&format!("bizra-node recover sign {files} --key {owner}.key --hash {hash_of_document}"));
    }
    for command in start {
        shell.run(command);
    }
}
