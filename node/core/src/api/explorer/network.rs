//! The pages about the validators and the parameters of the chain.

use axum::extract::State;
use bizra_ledger::Member;
use bizra_simplex::types::{Epoch, Height, ValidatorIndex};
use bizra_simplex::{Thresholds, Turns};
use maud::{Markup, html};

use super::markup::{self, card, coins};
use super::page::Page;
use crate::api::Api;
use crate::api::queries::Chain;
use crate::description::grouped;
use crate::state::AtHeight;
use crate::storage::StorageError;

/// The validators of the last finalized block.
pub(super) struct Membership {
    height: Height,
    epoch: Epoch,
    pub(super) members: Vec<Member>,
}

impl Membership {
    pub(super) fn read(api: &Api) -> Result<Self, StorageError> {
        let (height, _) = api.blocks.finalized();
        let epoch = api.blocks.block(height)?.map_or(Epoch(0), |block| block.header.epoch);
        let members = api.ledger.validator_set(Some(epoch.0))?.map_or_default(|set| set.members);
        Ok(Self { height, epoch, members })
    }
}

/// The total power of a set is below 2^63.
fn total_power(members: &[Member]) -> u64 {
    members.iter().map(|member| member.power).sum()
}

pub(super) fn quorum(members: &[Member]) -> String {
    let total = total_power(members);
    let needed = Thresholds::of(total).needed() as u64;
    format!("A block needs {} of {} voting power.", grouped(needed), grouped(total))
}

/// A validator's share of the power, as a bar and a percentage.
pub(super) fn share(member: &Member, members: &[Member]) -> Markup {
    let per_mille = u128::from(member.power) * 1_000 / u128::from(total_power(members).max(1));
    let percent = format!("{}.{}%", per_mille / 10, per_mille % 10);
    html! { span .share { svg aria-hidden="true" { rect width=(percent) height="100%" {} } span { (percent) } } }
}

pub(super) fn turns(turns: &Turns) -> Markup {
    html! { (grouped(turns.led)) " led, " span .bad[turns.missed > 0] { (grouped(turns.missed)) " missed" } }
}

pub(super) async fn validators(State(api): State<Api>) -> Page {
    api.page("Validators", async { Ok(api.read(validators_content).await?) }).await
}

fn validators_content(api: &Api) -> Result<Markup, StorageError> {
    let Membership { height, epoch, members } = Membership::read(api)?;
    let certificate = api.blocks.finalized_headers(height.max(Height(1)))?.map(|headers| headers.finalization);

    let mut rows = Vec::new();
    for (member, index) in members.iter().zip(0..) {
        let led = match api.ledger.validator(&member.owner, None)? {
            AtHeight::Found(owner, _) => owner.turns,
            _ => Turns::default(),
        };
        let has_signed = certificate
            .as_ref()
            .map(|certificate| certificate.signatures.iter().any(|(signer, _)| *signer == ValidatorIndex(index)));
        let signed = html! {
            @match has_signed {
                Some(true) => span .badge.good { "Signed" },
                Some(false) => span .badge { "Not included" },
                None => span .badge { "Unknown" },
            }
        };

        let name = html! { strong { (member.name) } };
        let power = html! { (grouped(member.power)) };
        rows.push([name, power, share(member, &members), turns(&led), signed, markup::account(member.owner)]);
    }

    Ok(html! {
        h1 { "Validators of epoch " (epoch) }
        div .card {
            (markup::table(["Name", "Power", "Share", "Turns this era", "Last certificate", "Owner"], rows))
            p .note { (quorum(&members)) " Its certificate therefore often lacks the slowest validators." }
        }
    })
}

pub(super) async fn parameters(State(api): State<Api>) -> Page {
    api.page("Parameters", async { Ok(parameters_content(&api.chain().await?)) }).await
}

fn parameters_content(chain: &Chain) -> Markup {
    let Chain { parameters, policy, capacity, .. } = chain;
    let identity = html! {
        dl .facts {
            dt { "Chain ID" } dd { (chain.id) }
            dt { "Genesis" } dd { code { (chain.genesis_hash) } }
            dt { "Protocol version" } dd { (parameters.protocol_version) }
            dt { "Kept by this node" }
            dd { @if chain.oldest > 1 { "Blocks from " (grouped(chain.oldest)) " on" } @else { "All blocks" } }
        }
    };
    let prices = html! {
        dl .facts {
            dt { "Minimum fee" } dd { (coins(policy.minimum_fee)) }
            dt { "Entry price" } dd { (coins(capacity.entry_price.get())) }
            dt { "Entries" }
            dd { @if let Some(used) = chain.entries { (grouped(used)) " of " } "at most " (grouped(capacity.entries_max.get())) }
            dt { "Asset creators" } dd { (capacity.asset_creators) }
        }
    };
    let staking = html! {
        dl .facts {
            dt { "Admission" } dd { (policy.admission) }
            dt { "Blocks per era" } dd { (grouped(parameters.epoch_blocks)) }
            dt { "Unbonding" } dd { (parameters.unbonding_epochs) " eras" }
            dt { "Stake per unit of power" } dd { (coins(parameters.stake_per_power)) }
            dt { "Slashed for equivocation" } dd { (parameters.slash_per_mille) " ‰" }
        }
    };
    html! {
        h1 { "Parameters" }
        (card("Chain", &identity))
        div .columns { (card("Fees and capacity", &prices)) (card("Validators", &staking)) }
    }
}
