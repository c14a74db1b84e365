//! What a person sees before signing: the transaction's description, its expected cost, its chain and its expiry.

use bizra_node::description::{Cost, Description, Unit, escape, grouped};
use bizra_transaction::AnyAction;

use super::dry_run::EntryCharge;
use super::state::State;
use super::{Draft, Validity};
use crate::output::summary::Summary;

pub(super) fn of(draft: &Draft<'_>, state: &State, charge: EntryCharge) -> Summary {
    let description = Description::new(draft.sender, draft.action, draft.capacity, &state.assets);
    let mut summary = Summary::for_signer(&description);
    summary.add("total cost", cost(draft, state, charge));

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

fn cost(draft: &Draft<'_>, state: &State, charge: EntryCharge) -> String {
    let minimum_fee = state.policy().map(|policy| policy.minimum_fee);
    let Some(fee) = draft.fee.or(minimum_fee) else {
        return "the chain's minimum fee, and its charge for any new entries".to_owned();
    };

    let fee_only = Unit::COIN.amount(fee);
    match (draft.action, charge) {
        // These create no entries, and the owner of a validator may be exempt from the minimum fee.
        (AnyAction::Operation(_) | AnyAction::Ballot(_), _) => format!("at most {fee_only}"),
        (_, EntryCharge::Unknown) => format!("{fee_only} as the fee, and the chain's charge for any new entries"),
        (_, EntryCharge::Expected(entry_charge)) => format!("{}, estimated", Cost { fee, entry_charge }.sentence()),
        (_, EntryCharge::AtLeast(entry_charge)) => format!("{} or more", Cost { fee, entry_charge }.sentence()),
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
