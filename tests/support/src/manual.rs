//! Reads the manual, so that tests run its commands as written.

use crate::repository;

/// Returns the first code block that contains `marker`. `page` is relative to `docs/`.
pub fn code_block(page: &str, marker: &str) -> String {
    let text = std::fs::read_to_string(repository().join("docs").join(page)).unwrap();
    let block = text.split("```").skip(1).step_by(2).find(|block| block.contains(marker));
    block.unwrap_or_else(|| panic!("{page} has no code block with {marker:?}")).split_once('\n').unwrap().1.to_owned()
}
