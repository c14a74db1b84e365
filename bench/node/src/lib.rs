//! What benches share with other programs that watch validators from outside.

pub mod http;
pub mod pairs;
pub mod processor;
pub mod signatures;
