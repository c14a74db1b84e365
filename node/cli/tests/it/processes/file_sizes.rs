//! Commands refuse a file that is far too large before they parse it, and accept those that grow with the ledger.

use std::fs::{self, File};

use bizra_proto::text::{FILE_MAX_BYTES, LEDGER_FILE_MAX_BYTES};

use crate::common::devnet::Devnet;
use crate::common::process::run;

#[test]
fn a_file_beyond_the_limit_for_its_kind_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("wrong");
    let file = path.to_str().unwrap();

    let commands: [(&[&str], u64); 4] = [
        (&["run", "--config", file], FILE_MAX_BYTES),
        (&["tx", "show", file], FILE_MAX_BYTES),
        (&["address", "--public-key", file], FILE_MAX_BYTES),
        (&["light", "--genesis", file], LEDGER_FILE_MAX_BYTES),
    ];
    for (arguments, bytes_max) in commands {
        // The file is sparse.
        File::create(&path).unwrap().set_len(bytes_max + 1).unwrap();
        let error = run(arguments).unwrap_err();
        assert!(error.contains(file) && error.contains(&format!("larger than {} MiB", bytes_max >> 20)), "{error}");
    }
}

#[test]
fn a_genesis_may_be_larger_than_other_files() {
    let devnet = Devnet::make(1, &[]);
    let mut genesis = fs::read(devnet.genesis_file()).unwrap();
    genesis.resize(2 * FILE_MAX_BYTES as usize, b' ');
    fs::write(devnet.genesis_file(), genesis).unwrap();

    assert_eq!(devnet.genesis().genesis.validators.len(), 1);
}
