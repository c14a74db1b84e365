//! Runs every stored input through its target, so that fixed crashes stay fixed and coverage is retained. `corpus.py`
//! describes the files.

use std::fs;
use std::panic::catch_unwind;

use bizra_fuzz::TARGETS;

#[test]
fn all_stored_inputs_pass() {
    for (name, target) in TARGETS {
        let file = format!("corpus/{name}.hex");
        let corpus = fs::read_to_string(&file).unwrap_or_else(|error| panic!("{file}: {error}"));
        assert!(!corpus.is_empty(), "{file} holds no input");
        assert!(corpus.lines().is_sorted_by(|one, next| one < next), "{file} is not sorted; add inputs with corpus.py");
        for (line, number) in corpus.lines().zip(1..) {
            let input = hex::decode(line).unwrap_or_else(|error| panic!("{file}:{number}: {error}"));
            assert!(catch_unwind(|| target(&input)).is_ok(), "{file}:{number} crashes its target");
        }
    }
}

#[test]
fn every_corpus_has_its_target() {
    for entry in fs::read_dir("corpus").unwrap() {
        let name = entry.unwrap().file_name().into_string().unwrap();
        // An interrupted `corpus.py add` can leave a partial copy.
        let stem = name.strip_suffix(".hex").or_else(|| name.strip_suffix(".partial"));
        assert!(stem.and_then(bizra_fuzz::target).is_some(), "corpus/{name} belongs to no target");
    }
}
