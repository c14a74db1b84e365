//! `tests/check-shards.sh` reports tests that run never or twice, and an outdated table of affected shards.

use bizra_script_tests::CommandResult;

use crate::suites::{output, with_suites};

const ALL_TESTS: &str = "rust_step unit tests/cargo-test.sh --";
const TABLE: &str = "crds/* one";

/// Checks a shard with these steps, after running `script`. The Rust tests are those of this program.
fn check(steps: &str, table: &str, script: &str) -> CommandResult {
    let machine = with_suites(&format!("shard_one() {{\n{steps}\n}}"), table);
    machine.install("rustc", "echo host").unwrap();
    let program = std::env::current_exe().unwrap();
    let cargo = format!(
        r#"until [[ $1 == -- ]]; do shift; done; CARGO_PKG_NAME=p $CARGO_TARGET_HOST_RUNNER {} "${{@:2}}""#,
        program.display()
    );
    machine.install("cargo", &cargo).unwrap();
    output(&machine, script);
    machine.run("open_ended=none:: tests/check-shards.sh").unwrap()
}

#[track_caller]
fn assert_passes(result: &CommandResult) {
    assert!(result.succeeded, "{}", result.output);
}

#[track_caller]
fn assert_reports(result: &CommandResult, error: &str) {
    assert!(!result.succeeded && result.output.contains(error), "{}", result.output);
}

#[test]
fn a_test_without_a_step_and_a_filter_without_a_test_are_reported() {
    let with_filter = |filter: &str| check(&format!("{ALL_TESTS} {filter}"), TABLE, "true");
    assert_passes(&with_filter(""));
    assert_reports(
        &with_filter("--skip a_step_that_runs_no_test"),
        "suites.sh:\np scripts runner::a_step_that_runs_no_test_fails\n",
    );
    assert_reports(&with_filter("misspelled::"), "no test is selected");
}

#[test]
fn a_test_may_run_twice_only_in_another_environment() {
    let and = |steps: &str| check(&format!("{ALL_TESTS}\n{steps}"), TABLE, "true");
    let again = "rust_step again tests/cargo-test.sh -- a_step_that_runs_no_test";
    let error = "same environment:\np scripts runner::a_step_that_runs_no_test_fails\n";
    assert_reports(&and(again), error);
    assert_reports(&and(&format!("}}\nsuite_system() {{\n{again}")), error);
    assert_passes(&and(&format!("variant=ipv6 {again}")));

    assert_reports(&and("step unit true"), "these names:\nunit\n");
    assert_reports(&and("step lint make lint\nstep again make lint"), "these commands:\nmake lint\n");
}

#[test]
fn an_outdated_table_is_reported() {
    for (table, script, error) in [
        (TABLE, "rm -r crds", "remove them:\ncrds/*\n"),
        ("crds/* one\ncrds/kustomization.yaml -", "true", "remove them:\ncrds/kustomization.yaml\n"),
        ("crds/* one\nexamples/*", "true", "write -:\nexamples/*\n"),
        ("crds/* one @two", "true", "nor groups:\n@two\n"),
        ("crds/* -", "true", "these shards:\none\n"),
        (TABLE, r#"echo 'read("../../docs/new.md")' >tests/new.rs"#, "a row in tests/affected.txt:\nnew.md\n"),
    ] {
        assert_reports(&check(ALL_TESTS, table, script), error);
    }
}
