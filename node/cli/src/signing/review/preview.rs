//! What a person sees before signing: the transaction's description, its expected cost, its chain and its expiry.

use bizra_node::description::{Description, Unit, escape, grouped};
use bizra_transaction::AnyAction;

use super::dry_run::Estimate;
use super::state::State;
use super::{Draft, Validity};
use crate::output::summary::Summary;

pub(super) fn of(draft: &Draft<'_>, state: &State, estimate: Estimate) -> Summary {
    let description = Description::new(draft.sender, draft.action, draft.capacity, &state.assets);
    let mut summary = Summary::for_signer(&description);
    summary.add("total cost", cost(draft, state, estimate));

    match draft.validity {
        Validity::Fixed { terms, genesis_hash } => {
            let genesis = genesis_hash.map_or_default(|hash| format!(", genesis hash {hash}"));
            summary.add("chain", format_args!("{}{genesis}", escape(&terms.chain.to_string())));
            summary.add("expires", expiry(terms.expiry_height, state));
        }
        Validity::Blocks(blocks) => {
            if let Some(chain) = &state.chain {
                summary.add("chain", escape(&chain.chain_id));
            }
            summary.add("expires", format_args!("at most {} blocks after it is signed", grouped(blocks)));
        }
    }
    summary
}

fn cost(draft: &Draft<'_>, state: &State, estimate: Estimate) -> String {
    let Some(fee) = draft.signed_fee(state) else {
        return "the chain's minimum fee, and its charge for any new entries".to_owned();
    };

    let signed = Unit::COIN.amount(fee);
    // These create no entries, and the owner of a validator may be exempt from the minimum fee.
    if let AnyAction::Operation(_) | AnyAction::Ballot(_) = draft.action {
        return format!("at most {signed}");
    }

    let expected = match estimate {
        Estimate::Unknown => None,
        Estimate::Expected(cost) => Some(format!("{}, estimated", cost.sentence())),
        Estimate::AtLeast(cost) => Some(format!("{} or more", cost.sentence())),
    };
    let cap = state.signing_rules().and_then(|rules| rules.cost_max(draft.sender, draft.action, fee));
    match (expected, cap.map(|cap| Unit::COIN.amount(cap))) {
        (Some(expected), Some(cap)) => format!("{expected}; at most {cap}"),
        (Some(expected), None) => expected,
        (None, Some(cap)) => format!("at most {cap}"),
        (None, None) => format!("at most {signed} as the fee, and the chain's charge for any new entries"),
    }
}

fn expiry(height: u64, state: &State) -> String {
    let remaining = state.chain.as_ref().map(|chain| height.saturating_sub(chain.finalized_height));
    let distance = match remaining {
        None => String::new(),
        Some(0) => ", which has passed".to_owned(),
        Some(blocks) => format!(", in {} blocks", grouped(blocks)),
    };
    format!("after height {}{distance}", grouped(height))
}
