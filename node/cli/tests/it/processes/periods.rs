//! The epoch length and the trust period that `genesis` gives a chain.

use std::fs;
use std::time::Duration;

use bizra_node::configuration::LoadedGenesis;
use bizra_node::light::shortest_unbonding;

use crate::common::process::command;

#[test]
fn a_new_chain_is_trusted_over_a_weekend_unless_a_founder_has_other_periods() {
    let folder = tempfile::tempdir().unwrap();
    let run = |line: String| {
        command(&line.split_whitespace().collect::<Vec<_>>()).current_dir(folder.path()).output().unwrap()
    };
    let create = |out: &str, options: &str| {
        let output = run(format!("genesis --chain-id c --out {out} {options}"));
        let parameters = LoadedGenesis::load(&folder.path().join(out)).ok()?.genesis.parameters;
        let is_short = shortest_unbonding(&parameters) < Duration::from_hours(72);
        assert_eq!(String::from_utf8(output.stderr).unwrap().contains("needs a new anchor"), is_short);
        Some((parameters.epoch_blocks, parameters.unbonding_epochs, is_short))
    };
    let founder = |name: &str, options: &str| {
        let report = run(format!("init-key --data-dir {name}.data --chain-id c --node-name {name} --volume-id u"));
        fs::write(folder.path().join(format!("{name}.json")), report.stdout).unwrap();
        create(name, &format!("--validator {name}.json:1 {options}"))
    };
    let (weekend, legacy) = (Some((10_240, 1_024, false)), Some((4_096, 64, true)));
    assert_eq!([founder("a", ""), founder("b", "")], [weekend; 2]);
    assert_eq!(founder("old", "--epoch-blocks 4096 --protocol-version 2"), legacy);
    assert!(!fs::read_to_string(folder.path().join("old")).unwrap().contains("parameters"));
    assert_eq!(founder("own", "--unbonding-epochs 9"), Some((10_240, 9, true)));
    assert_eq!(create("new", "--member a --member b"), weekend);
    // The old founder's version has no policy.
    assert_eq!(create("disputed", "--member a --member old"), None);
    assert_eq!(["c", "d"].map(|name| founder(name, "--admission stake --minimum-fee 0")), [weekend; 2]);
    assert_eq!(create("mixed", "--member c --member old --member d"), legacy);
    assert_eq!(create("refused", "--member a --member own"), None);
}
