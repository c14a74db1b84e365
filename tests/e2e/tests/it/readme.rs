//! The README as a newcomer uses it: every command in it is typed as it stands, in its order, each block in a shell of its own. A command
//! that is added there has to be typed here, or this fails. `make demo-down` is the last of them, so this is the last test on the cluster.

use std::time::Duration;

use bizra_e2e::scene::from_root;
use bizra_e2e::shell::{Shell, commands};

/// The commands of the README, block by block.
fn blocks() -> Vec<Vec<String>> {
    let mut readme = std::fs::read_to_string(from_root("README.md")).unwrap();
    // Whoever moves the cache or Cargo's folder knows where it is.
    if let Ok(cache) = std::env::var("BIZRA_CACHE") {
        readme = readme.replace("~/.cache/bizra", &cache);
    }
    if let Ok(target) = std::env::var("CARGO_TARGET_DIR") {
        readme = readme.replace("target/release/", &format!("{target}/release/"));
    }
    commands(&readme)
}

#[test]
fn every_command_of_the_readme_works_as_it_stands() {
    let folder = tempfile::tempdir().unwrap();
    let devnets = from_root("devnet");
    let had_devnet = devnets.exists();
    let blocks = blocks();
    let [start, devnet, demo] = blocks.as_slice() else {
        panic!("the README has other blocks of commands: {blocks:#?}")
    };
    let [check, run_devnet, run_demo] = start.as_slice() else { panic!("other commands to start with: {start:#?}") };

    let mut first = Shell::open(folder.path(), "first");
    assert!(first.typed(check).contains("Nothing is in the way"));
    first.write(run_devnet);
    first.wait("finalised", Duration::from_mins(10));
    let mut second = Shell::open(folder.path(), "second");
    for command in devnet {
        second.typed(command);
    }
    let said = second.said();
    assert!(said.contains("Applied at height") && said.contains("\"height\""), "{said}");
    drop(second);
    drop(first);
    if !had_devnet {
        std::fs::remove_dir_all(devnets).unwrap();
    }

    let mut first = Shell::open(folder.path(), "demo");
    assert!(first.typed(run_demo).contains("failed      0"));
    let mut second = Shell::open(folder.path(), "demo-second");
    for command in demo {
        second.typed(command);
        if command.ends_with('&') {
            // Nobody types the next command before the last one has answered.
            second.wait("Forwarding from", Duration::from_mins(2));
        }
    }
    let said = second.said();
    assert!(said.contains("Applied at height") && said.contains("nothing left among"), "{said}");
}
