//! Small helpers that know nothing about the chain or the components of the node.

pub mod background;
pub mod clock;
pub mod csv;
pub mod folder;
pub mod hexadecimal;
pub mod memo;
pub(crate) mod memory;
pub mod parallel;
pub(crate) mod request_stream;
pub(crate) mod shares;
pub(crate) mod shutdown;
