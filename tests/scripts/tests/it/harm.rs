//! Nothing that a machine has is lost to a demo.

use std::fs;

use bizra_script_tests::Machine;

#[test]
fn nothing_is_removed_from_the_machine_to_install_what_is_missing() {
    let machine = Machine::complete().unwrap();
    let install = "scripts/packages.sh scripts/packages.txt tools/cluster/packages.txt";
    // Docker brings a runc of its own, whose package conflicts with Debian's.
    assert!(machine.run(install).unwrap().succeeded);
    assert_eq!(machine.calls(), Vec::<String>::new());
    machine.remove("buildah").unwrap();
    assert!(machine.run(install).unwrap().succeeded);
    assert_eq!(machine.calls(), ["apt-get install --yes --no-install-recommends --no-remove buildah"]);
}

/// The programs of the embedded cluster, as stand-ins, and the state of one that runs.
fn embedded(machine: &Machine) -> String {
    let state = machine.home().join(".cache/bizra/cluster/run");
    fs::create_dir_all(&state).unwrap();
    fs::write(state.join("state.json"), "{}").unwrap();
    machine.install("cluster", "").unwrap();
    format!("BIZRA_CLUSTER_BIN={}", machine.programs().display())
}

#[test]
fn the_demo_is_removed_from_the_shell_that_its_hints_lead_to() {
    let machine = Machine::complete().unwrap();
    let programs = embedded(&machine);
    let kubeconfig = machine.home().join(".cache/bizra/cluster/run/admin.kubeconfig");
    let done = machine.run(&format!("export KUBECONFIG={}; {programs} make demo-down", kubeconfig.display())).unwrap();
    assert!(done.succeeded, "{}", done.said);
    assert_eq!(machine.calls(), ["cluster down"]);
}
