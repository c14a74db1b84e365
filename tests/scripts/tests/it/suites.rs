//! A Git checkout with the real test runner, and the steps and the table of affected shards that a test chooses.

use std::fs;

use bizra_script_tests::Machine;

/// `suites` defines the shards and any tiers that have steps. `table` becomes `tests/affected.txt`.
pub(crate) fn with_suites(suites: &str, table: &str) -> Machine {
    let machine = Machine::complete().unwrap();
    let write = |path: &str, text: &str| fs::write(machine.checkout().join(path), text).unwrap();
    let defaults = "tools_fast() { :; }\nbuild_fast() { :; }\nsuite_fast() { :; }\nsuite_system() { :; }";
    write("tests/suites.sh", &format!("{defaults}\n{suites}\n"));
    write("tests/affected.txt", &format!("{table}\n"));
    write("scripts/check.sh", "#!/bin/bash\n");
    write("scripts/setup.sh", "#!/bin/bash\n");
    write(".gitignore", "/target\n");

    output(&machine, "git init --quiet");
    commit(&machine);
    machine
}

/// Commits every change, and returns the abbreviated ID.
pub(crate) fn commit(machine: &Machine) -> String {
    output(machine, "git add --all");
    output(machine, "git -c user.name=Test -c user.email=test@example.com commit --quiet --allow-empty --message test");
    output(machine, "git rev-parse --short=8 HEAD")
}

/// Runs a script that must succeed, and returns the words that it prints.
pub(crate) fn output(machine: &Machine, script: &str) -> String {
    let result = machine.run(script).unwrap();
    assert!(result.succeeded, "{script}: {}", result.output);
    result.output.split_whitespace().collect::<Vec<_>>().join(" ")
}
