//! A node that the light client queries, and the faults recorded for it.

use std::error::Error;
use std::fmt;
use std::time::Duration;

use bizra_proto::v1::ledger_client::LedgerClient;
use bizra_proto::{port, v1};

use super::client::{LightClientError, Stop};
use super::remote::{Credentials, Remote, endpoint};
use crate::state::InclusionProof;

/// A node that takes longer to respond is skipped.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(10);

/// Prefix of the message with which `tonic` reports a non-gRPC response. The REST port also speaks HTTP/2.
const NO_GRPC: &str = "protocol error";

/// Explains why a call got no response. Returns `None` if the node responded, even with an error.
pub(crate) fn no_answer(status: &tonic::Status) -> Option<String> {
    let cause = match status.source() {
        Some(error) => root_cause(error),
        None if status.message().starts_with(NO_GRPC) => "the server at this address does not speak gRPC".to_owned(),
        None => return None,
    };
    Some(format!("{cause}; use the address of a node's gRPC port, as in http://127.0.0.1:{}", port::GRPC))
}

/// Returns the innermost error, which has the cause. The outer errors only report a transport failure.
pub(crate) fn root_cause(error: &dyn Error) -> String {
    let mut cause = error;
    while let Some(inner) = cause.source() {
        cause = inner;
    }
    cause.to_string()
}

/// The reason that a node was skipped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fault {
    /// It could not be reached, or did not answer in time.
    Unreachable(String),
    /// Its chain began with another genesis file, which has this hash.
    AnotherChain(String),
    /// It does not have the requested data.
    Lacks(String),
    /// It returned data that fails verification.
    Lied(String),
}

impl fmt::Display for Fault {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unreachable(why) => write!(formatter, "could not be queried: {why}"),
            Self::AnotherChain(genesis) => write!(formatter, "is on another chain: its genesis has hash {genesis}"),
            Self::Lacks(what) => write!(formatter, "lacks the requested data: {what}"),
            Self::Lied(what) => write!(formatter, "LIED: {what}"),
        }
    }
}

impl From<tonic::Status> for Fault {
    fn from(status: tonic::Status) -> Self {
        if let Some(why) = no_answer(&status) {
            return Self::Unreachable(why);
        }
        let message = format!("{:?}: {}", status.code(), status.message());
        match status.code() {
            tonic::Code::NotFound | tonic::Code::OutOfRange | tonic::Code::Unimplemented => Self::Lacks(message),
            _ => Self::Unreachable(message),
        }
    }
}

/// One node.
#[derive(Clone, Debug)]
pub struct Source {
    url: String,
    client: LedgerClient<Remote>,
    pub(super) fault: Option<Fault>,
}

impl Source {
    /// Creates a source from the URL of a node's gRPC port. It connects on first use. Fails if the URL is invalid.
    pub fn new(url: &str) -> Result<Self, String> {
        let endpoint = endpoint(url)?;
        let channel = endpoint.timeout(ANSWER_TIME_MAX).connect_lazy();
        let client = LedgerClient::with_interceptor(channel, Credentials::of_environment()?);
        Ok(Self { url: url.to_owned(), client, fault: None })
    }

    /// Its URL.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Its most recent fault.
    pub fn fault(&self) -> Option<&Fault> {
        self.fault.as_ref()
    }

    /// Returns true unless the node has returned invalid data.
    pub(super) fn is_usable(&self) -> bool {
        !matches!(self.fault, Some(Fault::Lied(_)))
    }

    /// Records the node's fault, if any. Returns an error only if no other node can succeed either.
    pub(super) fn note<T>(&mut self, result: Result<T, Stop>) -> Result<Option<T>, LightClientError> {
        self.fault = None;
        match result {
            Ok(value) => Ok(Some(value)),
            Err(Stop::Refused(error)) => Err(*error),
            Err(Stop::Fault(fault)) => {
                tracing::warn!(node = %self.url, "{fault}");
                self.fault = Some(fault);
                Ok(None)
            }
        }
    }

    pub(super) async fn genesis_hash(&mut self) -> Result<String, Fault> {
        Ok(self.client.get_chain(v1::GetChainRequest {}).await?.into_inner().genesis_hash)
    }

    pub(super) async fn links(&mut self, from: u64, limit: u32) -> Result<Vec<Vec<u8>>, Fault> {
        let request = v1::GetEpochLinksRequest { from, limit };
        Ok(self.client.get_epoch_links(request).await?.into_inner().links)
    }

    pub(super) async fn headers(&mut self, wanted: Option<v1::get_headers_request::Wanted>) -> Result<Vec<u8>, Fault> {
        Ok(self.client.get_headers(v1::GetHeadersRequest { wanted }).await?.into_inner().headers)
    }

    pub(super) async fn proof(&mut self, id: [u8; 32]) -> Result<v1::GetProofResponse, Fault> {
        let request = v1::GetProofRequest { transaction_id: id.to_vec() };
        Ok(self.client.get_proof(request).await?.into_inner())
    }
}

/// Converts a node's response to an unverified proof. Fails if a number is out of range.
pub fn inclusion_proof(answer: v1::GetProofResponse) -> Result<InclusionProof, std::num::TryFromIntError> {
    let hex = |path: Vec<Vec<u8>>| path.into_iter().map(hex::encode).collect();
    Ok(InclusionProof {
        transaction_id: hex::encode(answer.transaction_id),
        height: answer.height,
        index: answer.index,
        outcome: u8::try_from(answer.outcome)?,
        transactions: answer.transactions,
        transaction_path: hex(answer.transaction_path),
        receipt_path: hex(answer.receipt_path),
        checkpoint: answer.checkpoint,
        block_path: hex(answer.block_path),
    })
}
