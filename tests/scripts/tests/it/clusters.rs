//! The demo uses the selected Kubernetes cluster and touches no other. Docker, kind, k3d and minikube cannot run on
//! every machine, so they are stubs that record their calls. The tests verify the commands and their order, not the
//! behavior of those tools.

use std::fs;

use bizra_script_tests::Machine;

/// A machine with a Kubernetes tool, and no apt: images are built by Docker there.
fn with(tool: &str) -> Machine {
    let machine = Machine::complete().unwrap();
    machine.remove("apt-get").unwrap();
    // Create the build's artifacts.
    machine
        .install("cargo", "mkdir -p target/debug && touch target/debug/bizra-image target/debug/bizra-node")
        .unwrap();
    fs::create_dir_all(machine.home().join(".cache/bizra/native")).unwrap();
    let version = fs::read_to_string(machine.checkout().join("Cargo.lock")).unwrap();
    let version = version.split("name = \"librocksdb-sys\"\nversion = \"").nth(1).unwrap();
    let version = version.split(['+', '"']).nth(1).unwrap().to_owned();
    let directory = format!(".cache/bizra/native/rocksdb-{version}-{}", std::env::consts::ARCH);
    fs::create_dir(machine.home().join(directory)).unwrap();
    for program in ["docker", "helm"] {
        machine.install(program, "").unwrap();
    }
    machine.install("sleep", "").unwrap();
    // No cluster exists yet, and creating one writes a kubeconfig.
    let kubeconfig = format!("$HOME/.cache/bizra/{tool}/kubeconfig");
    let made = format!(
        "case $1\\ $2 in cluster\\ get) exit 1 ;; create* | start*) touch \"{kubeconfig}\" ;; esac; cat >/dev/null"
    );
    machine.install(tool, &made).unwrap();
    machine
        .install(
            "kubectl",
            "echo \"with $KUBECONFIG\" >>\"$HOME/seen\"; [[ $* != *'apply --filename -'* ]] || cat >/dev/null",
        )
        .unwrap();
    machine
}

/// Returns the calls of these programs, with machine-specific paths normalized.
fn calls(machine: &Machine, programs: &[&str]) -> Vec<String> {
    let home = machine.home().display().to_string();
    let mut calls = machine.calls();
    calls.retain(|call| programs.contains(&call.split(' ').next().unwrap()));
    calls.iter().map(|call| call.replace(&home, "~").trim_end().to_owned()).collect()
}

/// Starts and removes a demo on a cluster that `tool` creates, and compares all calls that modify a cluster.
fn demo_on(tool: &str, up: &[&str], load: &str, down: &str) {
    let machine = with(tool);
    let result = machine.run(&format!("KUBECONFIG=/home/me/production make demo CLUSTER={tool}")).unwrap();
    assert!(result.succeeded, "{}", result.output);
    let image = [
        "docker build --tag localhost/bizra:dev",
        "docker save --output ~/.cache/bizra/image/bizra.tar localhost/bizra:dev",
    ];
    let expected = [up, &image, &[load, "helm upgrade --install bizra"]].concat();
    let steps = calls(&machine, &[tool, "docker", "helm"]);
    let reading = |step: &&String| !step.starts_with(&format!("{tool} get")) && !step.contains("cluster get");
    let steps: Vec<&String> = steps.iter().filter(reading).collect();
    assert_eq!(steps.len(), expected.len(), "{steps:#?}");
    for (step, expected) in steps.iter().zip(expected) {
        assert!(step.starts_with(expected), "{step:?} instead of {expected:?}");
    }
    // No command used the shell's kubeconfig.
    let seen = fs::read_to_string(machine.home().join("seen")).unwrap();
    assert!(seen.lines().all(|line| line.ends_with(&format!("/.cache/bizra/{tool}/kubeconfig"))), "{seen}");
    assert!(result.output.contains(&format!("make demo-down CLUSTER={tool}")), "{}", result.output);

    assert!(machine.run(&format!("make demo-down CLUSTER={tool}")).unwrap().succeeded);
    assert_eq!(calls(&machine, &[tool]).pop().unwrap(), down);
}

#[test]
fn a_demo_on_kind_uses_a_dedicated_cluster() {
    demo_on(
        "kind",
        &["kind create cluster --name bizra --kubeconfig ~/.cache/bizra/kind/kubeconfig --wait 120s --config -"],
        "kind load image-archive ~/.cache/bizra/image/bizra.tar --name bizra",
        "kind delete cluster --name bizra --kubeconfig ~/.cache/bizra/kind/kubeconfig",
    );
}

#[test]
fn a_demo_on_k3d_uses_a_dedicated_cluster() {
    demo_on(
        "k3d",
        &["k3d cluster create bizra --agents 4 --wait --kubeconfig-update-default=false", "k3d kubeconfig get bizra"],
        "k3d image import ~/.cache/bizra/image/bizra.tar --cluster bizra",
        "k3d cluster delete bizra",
    );
}

#[test]
fn a_demo_on_minikube_uses_a_dedicated_cluster() {
    demo_on(
        "minikube",
        &[
            "minikube start --profile bizra --nodes 5",
            "minikube addons enable storage-provisioner-rancher --profile bizra",
        ],
        "minikube image load ~/.cache/bizra/image/bizra.tar --profile bizra",
        "minikube delete --profile bizra",
    );
}

#[test]
fn removing_an_absent_demo_builds_nothing() {
    let machine = Machine::complete().unwrap();
    let result = machine.run("make demo-down").unwrap();
    assert!(result.succeeded && result.output.contains("there is no embedded cluster"), "{}", result.output);
    assert_eq!(machine.calls(), Vec::<String>::new());
}

#[test]
fn an_operator_that_others_use_is_not_replaced_by_a_demo() {
    let machine = with("kind");
    let result = machine.run("make demo KUBECONFIG=/home/me/production").unwrap();
    assert!(
        !result.succeeded && result.output.contains("BIZRA is already installed in the cluster of /home/me/production"),
        "{}",
        result.output
    );
    let changes = calls(&machine, &["helm", "kubectl"]);
    assert!(changes.iter().all(|call| call.starts_with("kubectl get ")), "{changes:#?}");
}

#[test]
fn a_demo_on_an_existing_cluster_asks_for_an_image_before_it_builds() {
    let machine = with("kind");
    machine.install("kubectl", "exit 1").unwrap();
    let result = machine.run("make demo KUBECONFIG=/home/me/staging").unwrap();
    assert!(!result.succeeded && result.output.contains("BIZRA_IMAGE=registry"), "{}", result.output);
    assert_eq!(calls(&machine, &["cargo", "helm"]), Vec::<String>::new());
}

#[test]
fn removing_an_absent_demo_does_not_modify_the_cluster() {
    let machine = with("kind");
    let result = machine.run("make demo-down KUBECONFIG=/home/me/production").unwrap();
    assert!(result.succeeded && result.output.contains("there is no demo in the cluster"), "{}", result.output);
    let changes = calls(&machine, &["helm", "kubectl"]);
    assert!(changes.iter().all(|call| call.starts_with("kubectl get ")), "{changes:#?}");
}
