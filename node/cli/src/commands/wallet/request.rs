//! The body of `POST /v1/payments`. The comments of its types are part of the `OpenAPI` document.
//!
//! An invalid request is refused here, before the wallet stores anything, so that it does not use up its key.

use axum::Json;
use bizra_client::{action_from_json, payment_action};
use bizra_simplex::types::Digest;
use bizra_transaction::{Address, AnyAction, ChainId, Envelope, Instruction, PartyAction, Terms, UnsignedTransaction};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use serde_with::skip_serializing_none;
use utoipa::ToSchema;

use crate::arguments::Entered;
use crate::signing::keyring::Keyring;

/// Either `recipient`, `asset` and `amount`, or `actions`.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(examples(json!({
    "recipient": "bizra132yw8ht5p8cetl2jmvknewjawt9xwzdlrk2pyxlnwjyqrdq0dawq5dznpm", "asset": 0, "amount": "250",
    "memo": "order 17",
})))]
pub(super) struct PaymentRequest {
    recipient: Option<AccountAddress>,
    amount: Option<BaseUnits>,
    /// Number of the asset. The chain's coin is 0.
    #[schema(value_type = Option<u64>, maximum = 4_294_967_295_u32)]
    asset: Option<u32>,
    /// Actions that are applied together or not at all.
    #[schema(min_items = 1, max_items = 16)]
    actions: Option<Vec<Action>>,
    /// Public text of at most 512 bytes.
    #[schema(max_length = 512)]
    memo: Option<String>,
}

/// An action, as in the files of `tx send --actions`. Its kind determines the required fields.
#[skip_serializing_none]
#[derive(Deserialize, Serialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct Action {
    kind: ActionKind,
    /// Defaults to the service's account, and must equal it.
    party: Option<AccountAddress>,
    #[schema(value_type = Option<u64>, maximum = 4_294_967_295_u32)]
    asset: Option<u32>,
    recipient: Option<AccountAddress>,
    holder: Option<AccountAddress>,
    amount: Option<BaseUnits>,
    allowed: Option<bool>,
    frozen: Option<bool>,
    paused: Option<bool>,
    code: Option<String>,
    decimals: Option<u8>,
    cap: Option<BaseUnits>,
    powers: Option<Powers>,
    roles: Option<Roles>,
}

// `SetKeys` is absent, because it needs the signatures of the new keys and would lock the service out.
#[derive(Deserialize, Serialize, ToSchema)]
enum ActionKind {
    Pay,
    CreateAsset,
    Mint,
    Burn,
    SetHolder,
    Clawback,
    SetAsset,
}

#[skip_serializing_none]
#[derive(Deserialize, Serialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct Powers {
    allowlist: Option<bool>,
    freeze: Option<bool>,
    clawback: Option<bool>,
    pause: Option<bool>,
}

#[skip_serializing_none]
#[derive(Deserialize, Serialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct Roles {
    administrator: Option<AccountAddress>,
    minter: Option<AccountAddress>,
    controller: Option<AccountAddress>,
}

/// An address in Bech32m. The chain must already know one that has 64 hex digits instead.
#[derive(Deserialize, Serialize, ToSchema)]
#[schema(pattern = "^((0x)?[0-9a-fA-F]{64}|bizra1[02-9ac-hj-np-z]{58})$")]
struct AccountAddress(String);

/// An amount in base units, as a string: "250" is 2.50 of an asset with two decimals.
#[derive(Deserialize, Serialize, ToSchema)]
#[serde(try_from = "String")]
#[schema(pattern = "^[0-9]+$")]
struct BaseUnits(String);

impl TryFrom<String> for BaseUnits {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let is_valid = text.bytes().all(|byte| byte.is_ascii_digit()) && text.parse::<u64>().is_ok();
        is_valid.then_some(Self(text)).ok_or("expected a whole number of base units below 2^64, such as \"250\"")
    }
}

/// The accounts and keys of the service's transactions.
pub(super) struct Parties {
    pub(super) account: Address,
    /// The sponsor, or else the account.
    sender: Address,
    signers: Vec<Address>,
}

impl Parties {
    pub(super) fn of(keys: &Keyring) -> Self {
        Self { account: keys.account, sender: keys.sender, signers: keys.signers() }
    }
}

/// A request that a transaction can express.
pub(super) struct ValidRequest {
    pub(super) actions: Vec<PartyAction>,
    pub(super) entered: Vec<Entered>,
    memo: String,
}

impl ValidRequest {
    /// The error says what is wrong with the body.
    pub(super) fn parse(body: &[u8], parties: &Parties) -> Result<Self, String> {
        let Json(mut request) = Json::<PaymentRequest>::from_bytes(body).map_err(|rejection| rejection.body_text())?;
        let memo = request.memo.take().unwrap_or_default();
        let documents = request.into_actions()?;
        let read = |(index, action)| {
            action_from_json(action, parties.account).map_err(|error| format!("actions[{index}]: {error}"))
        };
        let actions: Vec<_> = documents.iter().enumerate().map(read).collect::<Result<_, _>>()?;

        let action = AnyAction::Atomic { actions: actions.clone(), memo: memo.as_bytes() };
        check_encoding(&action, parties)?;
        Ok(Self { actions, entered: documents.iter().flat_map(Entered::all_in).collect(), memo })
    }

    pub(super) fn action(&self) -> AnyAction<'_> {
        let memo = self.memo.as_bytes();
        match self.actions[..] {
            [PartyAction { party, instruction: Instruction::Pay { asset, recipient, amount } }] => {
                payment_action(party, asset, recipient, amount, memo)
            }
            _ => AnyAction::Atomic { actions: self.actions.clone(), memo },
        }
    }
}

impl PaymentRequest {
    fn into_actions(self) -> Result<Vec<Value>, String> {
        match self {
            Self { recipient: Some(recipient), amount: Some(amount), asset: Some(asset), actions: None, .. } => {
                Ok(vec![json!({"kind": "Pay", "asset": asset, "recipient": recipient, "amount": amount})])
            }
            Self { recipient: None, amount: None, asset: None, actions: Some(actions), .. } => {
                Ok(actions.iter().map(|action| json!(action)).collect())
            }
            _ => {
                Err(r#"send either recipient, asset and amount, or actions; the chain's coin is "asset": 0"#.to_owned())
            }
        }
    }
}

/// Applies the rules of the transaction format, such as the length of a memo. None of them depends on the chain.
fn check_encoding(action: &AnyAction<'_>, parties: &Parties) -> Result<(), String> {
    let chain = ChainId::new("any").ok_or("invalid chain ID")?;
    let terms = Terms { chain, nonce: 0, fee: 0, expiry_height: 1 };
    let envelope = Envelope::new(Digest::default(), parties.signers.iter().copied());

    UnsignedTransaction::format_2(parties.sender, &terms, &envelope, action)
        .map(drop)
        .map_err(|error| error.to_string())
}
