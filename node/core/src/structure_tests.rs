//! Rules for the whole crate: no import cycles, no client code in the server, and no unsupervised threads or tasks.
#![allow(clippy::unwrap_used)]

use std::fs;

use bizra_test_support::structure::{assert_no_cycles, product_code};

#[test]
fn no_modules_import_each_other_in_a_cycle() {
    assert_no_cycles("src", "");
}

#[test]
fn only_the_light_client_uses_the_sdk() {
    for path in fs::read_dir("src").unwrap().map(|entry| entry.unwrap().path()) {
        let uses_sdk = product_code(&path).contains("bizra_client");
        assert_eq!(uses_sdk, path.ends_with("light"), "{}: shared items belong in bizra-proto", path.display());
    }
}

/// The calls that start a thread or task without a wrapper from `supervision`. The callers of `spawn_blocking` and
/// `spawn_scoped` wait for the result, so those are not background work.
fn unsupervised_spawns(code: &str) -> Vec<String> {
    let code = code.split_whitespace().collect::<String>().replace("crate::", "");
    let calls = ["spawn(", "spawn)", "spawn_local(", "spawn_on("].iter().flat_map(|call| code.split(call).skip(1));
    calls.filter(|rest| !rest.starts_with("supervision::")).map(|rest| rest.chars().take(60).collect()).collect()
}

#[test]
fn every_thread_and_task_is_supervised() {
    let directories = ["src", "src/util", "../common/monitoring/src"];
    let entries = directories.into_iter().flat_map(|directory| fs::read_dir(directory).unwrap());
    let modules = entries.map(|entry| entry.unwrap().path()).filter(|path| !path.ends_with("util"));
    // `parallel` waits for its workers before it returns, and propagates their panics.
    let modules = modules.filter(|path| !path.ends_with("supervision") && !path.ends_with("parallel.rs"));
    // The log's thread belongs to the process, not to a node, and ignores all errors.
    let modules = modules.filter(|path| !path.ends_with("log_queue.rs"));
    for path in modules.chain(["../cli/src/commands/node/run.rs".into()]) {
        let found = unsupervised_spawns(&product_code(&path));
        assert!(found.is_empty(), "{}: start these through the module `supervision`: {found:#?}", path.display());
    }
}

#[test]
fn an_unsupervised_spawn_is_found() {
    for code in ["tokio::spawn(run())", "Builder::new()\n.spawn(|| ())", "set.spawn_local(a)", "a.map(tokio::spawn)"] {
        assert_eq!(unsupervised_spawns(code).len(), 1, "{code}");
    }
    assert_eq!(unsupervised_spawns("set.spawn(\n crate::supervision::permanent(\"a\", run()))"), Vec::<String>::new());
}
