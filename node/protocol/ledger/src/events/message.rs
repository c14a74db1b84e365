//! Converts events to the protobuf messages that clients receive.

use bizra_proto::parameters::Parameters;
use bizra_proto::v1;
use bizra_transaction::{Address, AssetId, TraceId};

use super::actions::{definition_message, keys_message, roles_message};
use super::event::{Event, EventData, Request};
use crate::validator::{LeaderRecord, Member, ValidatorSetRecord};

impl From<Event> for v1::Event {
    fn from(event: Event) -> Self {
        let base = common_fields(&event);
        match event.data {
            EventData::TransactionSubmitted { sender, nonce, fee, expiry_height, request } => Self {
                account: sender.0.to_vec(),
                nonce: Some(nonce),
                fee: Some(fee),
                expiry_height: Some(expiry_height),
                ..with_request(base, request)
            },
            EventData::BlockCreated { parent, epoch, batches, made } => Self {
                parent_hash: parent.0.to_vec(),
                epoch: Some(epoch.0),
                batches: Some(batches),
                proposer: Some(made.proposer.0.into()),
                view: Some(made.view.0),
                skipped_views: made.skipped_views,
                signalled_version: Some(made.signals.0),
                ..base
            },
            EventData::BlockValidated { epoch } | EventData::ConsensusReached { epoch } => {
                Self { epoch: Some(epoch.0), ..base }
            }
            EventData::TransactionApplied { sender, nonce, fee, kind } => {
                let kind = kind.to_owned();
                Self { account: sender.0.to_vec(), nonce: Some(nonce), fee: Some(fee), kind, ..base }
            }
            EventData::TransactionFailed { sender, failure, charged, request } => {
                let (nonce, fee) = charged.unzip();
                let failure = failure.reason().to_owned();
                Self { account: sender.0.to_vec(), failure, nonce, fee, ..with_request(base, request) }
            }
            EventData::Transferred { sender, recipient, amount, memo } => {
                Self { account: sender.0.to_vec(), recipient: recipient.0.to_vec(), amount: Some(amount), memo, ..base }
            }
            EventData::AssetCreated { asset, issuer, definition } => {
                Self { definition: Some(definition_message(&definition)), ..with_asset(base, asset, issuer) }
            }
            EventData::AssetTransferred { asset, sender: party, recipient, amount, memo }
            | EventData::AssetMinted { asset, minter: party, recipient, amount, memo } => {
                Self { recipient: recipient.0.to_vec(), amount: Some(amount), memo, ..with_asset(base, asset, party) }
            }
            EventData::AssetBurned { asset, minter, amount, memo } => {
                Self { amount: Some(amount), memo, ..with_asset(base, asset, minter) }
            }
            EventData::AssetClawedBack { asset, controller, holder, recipient, amount, memo } => Self {
                holder: holder.0.to_vec(),
                recipient: recipient.0.to_vec(),
                amount: Some(amount),
                memo,
                ..with_asset(base, asset, controller)
            },
            EventData::AssetUpdated { asset, administrator, roles, paused } => {
                Self { roles: Some(roles_message(roles)), paused, ..with_asset(base, asset, administrator) }
            }
            EventData::HolderUpdated { asset, controller, holder, allowed, frozen } => {
                Self { holder: holder.0.to_vec(), allowed, frozen, ..with_asset(base, asset, controller) }
            }
            EventData::KeysUpdated { account, keys } => {
                Self { account: account.0.to_vec(), keys: Some(keys_message(&keys)), ..base }
            }
            EventData::StakeReleased { owner, amount, matures } => {
                Self { account: owner.0.to_vec(), amount: Some(amount), matures_in_epoch: matures, ..base }
            }
            EventData::StakeReserved { owner, amount } | EventData::StakePaidOut { owner, amount } => {
                Self { account: owner.0.to_vec(), amount: Some(amount), ..base }
            }
            EventData::ValidatorRegistered { owner, node_name } => {
                Self { account: owner.0.to_vec(), node_name, ..base }
            }
            EventData::ProbationFailed { owner }
            | EventData::ValidatorDeregistered { owner }
            | EventData::ValidatorDeactivated { owner } => Self { account: owner.0.to_vec(), ..base },
            EventData::ValidatorActivated { owner, consensus_key }
            | EventData::ConsensusKeyRotated { owner, consensus_key } => {
                Self { account: owner.0.to_vec(), consensus_key: consensus_key.to_vec(), ..base }
            }
            EventData::ValidatorJailed { owner, consensus_key, slashed, slashed_reserved } => Self {
                account: owner.0.to_vec(),
                consensus_key: consensus_key.to_vec(),
                amount: Some(slashed),
                reserved_amount: slashed_reserved,
                ..base
            },
            EventData::ReportRefused { owner, consensus_key, failure } => Self {
                account: owner.0.to_vec(),
                consensus_key: consensus_key.to_vec(),
                failure: failure.reason().to_owned(),
                ..base
            },
            EventData::ParametersApproved { owner, parameters } => {
                Self { account: owner.0.to_vec(), parameters: Some(parameters_message(parameters)), ..base }
            }
            EventData::ParametersUpdated { parameters } => {
                Self { parameters: Some(parameters_message(parameters)), ..base }
            }
            EventData::PolicyApproved { voter, policy, capacity } => Self {
                account: voter.0.to_vec(),
                policy: Some(policy.into()),
                capacity: capacity.map(Into::into),
                ..base
            },
            EventData::CapacityUpdated { capacity } => Self { capacity: Some(capacity.into()), ..base },
            EventData::PolicyUpdated { policy } => Self { policy: Some(policy.into()), ..base },
            EventData::PowerLimitApproved { voter: account, owner, power_max }
            | EventData::PowerLimitUpdated { owner: account @ owner, power_max } => {
                let power_limit = Some(v1::PowerLimit { owner: owner.0.to_vec(), power_max });
                Self { account: account.0.to_vec(), power_limit, ..base }
            }
            EventData::ValidatorSetChosen { epoch, hash, members, power, waiting, named } => Self {
                epoch: Some(epoch),
                validators_hash: hash.0.to_vec(),
                validators: Some(members.into()),
                total_power: Some(power),
                waiting: waiting.iter().map(|owner| owner.0.to_vec()).collect(),
                members: named.into_iter().map(v1::ValidatorSetMember::from).collect(),
                ..base
            },
            EventData::EpochEnded { epoch, next_validators } => {
                Self { epoch: Some(epoch.0), validators_hash: next_validators.0.to_vec(), ..base }
            }
            EventData::BlockFinalized { epoch, transactions, failed, skipped } => Self {
                epoch: Some(epoch.0),
                transactions: Some(transactions),
                failed: Some(failed),
                skipped: Some(skipped),
                ..base
            },
        }
    }
}

/// Returns a message with the fields that do not depend on the event's kind.
fn common_fields(event: &Event) -> v1::Event {
    let transaction = event.transaction;
    let trace = transaction.map(|transaction| transaction.trace).filter(|trace| *trace != TraceId::default());
    v1::Event {
        height: event.position.height,
        index: event.position.index,
        r#type: event.data.kind().name().to_owned(),
        trace_id: trace.map_or_default(|trace| trace.0.to_vec()),
        transaction_id: transaction.map_or_default(|transaction| transaction.id.0.to_vec()),
        transaction_index: transaction.map(|transaction| transaction.index),
        action: transaction.and_then(|transaction| transaction.action).map(u32::from),
        block_hash: event.block.0.to_vec(),
        time_milliseconds: Some(event.time_milliseconds),
        ..v1::Event::default()
    }
}

/// Adds an asset and the party that acted on it to an event.
fn with_asset(event: v1::Event, asset: AssetId, party: Address) -> v1::Event {
    v1::Event { asset: Some(asset.0), account: party.0.to_vec(), ..event }
}

/// Adds the fields of a transaction's request to an event.
fn with_request(event: v1::Event, request: Request) -> v1::Event {
    let Request { kind, recipient, amount, memo } = request;
    let recipient = recipient.map_or_default(|recipient| recipient.0.to_vec());
    v1::Event { kind: kind.to_owned(), recipient, amount, memo, ..event }
}

impl From<Member> for v1::ValidatorSetMember {
    fn from(member: Member) -> Self {
        let LeaderRecord { reputation, turns } = member.leader_record;
        Self {
            owner: member.owner.0.to_vec(),
            node_name: member.name,
            consensus_key: member.consensus_key.to_vec(),
            power: member.power,
            reputation: reputation.get().into(),
            turns_led: turns.led,
            turns_missed: turns.missed,
        }
    }
}

impl From<ValidatorSetRecord> for v1::GetValidatorSetResponse {
    fn from(set: ValidatorSetRecord) -> Self {
        Self {
            epoch: set.epoch,
            cutoff: set.cutoff,
            protocol_version: set.version,
            hash: set.hash().0.to_vec(),
            members: set.members.into_iter().map(v1::ValidatorSetMember::from).collect(),
        }
    }
}

/// Converts parameters to their protobuf message.
pub fn parameters_message(parameters: Parameters) -> v1::EventParameters {
    let Parameters { epoch_blocks, unbonding_epochs, stake_per_power, slash_per_mille, protocol_version } = parameters;
    let slash_per_mille = slash_per_mille.into();
    v1::EventParameters { epoch_blocks, unbonding_epochs, stake_per_power, slash_per_mille, protocol_version }
}
