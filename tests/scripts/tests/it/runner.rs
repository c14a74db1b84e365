//! The test runner reports progress and skipped tests, and `make test-all` resumes.

use bizra_script_tests::Machine;

use crate::suites::{commit, with_suites};

/// A machine on which `make test` and the shard `one` consist of these steps.
fn with_steps(steps: &str) -> Machine {
    with_suites(&format!("suite_fast() {{\n{steps}\n}}\nshard_one() {{ suite_fast; }}"), "")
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
    assert_eq!(machine.calls(), ["first ", "second ", "second ", "first ", "second "]);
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
    assert_eq!(machine.calls(), ["first ", "second "]);
}

#[test]
fn a_shard_runs_only_its_steps_and_reports_the_commit() {
    let machine = with_steps("step first false\n}\nshard_two() {\nstep second true");
    assert!(!machine.run("make test-all SHARD=one").unwrap().succeeded);
    let head = commit(&machine);
    let result = machine.run("make test-all SHARD=two").unwrap();
    assert!(result.succeeded && result.output.contains(&format!("commit {head}")), "{}", result.output);
    let result = machine.run("make test-all").unwrap();
    assert!(result.output.contains("1 passed, 1 failed"), "{}", result.output);
    let result = machine.run("make test-all SHARD=three").unwrap();
    assert!(!result.succeeded && result.output.contains("the shards are: one two"), "{}", result.output);
}

#[test]
fn a_result_from_shared_cores_does_not_count_for_a_run_on_idle_cores() {
    let machine = with_steps("step limit limit");
    machine.install("limit", "").unwrap();
    for (variable, runs) in [("", 1), ("BIZRA_IDLE_CORES=1", 2), ("BIZRA_IDLE_CORES=1", 2), ("", 2)] {
        assert!(machine.run(&format!("{variable} make test-all")).unwrap().succeeded);
        assert_eq!(machine.calls().len(), runs);
    }
}

/// Starts the shard `two` while the step of the shard `one` runs, and returns whether its step had to wait. The arguments
/// precede the steps.
fn waits(first: &str, second: &str) -> bool {
    let suites = format!("shard_one() {{ {first} step first first; }}\nshard_two() {{ {second} step second second; }}");
    let machine = with_suites(&suites, "");
    // The first step ends once the other shard has either run its step or said that it waits.
    let hold = "touch ~/running; until grep -sqE 'waiting|1 passed' ~/out; do sleep 0.05; done; rm ~/running";
    machine.install("first", hold).unwrap();
    machine.install("second", "[[ -e ~/running ]] || touch ~/waited").unwrap();

    let both = "make test-all SHARD=one & until [[ -e ~/running ]]; do sleep 0.05; done
        make test-all SHARD=two >~/out && wait $!";
    let result = machine.run(both).unwrap();
    assert!(result.succeeded && result.output.contains("1 passed, 0 failed"), "{}", result.output);
    machine.home().join("waited").exists()
}

#[test]
fn shards_run_side_by_side_unless_a_step_needs_the_cluster_or_the_machine() {
    assert!(!waits("", ""));
    assert!(!waits("exclusive=cluster", ""));
    assert!(waits("exclusive=cluster", "exclusive=cluster"));
    assert!(waits("exclusive=machine", ""));
    assert!(waits("", "exclusive=machine"));
}

#[test]
fn a_step_that_runs_no_test_fails() {
    for output in ["test result: ok. 0 passed; 0 failed; 0 ignored", r"ok  \tcsi\t0.1s [no tests to run]", "# pass 0"] {
        let result = with_steps(&format!("step other true\nstep unit printf '{output}\\n'")).run("make test").unwrap();
        assert!(!result.succeeded && result.output.contains("unit: no test ran"), "{}", result.output);
    }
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
