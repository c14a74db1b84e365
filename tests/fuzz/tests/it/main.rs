//! Replays the fuzz corpus.

mod corpus;
