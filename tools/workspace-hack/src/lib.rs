//! This crate has no code; `.config/hakari.toml` explains its purpose.
