//! This crate has no code; its `Cargo.toml` explains its purpose.
