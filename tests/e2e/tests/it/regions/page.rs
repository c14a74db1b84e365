//! The command blocks of `docs/consortium.md`, and those of the chain restart that it links to.

use bizra_e2e::{scenario::from_root, shell::commands};

/// The blocks, in the pages' order.
pub(super) struct Page {
    pub(super) export: Vec<String>,
    pub(super) genesis: Vec<String>,
    pub(super) join: Vec<String>,
    pub(super) check: Vec<String>,
    pub(super) join_later: Vec<String>,
    pub(super) fund: Vec<String>,
    pub(super) save_seed: Vec<String>,
    pub(super) rebuild: Vec<String>,
    pub(super) survey: Vec<String>,
    pub(super) draft: Vec<String>,
    pub(super) sign: Vec<String>,
    pub(super) resume: Vec<String>,
}

impl Page {
    pub(super) fn read() -> Self {
        let blocks = commands(&std::fs::read_to_string(from_root("docs/consortium.md")).unwrap());
        let [export, genesis, join, check, join_later, fund, save_seed, rebuild] =
            blocks.try_into().expect("the page has other command blocks");
        // The members have copies of their seeds, so they do not export them again.
        let [survey, draft, _, sign, resume] = crate::restart::runbook();
        Self { export, genesis, join, check, join_later, fund, save_seed, rebuild, survey, draft, sign, resume }
    }
}
