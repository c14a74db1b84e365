//! The page on installing as its reader uses it: its commands are typed as they stand, but for the name of the image, which everybody has to
//! choose. Ends with the operator uninstalled.

use std::time::Duration;

use bizra_e2e::scene::from_root;
use bizra_e2e::shell::{Shell, commands};

/// Waits for what a command says by succeeding.
fn until(shell: &mut Shell, command: &str) {
    shell.typed(&format!("for i in $(seq 240); do {command} && break; sleep 1; done; {command}"));
}

#[test]
fn every_command_of_the_page_on_installing_works_as_it_stands() {
    let page = std::fs::read_to_string(from_root("docs/install.md")).unwrap();
    let page =
        page.replace("registry.example.com/bizra", "localhost/bizra").replace("image.tag=0.1.0", "image.tag=dev");
    let blocks = commands(&page);
    let [image, install, network, moving, uninstalling, letting_go] = blocks.as_slice() else {
        panic!("the page has other blocks of commands: {blocks:#?}")
    };
    assert!(
        image.iter().all(|command| command.starts_with("docker ") || command.starts_with("make release ")),
        "{image:#?}"
    );

    let folder = tempfile::tempdir().unwrap();
    let mut shell = Shell::open(folder.path(), "shell");
    let programs = std::env::var("PATH").unwrap();
    shell.typed(&format!("export KUBECONFIG={} PATH={programs}", std::env::var("KUBECONFIG").unwrap()));
    // What the tests before have installed.
    for command in uninstalling {
        shell.typed(command);
    }
    for command in install.iter().chain(network) {
        shell.typed(command);
    }
    shell.typed("kubectl create namespace elsewhere");
    for command in moving {
        shell.typed(command);
    }
    assert!(shell.typed("kubectl get secrets --namespace elsewhere").contains("bizra-authority-"));
    shell.typed("kubectl delete namespace elsewhere");

    shell.typed("kubectl create namespace ledger");
    shell.typed("kubectl apply --namespace ledger --filename config/samples/network-demo.yaml");
    until(
        &mut shell,
        "kubectl get validators.bizra.io --namespace ledger demo-v3 --output jsonpath='{.metadata.finalizers}' | grep stake",
    );
    for command in uninstalling {
        if !command.contains("delete networks") {
            shell.typed(command);
        }
    }
    until(&mut shell, "! kubectl get pods --namespace bizra-system --output name | grep bizra");
    shell.typed("kubectl delete namespace ledger --wait=false");
    std::thread::sleep(Duration::from_secs(5));
    shell.typed("kubectl get namespace ledger");
    for command in letting_go {
        shell.typed(command);
    }
    until(&mut shell, "! kubectl get namespace ledger");
}
