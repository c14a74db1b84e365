//! The validators that the verifier of a receipt trusts, and how epoch links replace them.

use std::collections::BTreeSet;

use bizra_chain::light::Link;
use bizra_chain::{Member, Signatures, validators_hash};
use bizra_proto::ceremony::{Genesis, VALIDATORS_MAX, decode_hex, genesis_hash};
use bizra_simplex::Thresholds;
use bizra_simplex::types::{Digest, Epoch};
use bizra_transaction::{ChainId, verify};
use serde::{Deserialize, Serialize};

use super::{ReceiptError, VERSION, finalizes, lowercase_hex};

/// The validators of one epoch. It serializes as a validator list file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "ListFile", into = "ListFile")]
pub struct Validators {
    pub(super) chain: ChainId,
    pub(super) genesis_hash: Digest,
    /// The hash that votes sign.
    pub(super) domain: Digest,
    epoch: Epoch,
    /// Keys and powers, in index order.
    members: Vec<([u8; 32], u64)>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct ListFile {
    version: u32,
    chain_id: String,
    genesis_hash: String,
    domain: String,
    epoch: u64,
    validators: Vec<ListedValidator>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct ListedValidator {
    public_key: String,
    power: String,
}

impl Validators {
    /// Returns the validators of epoch 0, from the exact bytes of the genesis file.
    pub fn from_genesis(file: &[u8]) -> Result<Self, ReceiptError> {
        let genesis = Genesis::parse(file).map_err(|error| ReceiptError::Malformed(error.to_string()))?;
        let hash = hex::encode(genesis_hash(file));
        let validators = genesis.validators.into_iter();
        let list = ListFile {
            version: VERSION,
            chain_id: genesis.chain_id,
            genesis_hash: hash.clone(),
            domain: hash,
            epoch: 0,
            validators: validators
                .map(|one| ListedValidator { public_key: one.public_key, power: one.power })
                .collect(),
        };
        Self::try_from(list).map_err(|error| ReceiptError::Malformed(error.to_owned()))
    }

    /// Parses the text of a validator list file.
    pub fn parse(text: &str) -> Result<Self, ReceiptError> {
        let invalid = |error| ReceiptError::Malformed(format!("the file is not a valid validator list: {error}"));
        serde_json::from_str(text).map_err(invalid)
    }

    /// Returns the list of another epoch of the same chain. The caller must have verified these values.
    #[must_use]
    pub fn with_epoch(self, epoch: Epoch, domain: Digest, members: &[Member]) -> Self {
        let members = members.iter().map(|member| (member.key.0, member.power.0)).collect();
        Self { domain, epoch, members, ..self }
    }

    /// The epoch from which [`Self::advance`] needs links.
    pub fn epoch(&self) -> u64 {
        self.epoch.0
    }

    /// Verifies hex-encoded links and returns the validators after the last. Links that change nothing may be missing.
    /// Save the result, so that later receipts need no links.
    pub fn advance<'a>(&self, links: impl IntoIterator<Item = &'a str>) -> Result<Self, ReceiptError> {
        self.clone().follow(links, Epoch(u64::MAX))
    }

    /// Advances through the links, at most to the epoch `until`.
    pub(super) fn follow<'a>(
        mut self,
        links: impl IntoIterator<Item = &'a str>,
        until: Epoch,
    ) -> Result<Self, ReceiptError> {
        for text in links.into_iter().map(str::trim).filter(|text| !text.is_empty()) {
            if self.epoch >= until {
                break;
            }

            let invalid = ReceiptError::InvalidLink(self.epoch.0);
            let link = lowercase_hex(text).and_then(|bytes| Link::decode(bytes.into()).ok()).ok_or(invalid.clone())?;
            if link.block.epoch >= until {
                break;
            }
            if link.block.epoch >= self.epoch {
                self = self.after(&link).ok_or(invalid)?;
            }
        }
        Ok(self)
    }

    /// The link may end any later epoch: its signatures cover that epoch, and they must be a quorum of this list.
    fn after(self, Link { block, finalization, next }: &Link) -> Option<Self> {
        let epoch = block.epoch.next();
        let commits_to_next = block.boundary?.validators == validators_hash(epoch, next);
        if !commits_to_next || !finalizes(finalization, block) {
            return None;
        }
        self.check_quorum(&finalization.vote.signed_bytes(self.domain), &finalization.signatures).ok()?;

        let domain = self.domain;
        Some(self.with_epoch(epoch, domain, next)).filter(Self::has_valid_members)
    }

    /// Like [`Self::check_signers`], for signatures that name their signers by their indices in this list.
    pub(super) fn check_quorum(&self, message: &[u8], signatures: &Signatures) -> Result<(), ReceiptError> {
        let indices = signatures.iter().map(|(index, _)| usize::from(index.0));
        let signers: Option<Vec<_>> = indices.clone().map(|index| Some(self.members.get(index)?.0)).collect();

        // Strictly ascending indices cannot repeat a signer.
        let signers = signers.filter(|_| indices.is_sorted_by(|left, right| left < right));
        self.check_signers(message, signatures, &signers.ok_or(ReceiptError::NoQuorum)?)
    }

    /// Checks every signature, and that the trusted signers are a quorum.
    pub(super) fn check_signers(
        &self,
        message: &[u8],
        signatures: &Signatures,
        signers: &[[u8; 32]],
    ) -> Result<(), ReceiptError> {
        for (key, (_, signature)) in signers.iter().zip(signatures) {
            if !verify(*key, *signature, message) {
                return Err(ReceiptError::InvalidSignature);
            }
        }

        let mut signed = 0_u128;
        let mut total = 0_u128;
        for (key, power) in &self.members {
            total += u128::from(*power);
            if signers.contains(key) {
                signed += u128::from(*power);
            }
        }
        if Thresholds::of(total).is_quorum(signed) { Ok(()) } else { Err(ReceiptError::NoQuorum) }
    }

    fn has_valid_members(&self) -> bool {
        let keys: BTreeSet<_> = self.members.iter().filter(|(_, power)| *power > 0).map(|(key, _)| key).collect();
        keys.len() == self.members.len() && (1..=VALIDATORS_MAX).contains(&keys.len())
    }
}

impl TryFrom<ListFile> for Validators {
    type Error = &'static str;

    fn try_from(file: ListFile) -> Result<Self, &'static str> {
        if file.version != VERSION {
            return Err("its version is not 1");
        }

        let member = |one: &ListedValidator| Some((decode_hex(&one.public_key)?, one.power.parse().ok()?));
        let list = Self {
            chain: ChainId::new(&file.chain_id).ok_or("chainId is not a chain ID")?,
            genesis_hash: decode_hex(&file.genesis_hash).map(Digest).ok_or("genesisHash is not a hash")?,
            domain: decode_hex(&file.domain).map(Digest).ok_or("domain is not a hash")?,
            epoch: Epoch(file.epoch),
            members: file.validators.iter().map(member).collect::<Option<_>>().unwrap_or_default(),
        };
        Some(list)
            .filter(Self::has_valid_members)
            .ok_or("it needs 1 to 128 validators, with distinct keys in lowercase hex and positive powers")
    }
}

impl From<Validators> for ListFile {
    fn from(list: Validators) -> Self {
        let listed =
            |(key, power): ([u8; 32], u64)| ListedValidator { public_key: hex::encode(key), power: power.to_string() };
        Self {
            version: VERSION,
            chain_id: list.chain.to_string(),
            genesis_hash: list.genesis_hash.to_string(),
            domain: list.domain.to_string(),
            epoch: list.epoch.0,
            validators: list.members.into_iter().map(listed).collect(),
        }
    }
}
