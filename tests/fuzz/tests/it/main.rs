//! Replays the fuzz corpus, and checks what it reaches.

mod corpus;
mod coverage;
