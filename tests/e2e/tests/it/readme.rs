//! Runs every command of the README as written and in order, each block in a separate shell, and then the quick start's
//! commands for the demo. The test fails if the README gains a block that it does not run. The last command is
//! `make demo-down`, so this must be the last test on the cluster.

use std::time::Duration;

use bizra_e2e::scenario::from_root;
use bizra_e2e::shell::{Shell, commands};

/// The commands of a page, block by block.
fn blocks(page: &str) -> Vec<Vec<String>> {
    let mut text = std::fs::read_to_string(from_root(page)).unwrap();
    // A user who moves the cache or Cargo's target directory adjusts these paths too.
    if let Ok(cache) = std::env::var("BIZRA_CACHE") {
        text = text.replace("~/.cache/bizra", &cache);
    }
    if let Ok(target) = std::env::var("CARGO_TARGET_DIR") {
        text = text.replace("target/debug/", &format!("{target}/debug/"));
    }
    commands(&text)
}

/// The quick start's commands up to `make demo`, and those after it.
fn quick_start() -> (Vec<String>, Vec<String>) {
    let mut start = blocks("docs/quick-start.md").concat();
    let demo = start.split_off(start.iter().position(|command| command == "make demo").unwrap() + 1);
    (start, demo)
}

#[test]
fn every_command_of_the_readme_works_as_written() {
    let directory = tempfile::tempdir().unwrap();
    // The user's own devnet must stay unchanged, and its genesis may be too old for the light client.
    let chain = directory.path().join("devnet");
    let (blocks, (_, demo)) = (blocks("README.md"), quick_start());
    let [start, devnet] = blocks.as_slice() else { panic!("unexpected command blocks in the README: {blocks:#?}") };
    let [check, run_devnet, run_demo] = start.as_slice() else {
        panic!("unexpected commands in the first block: {start:#?}")
    };

    let mut first = Shell::open(directory.path(), "first");
    assert!(first.run(check).contains("This machine is ready"));
    first.write(&format!("DIR='{}' {run_devnet}", chain.display()));
    first.wait("finalised", Duration::from_mins(10));
    let mut second = Shell::open(directory.path(), "second");
    for command in devnet {
        second.run(&command.replace(" devnet/", &format!(" '{}'/", chain.display())));
    }
    let output = second.output();
    assert!(output.contains("Applied at height") && output.contains("\"height\""), "{output}");
    drop(second);
    drop(first);

    let mut first = Shell::open(directory.path(), "demo");
    assert!(first.run(run_demo).contains("failed      0"));
    let mut second = Shell::open(directory.path(), "demo-second");
    for command in &demo {
        second.run(command);
        if command.ends_with('&') {
            // A user would wait for the port forward before entering the next command.
            second.wait("Forwarding from", Duration::from_mins(2));
        }
    }
    let output = second.output();
    assert!(output.contains("Applied at height") && output.contains("none of these remain"), "{output}");
}

/// The test above therefore covers the quick start too.
#[test]
fn the_quick_start_begins_with_commands_of_the_readme() {
    let (tested, (mut others, _)) = (blocks("README.md").concat(), quick_start());
    others.retain(|command| !tested.iter().any(|same| same.split_whitespace().eq(command.split_whitespace())));
    assert_eq!(others, Vec::<String>::new());
}
