//! The demo does not remove anything from the user's machine.

use std::fs;

use bizra_script_tests::Machine;

#[test]
fn installing_missing_packages_removes_no_package() {
    let machine = Machine::complete().unwrap();
    let install = "scripts/packages.sh scripts/packages.txt tools/cluster/packages.txt";
    // Docker ships its own runc, whose package conflicts with Debian's.
    assert!(machine.run(install).unwrap().succeeded);
    assert_eq!(machine.calls(), Vec::<String>::new());
    machine.remove("buildah").unwrap();
    assert!(machine.run(install).unwrap().succeeded);
    let options = "--yes --no-install-recommends --no-remove -o DPkg::Lock::Timeout=300";
    assert_eq!(machine.calls(), [format!("apt-get install {options} buildah")]);
}

/// Installs a stub of the embedded cluster's binary and the state file of a running cluster.
fn embedded(machine: &Machine) -> String {
    let state = machine.home().join(".cache/bizra/cluster/run");
    fs::create_dir_all(&state).unwrap();
    fs::write(state.join("state.json"), "{}").unwrap();
    machine.install("cluster", "").unwrap();
    format!("BIZRA_CLUSTER_BIN={}", machine.programs().display())
}

#[test]
fn demo_down_works_with_the_demos_kubeconfig_exported() {
    let machine = Machine::complete().unwrap();
    let programs = embedded(&machine);
    let kubeconfig = machine.home().join(".cache/bizra/cluster/run/admin.kubeconfig");
    let result =
        machine.run(&format!("export KUBECONFIG={}; {programs} make demo-down", kubeconfig.display())).unwrap();
    assert!(result.succeeded, "{}", result.output);
    assert_eq!(machine.calls(), ["cluster down"]);
}
