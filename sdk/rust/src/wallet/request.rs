//! What a caller asks a wallet to do.

use std::time::Duration;

use bizra_proto::capacity::Capacity;
use bizra_transaction::{Address, AnyAction, AssetId, Instruction, PartyAction};

use crate::signer::Signer;

/// A transfer to make.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Payment {
    /// The recipient.
    pub to: Address,
    /// The coin or an issued asset.
    pub asset: AssetId,
    /// In base units.
    pub amount: u64,
    /// At most 512 bytes, visible to everyone.
    pub memo: Vec<u8>,
    /// In base units of the coin. Defaults to [`SigningRules::default_fee`](crate::SigningRules::default_fee).
    pub fee: Option<u64>,
    /// The application's name for the payment. A wallet never pays twice for one ID.
    pub id: Option<String>,
    /// How long to wait for the outcome. Defaults to no limit.
    pub timeout: Option<Duration>,
}

impl Payment {
    /// A payment of the coin, without a memo or an ID.
    pub fn new(to: Address, amount: u64) -> Self {
        Self { to, asset: AssetId::COIN, amount, memo: Vec::new(), fee: None, id: None, timeout: None }
    }
}

/// Any transaction to make exactly once, such as a mint, a batch or a swap.
#[derive(Clone, Debug)]
pub struct Request {
    /// The action, without its memo.
    action: AnyAction<'static>,
    /// The capacity that a policy vote includes.
    pub capacity: Option<Capacity>,
    /// At most 512 bytes, visible to everyone.
    pub memo: Vec<u8>,
    /// In base units of the coin. Defaults to [`SigningRules::default_fee`](crate::SigningRules::default_fee).
    pub fee: Option<u64>,
    /// The application's name for the request. A wallet never executes one ID twice.
    pub id: Option<String>,
    /// How long to wait for the outcome. Defaults to no limit.
    pub timeout: Option<Duration>,
    /// The keys of the other parties.
    pub co_signers: Vec<Signer>,
    /// A recipient for which the wallet refuses the request.
    pub(super) keyless: Option<Address>,
}

impl Request {
    /// Up to 16 actions that are applied together or not at all.
    pub fn new(id: impl Into<String>, actions: impl Into<Vec<PartyAction>>) -> Self {
        Self { id: Some(id.into()), ..Self::from(AnyAction::Atomic { actions: actions.into(), memo: &[] }) }
    }

    /// Adds the key of another party.
    #[must_use]
    pub fn co_signed_by(mut self, signer: Signer) -> Self {
        self.co_signers.push(signer);
        self
    }

    pub(super) fn action(&self) -> AnyAction<'_> {
        with_memo(self.action.clone(), &self.memo)
    }
}

impl From<AnyAction<'_>> for Request {
    fn from(action: AnyAction<'_>) -> Self {
        let memo = action.memo().to_vec();
        let keyless = keyless_recipient(&action);
        Self {
            action: with_memo(action, &[]),
            capacity: None,
            memo,
            fee: None,
            id: None,
            timeout: None,
            co_signers: Vec::new(),
            keyless,
        }
    }
}

fn with_memo<'a>(action: AnyAction<'_>, memo: &'a [u8]) -> AnyAction<'a> {
    match action {
        AnyAction::Transfer { recipient, amount, .. } => AnyAction::Transfer { recipient, amount, memo },
        AnyAction::Atomic { actions, .. } => AnyAction::Atomic { actions, memo },
        AnyAction::Operation(operation) => AnyAction::Operation(operation),
        AnyAction::Ballot(ballot) => AnyAction::Ballot(ballot),
    }
}

/// Returns an address without a key to which an atomic transaction would send funds.
fn keyless_recipient(action: &AnyAction<'_>) -> Option<Address> {
    let AnyAction::Atomic { actions, .. } = action else { return None };
    let recipients = actions.iter().filter_map(|action| match action.instruction {
        Instruction::Pay { recipient, .. }
        | Instruction::Mint { recipient, .. }
        | Instruction::Clawback { recipient, .. } => Some(recipient),
        Instruction::CreateAsset(_)
        | Instruction::Burn { .. }
        | Instruction::SetHolder { .. }
        | Instruction::SetAsset { .. }
        | Instruction::SetKeys(_) => None,
    });
    recipients.into_iter().find(|recipient| !recipient.is_public_key())
}

/// Returns an action of `account` in the form that `sender` can send. Fails for another account's validator operation or
/// vote.
pub fn sponsored(action: AnyAction<'_>, account: Address, sender: Address) -> Result<AnyAction<'_>, &'static str> {
    match action {
        _ if account == sender => Ok(action),
        AnyAction::Transfer { .. } | AnyAction::Atomic { .. } => Ok(with_party(action, account)),
        AnyAction::Operation(_) | AnyAction::Ballot(_) => {
            Err("validator operations and votes cannot have a sponsor; send them from the owner's account")
        }
    }
}

/// Turns a transfer into the equivalent atomic action, which names its payer.
pub(super) fn with_party(action: AnyAction<'_>, payer: Address) -> AnyAction<'_> {
    let AnyAction::Transfer { recipient, amount, memo } = action else { return action };
    AnyAction::Atomic { actions: vec![Instruction::Pay { asset: AssetId::COIN, recipient, amount }.by(payer)], memo }
}
