//! The responses of the payment service. The comments of their types are part of the `OpenAPI` document.

use axum::http::StatusCode;
use bizra_client::{PayError, PaymentState, StoredPayment, action_to_json};
use bizra_node::api::Problem;
use bizra_transaction::{Address, AnyAction, AssetId, Instruction};
use serde::Serialize;
use serde_json::Value;
use serde_with::skip_serializing_none;
use utoipa::ToSchema;

/// `Applied` and `NotApplied` are final. `Open` is being delivered. `Unknown` needs a node with the payment's block, or a
/// person's decision.
#[derive(Clone, Copy, Serialize, ToSchema)]
enum State {
    Open,
    Applied,
    NotApplied,
    Unknown,
}

/// A payment and its state.
#[skip_serializing_none]
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct Payment {
    /// The idempotency key.
    key: String,
    state: State,
    /// A stable name for why the payment was not applied or is held up, such as `InsufficientBalance`.
    reason: Option<String>,
    /// The same for people.
    detail: Option<String>,
    /// ID of the transaction that the ledger executed.
    transaction: Option<String>,
    /// Height of its block.
    height: Option<u64>,
    /// Index, from 0, of the action that failed.
    failed_action: Option<u32>,
    /// The requested actions, in the form of a request. Empty for a key that was canceled before its first use.
    #[schema(value_type = Vec<Object>)]
    actions: Vec<Value>,
    /// The memo, unless it is empty.
    memo: Option<String>,
}

/// The payments that have no outcome yet.
#[derive(Serialize, ToSchema)]
pub(super) struct OpenPayments {
    /// In the order of their delivery.
    pub(super) payments: Vec<Payment>,
    /// Whether the limit has cut the list short.
    pub(super) more: bool,
}

impl Payment {
    /// `request` is an action of `payer`.
    pub(super) fn new(key: &str, state: PaymentState, payer: Address, request: Option<&AnyAction<'_>>) -> Self {
        let (state, cause, receipt) = match state {
            PaymentState::Open(blocker) => (State::Open, blocker.map(|blocker| (blocker.reason, blocker.detail)), None),
            PaymentState::Applied(receipt) => (State::Applied, None, Some(receipt)),
            PaymentState::NotApplied { reason, detail, receipt } => {
                (State::NotApplied, Some((reason, detail)), receipt)
            }
            PaymentState::Unknown => (State::Unknown, None, None),
        };
        let (reason, detail) = cause.unzip();
        let memo = request.map(AnyAction::memo).filter(|memo| !memo.is_empty());

        Self {
            key: key.to_owned(),
            state,
            reason,
            detail,
            transaction: receipt.as_ref().map(|receipt| receipt.id.to_string()),
            height: receipt.as_ref().map(|receipt| receipt.height),
            failed_action: receipt.and_then(|receipt| receipt.failed_action),
            actions: request.map_or_default(|action| actions_json(action, payer)),
            memo: memo.map(|memo| String::from_utf8_lossy(memo).into_owned()),
        }
    }

    pub(super) fn stored(stored: &StoredPayment, state: PaymentState) -> Self {
        let request = stored.request().map(|transaction| transaction.action);
        Self::new(stored.id(), state, stored.account(), request.as_ref())
    }
}

fn actions_json(action: &AnyAction<'_>, payer: Address) -> Vec<Value> {
    match *action {
        AnyAction::Transfer { recipient, amount, .. } => {
            vec![action_to_json(&Instruction::Pay { asset: AssetId::COIN, recipient, amount }.by(payer))]
        }
        AnyAction::Atomic { ref actions, .. } => actions.iter().map(action_to_json).collect(),
        // Only the command line stores these.
        AnyAction::Operation(_) | AnyAction::Ballot(_) => Vec::new(),
    }
}

/// The status 402 is the only error that says that a payment will never be applied.
pub(super) fn wallet_problem(error: PayError) -> Problem {
    match error {
        PayError::NotApplied { reason, detail } => {
            let detail = format!("{detail}; this outcome is final, so another attempt needs a new key");
            Problem::new(StatusCode::PAYMENT_REQUIRED, reason, detail)
        }
        PayError::IdInUse(key) => {
            let detail = format!("the key {key:?} belongs to a payment with other actions or another memo; look it up");
            Problem::new(StatusCode::UNPROCESSABLE_ENTITY, "KeyInUse", detail)
        }
        PayError::OutcomeUnknown { ref cause, .. } if error.is_unknown_nonces() => unknown_nonces(cause),
        PayError::OutcomeUnknown { ref cause, .. } if error.cannot_send() => cannot_send(cause),
        PayError::OutcomeUnknown { cause, .. } => outcome_unknown(&cause),
        PayError::Journal(_) | PayError::Client(_) => {
            Problem::new(StatusCode::SERVICE_UNAVAILABLE, "Unavailable", format!("{error}; repeat the same request"))
        }
    }
}

pub(super) fn outcome_unknown(cause: &str) -> Problem {
    let detail = format!("{cause}; the payment may still be applied, so repeat the request with the same key");
    Problem::new(StatusCode::SERVICE_UNAVAILABLE, "OutcomeUnknown", detail)
}

pub(super) fn cannot_send(cause: &str) -> Problem {
    Problem::new(StatusCode::SERVICE_UNAVAILABLE, "CannotSend", format!("{cause}; then repeat the same request"))
}

/// Not 503, because a client that kept retrying a lost key would pay it again as soon as a person accepts the nonces.
pub(super) fn unknown_nonces(cause: &str) -> Problem {
    Problem::new(StatusCode::INTERNAL_SERVER_ERROR, "UnknownNonces", cause)
}
