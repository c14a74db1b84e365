//! The test runner reports progress and skipped tests, and `make test-all` resumes.

use std::fs;

use bizra_script_tests::Machine;

/// A machine on which both suites consist of these steps.
fn with_steps(steps: &str) -> Machine {
    let machine = Machine::complete().unwrap();
    let suites = format!(
        "tools_fast() {{ :; }}\nbuild_fast() {{ :; }}\nsuite_fast() {{\n{steps}\n}}\nshard_one() {{ suite_fast; }}\n"
    );
    fs::write(machine.checkout().join("tests/suites.sh"), suites).unwrap();
    for script in ["scripts/check.sh", "scripts/setup.sh"] {
        fs::write(machine.checkout().join(script), "#!/bin/bash\n").unwrap();
    }
    machine.install("git", r"[[ $1 == describe ]] && echo 0123abcd || printf 'Makefile\0'").unwrap();
    machine
}

/// A step that prints what a test program with one passed and one ignored test prints.
fn ignoring(reason: &str) -> String {
    format!(
        r"step unit printf 'test a ... ok\ntest b ... ignored{reason}\ntest result: ok. 1 passed; 0 failed; 1 ignored\n'"
    )
}

#[test]
fn a_test_that_is_left_to_the_complete_suite_is_listed() {
    let machine = with_steps(&ignoring(", slow; make test-all runs it"));
    let result = machine.run("CI=true make test").unwrap();
    let summary = "skipped: b (slow; make test-all runs it)\n1 passed, 0 failed, 1 skipped";
    assert!(result.succeeded && result.output.contains(summary), "{}", result.output);
}

#[test]
fn the_summary_ends_with_the_errors_of_the_failed_steps() {
    let machine = with_steps("step faults faults\nstep unit echo error: expected");
    machine.install("faults", "echo 'FOUND a lost vote'; seq 100; exit 1").unwrap();
    let result = machine.run("make test").unwrap();
    assert!(result.output.contains("faults: FOUND a lost vote\nfailed steps: faults\n"), "{}", result.output);
}

#[test]
fn an_unexpected_skip_fails_in_ci() {
    let machine = with_steps(&ignoring(""));
    let result = machine.run("make test").unwrap();
    assert!(result.succeeded && result.output.contains("UNEXPECTED SKIP: b (no reason given)"), "{}", result.output);
    assert!(!machine.run("CI=true make test").unwrap().succeeded);
}

#[test]
fn the_complete_suite_repeats_only_steps_that_have_not_passed_with_these_sources() {
    let machine = with_steps("step first first\nstep second second");
    machine.install("first", "").unwrap();
    machine.install("second", "exit 1").unwrap();
    let result = machine.run("make test-all").unwrap();
    assert!(
        !result.succeeded && result.output.contains("failed steps: second\n1 passed, 1 failed"),
        "{}",
        result.output
    );
    machine.install("second", "").unwrap();
    let result = machine.run("make test-all").unwrap();
    assert!(result.succeeded && result.output.contains("2 passed, 0 failed"), "{}", result.output);
    assert!(machine.run("echo '# changed' >>Makefile && make test-all").unwrap().succeeded);
    let mut calls = machine.calls();
    calls.retain(|call| !call.starts_with("git "));
    assert_eq!(calls, ["first ", "second ", "second ", "first ", "second "]);
}

#[test]
fn selected_steps_count_toward_the_complete_suite() {
    let machine = with_steps("step e2e first\nstep e2e-ipv6 second");
    machine.install("first", "").unwrap();
    machine.install("second", "").unwrap();
    let result = machine.run("make test-all STEPS=ipv6").unwrap();
    let error = "STEPS='ipv6' matches no step; the steps are: e2e e2e-ipv6";
    assert!(!result.succeeded && result.output.contains(error), "{}", result.output);
    let result = machine.run("make test-all STEPS='lint|e2e'").unwrap();
    assert!(result.succeeded && result.output.contains("STEPS omits: e2e-ipv6\n"), "{}", result.output);
    let result = machine.run("make test-all STEPS='e2e-.*'").unwrap();
    assert!(result.output.contains("2 passed") && !result.output.contains("omits"), "{}", result.output);
    let mut calls = machine.calls();
    calls.retain(|call| !call.starts_with("git "));
    assert_eq!(calls, ["first ", "second "]);
}

#[test]
fn a_shard_runs_only_its_steps_and_reports_the_commit() {
    let machine = with_steps("step first false\n}\nshard_two() {\nstep second true");
    assert!(!machine.run("make test-all SHARD=one").unwrap().succeeded);
    let result = machine.run("make test-all SHARD=two").unwrap();
    assert!(result.succeeded && result.output.contains("commit 0123abcd"), "{}", result.output);
    let result = machine.run("make test-all").unwrap();
    assert!(result.output.contains("1 passed, 1 failed"), "{}", result.output);
    let result = machine.run("make test-all SHARD=three").unwrap();
    assert!(!result.succeeded && result.output.contains("the shards are: one two"), "{}", result.output);
}

#[test]
fn a_step_that_runs_no_test_fails() {
    for output in ["test result: ok. 0 passed; 0 failed; 0 ignored", r"ok  \tcsi\t0.1s [no tests to run]", "# pass 0"] {
        let result = with_steps(&format!("step other true\nstep unit printf '{output}\\n'")).run("make test").unwrap();
        assert!(!result.succeeded && result.output.contains("unit: no test ran"), "{}", result.output);
    }
}

/// Checks a shard that runs this test program with these arguments.
fn check_shards(arguments: &str) -> (bool, String) {
    let machine = with_steps(&format!("rust_step unit tests/cargo-test.sh -- {arguments}"));
    machine.install("rustc", "echo host").unwrap();
    let program = std::env::current_exe().unwrap();
    let cargo = format!(
        r#"until [[ $1 == -- ]]; do shift; done; CARGO_PKG_NAME=p $CARGO_TARGET_HOST_RUNNER {} "${{@:2}}""#,
        program.display()
    );
    machine.install("cargo", &cargo).unwrap();
    let result = machine.run("open_ended=none:: tests/check-shards.sh").unwrap();
    (result.succeeded, result.output)
}

#[test]
fn a_test_without_a_shard_and_a_filter_without_a_test_are_reported() {
    let (succeeded, output) = check_shards("");
    assert!(succeeded, "{output}");
    let (succeeded, output) = check_shards("--skip a_step_that_runs_no_test");
    assert!(!succeeded && output.contains(":\np scripts runner::a_step_that_runs_no_test_fails\n"), "{output}");
    let (succeeded, output) = check_shards("misspelled::");
    assert!(!succeeded && output.contains("no test is selected"), "{output}");
}

#[test]
fn a_long_step_prints_progress_without_a_terminal() {
    let machine = Machine::complete().unwrap();
    // The command ends when its progress has been printed.
    let build = r"printf ' Building [=>  ] 12/345: tokio\r'; for ((i = 0; i < 1200; i++)); do grep -q crates out && exit; sleep 0.1; done";
    machine.install("build", build).unwrap();
    let result = machine
        .run("STEP_POSITION='2 of 7' STEP_PROGRESS_SECONDS=0.1 scripts/step.sh build build >out; cat out")
        .unwrap();
    assert!(
        result.output.starts_with("[2 of 7] build: ") && result.output.contains(" s, 12 of 345 crates\n"),
        "{}",
        result.output
    );
}
