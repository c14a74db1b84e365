//! The report file of a surviving node.

use bizra_simplex::types::{Digest, Epoch, View};
use bizra_simplex::{Protocol, Version};
use bizra_transaction::{Address, KeyList};
use serde::{Deserialize, Serialize};

use super::RecoveryError;
use super::document::{encode_block, encode_certificate};
use super::survey::{Volume, highest_finalize};
use crate::configuration::Configuration;

/// The report of one survivor.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Report {
    /// Format version; 1.
    pub version: u32,
    /// Name of the chain.
    pub chain_id: String,
    /// Hash of its genesis.
    pub genesis_hash: String,
    /// Restarts that this node has pinned.
    pub restarts: u64,
    /// Hash of the last of them; the genesis hash without one.
    pub previous: String,
    /// Name of the node.
    pub node_name: String,
    /// Its consensus key.
    pub public_key: String,
    /// Height of its last finalized block.
    pub finalized_height: u64,
    /// That block's hash.
    pub finalized_hash: String,
    /// Hashes of the blocks above, ascending; the last is the best one.
    pub above: Vec<String>,
    /// Height of the best block: the block notarized or finalized in the highest view whose bodies are all stored.
    pub height: u64,
    /// The best block, encoded.
    pub block: String,
    /// Its certificate, encoded.
    pub certificate: String,
    /// Commitment to the state after it.
    pub state_commitment: String,
    /// True if the protocol version of the best block's epoch gives restart documents a nonce. The field is absent
    /// otherwise, because earlier releases reject it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub needs_nonce: bool,
    /// True if the keys were created on another volume or have signed elsewhere, so that they may have signed more than
    /// this volume shows. The field is absent otherwise.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_copy: bool,
    /// The epoch and view of this key's latest recorded vote.
    pub latest_vote: Option<ReportedVote>,
    /// The latest finalize vote that the record holds.
    pub latest_finalize: Option<ReportedFinalize>,
    /// The validators of the best block's epoch, whose owners decide on the restart.
    pub validators: Vec<ReportedValidator>,
}

/// When this key voted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ReportedVote {
    /// Epoch.
    pub epoch: u64,
    /// View of that epoch.
    pub view: u64,
}

/// A finalize vote of this key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ReportedFinalize {
    /// The epoch and view of the vote.
    pub at: ReportedVote,
    /// Hash of the block.
    pub block: String,
}

/// A validator of the last set.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ReportedValidator {
    /// Its owner.
    pub owner: String,
    /// Name of its node.
    pub name: String,
    /// Its consensus key.
    pub public_key: String,
    /// Its power.
    pub power: u64,
    /// Its owner's key list after the best block, encoded. The field is absent if the address is the only key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner_keys: Option<String>,
}

impl ReportedValidator {
    /// The keys that may sign for its owner; `None` if the report is damaged.
    pub fn keys(&self) -> Option<KeyList> {
        match &self.owner_keys {
            Some(encoded) => KeyList::decode(&hex::decode(encoded).ok()?),
            None => self.owner.parse::<Address>().ok().map(KeyList::initial),
        }
    }
}

impl Report {
    /// The format version that is written.
    pub const VERSION: u32 = 1;
}

fn reported((epoch, view): (Epoch, View)) -> ReportedVote {
    ReportedVote { epoch: epoch.0, view: view.0 }
}

/// Creates the report of a stopped node, or of a copy of its volume. Writes nothing and signs nothing.
pub fn report(configuration: &Configuration) -> Result<Report, RecoveryError> {
    let volume = Volume::open_any(configuration)?;
    let no_chain = || RecoveryError::NoChain(configuration.data_dir.display().to_string());
    if let Some((_, blocks)) = volume.blocks()? {
        volume.pinned.check_blocks(&blocks)?;
    }

    let record = volume.record()?;
    let survey = volume.survey(None)?.ok_or_else(no_chain)?;
    let is_other_volume = volume.signer.volume_id()? != configuration.volume_id;
    let has_signed_elsewhere = record.as_ref().is_some_and(|record| record.signed_elsewhere().is_some());

    let hex = |digest: Digest| digest.to_string();
    let mut validators = Vec::new();
    for member in &survey.set.members {
        let keys = survey.ledger.owner_keys(member.owner)?;
        validators.push(ReportedValidator {
            owner: member.owner.to_string(),
            name: member.name.clone(),
            public_key: hex::encode(member.consensus_key),
            power: member.power,
            owner_keys: (keys != KeyList::initial(member.owner)).then(|| hex::encode(keys.encode())),
        });
    }

    Ok(Report {
        version: Report::VERSION,
        chain_id: volume.genesis.genesis.chain_id.clone(),
        genesis_hash: hex(volume.genesis.hash),
        restarts: volume.pinned.count(),
        previous: hex(volume.pinned.domain()),
        node_name: configuration.node_name.clone(),
        public_key: hex::encode(volume.public_key),
        finalized_height: survey.finalized.height().0,
        finalized_hash: hex(survey.finalized.digest),
        above: survey.above.iter().map(|block| hex(block.digest())).collect(),
        height: survey.best.height.0,
        block: encode_block(&survey.best),
        certificate: encode_certificate(&survey.certificate),
        state_commitment: hex(survey.ledger.state_commitment()),
        needs_nonce: Protocol::known(Version(survey.set.version))
            .is_some_and(|known| known.rules().has_restart_nonce()),
        is_copy: is_other_volume || has_signed_elsewhere,
        latest_vote: record.as_ref().map(|record| reported(record.latest())),
        latest_finalize: record
            .as_ref()
            .and_then(highest_finalize)
            .map(|vote| ReportedFinalize { at: reported((vote.epoch, vote.view)), block: hex(vote.digest) }),
        validators,
    })
}
