//! Locates the repository and the programs that tests run.

use std::path::{Path, PathBuf};

/// Returns the path in an environment variable. Panics if the variable is not set.
pub fn named(variable: &str) -> PathBuf {
    let value = std::env::var_os(variable).filter(|value| !value.is_empty());
    value.unwrap_or_else(|| panic!("{variable} is not set; run this through make, which sets it")).into()
}

/// Returns the path of one of the product's programs, which are all in the directory of `BIZRA_NODE_BINARY`.
pub fn program(name: &str) -> PathBuf {
    named("BIZRA_NODE_BINARY").with_file_name(name)
}

/// Returns the root directory of the repository.
pub fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).expect("this package is tests/support").into()
}
