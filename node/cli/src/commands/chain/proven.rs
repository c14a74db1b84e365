//! What `light` and `proof check` print about a transaction whose proof they have verified.

use bizra_node::light::Proven;
use bizra_node::state::{Failure, InclusionProof};
use serde::Serialize;

/// The statement of a verified proof.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Checked {
    id: String,
    height: u64,
    index: u32,
    status: &'static str,
    failure: Option<&'static str>,
    checkpoint: u64,
}

impl Checked {
    /// Builds it from a verified proof and the transaction failure that the verification returned.
    pub(super) fn new(proof: InclusionProof, failure: Option<Failure>) -> Self {
        Self {
            id: proof.transaction_id,
            height: proof.height,
            index: proof.index,
            status: failure.map_or("Applied", |_| "Failed"),
            failure: failure.map(Failure::reason),
            checkpoint: proof.checkpoint,
        }
    }
}

impl std::fmt::Display for Checked {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { id, height, index, status, failure, checkpoint } = self;
        let why = failure.map_or_default(|failure| format!(" with {failure}"));
        write!(formatter, "{id} {status}{why} at height {height}, position {index}, proven by checkpoint {checkpoint}")
    }
}

/// A proven transaction.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ShownTransaction {
    #[serde(flatten)]
    checked: Checked,
    header_height: u64,
    node: String,
}

impl From<Proven> for ShownTransaction {
    fn from(Proven { proof, failure, header, source }: Proven) -> Self {
        Self { checked: Checked::new(proof, failure), header_height: header.block().height.0, node: source }
    }
}

impl std::fmt::Display for ShownTransaction {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "{} in the verified header {}", self.checked, self.header_height)
    }
}
