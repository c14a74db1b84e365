//! The markup of the explorer's pages. All interpolated values are escaped.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bizra_ledger::Member;
use bizra_proto::v1;
use bizra_simplex::Turns;
use bizra_simplex::types::Epoch;
use bizra_transaction::{AnyAction, AnyTransaction, Transaction};
use maud::{DOCTYPE, Markup, html};

use super::{AccountDetails, Head, Listed, Sets, TRANSACTIONS_PER_PAGE, Voter, assets};
use crate::api::history::next;
use crate::api::queries::{Chain, FinalizedBlock};
use crate::event_store::EventData;
use crate::state::{Failure, Receipt};

/// Number of digits shown of an abbreviated ID.
const SHORT: usize = 12;

/// The layout around a page's content.
pub(super) fn frame(title: &str, head: Option<&Head>, content: &Markup) -> Markup {
    let chain = head.map_or("BIZRA", |head| head.chain.id.as_str());
    html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { (title) " · " (chain) }
                link rel="stylesheet" href="/explorer/style.css";
                link rel="icon" href="data:,";
                script src="/explorer/live.js" defer {}
            }
            body {
                header {
                    strong { a href="/explorer" { (chain) } }
                    nav {
                        a href="/explorer" { "Blocks" }
                        a href="/explorer/assets" { "Assets" }
                        a href="/explorer/validators" { "Validators" }
                        a href="/explorer/parameters" { "Parameters" }
                    }
                    form action="/explorer/search" role="search" {
                        input name="q" type="search" aria-label="Search" placeholder="Block, transaction or address";
                    }
                }
                main data-live {
                    (content)
                    @if let Some(head) = head {
                        p .quiet { "As of block " (head.chain.height) ", " (age(head.time)) ". " (head.chain.transactions) " transactions so far." }
                    }
                }
            }
        }
    }
}

/// The content of an error page.
pub(super) fn missing(why: &str) -> Markup {
    html! { h1 { "Nothing to see" } p { (why) } }
}

/// How long ago something happened, by this node's clock.
fn age(milliseconds: u64) -> String {
    let then = UNIX_EPOCH + Duration::from_millis(milliseconds);
    let seconds = SystemTime::now().duration_since(then).unwrap_or_default().as_secs();
    match seconds {
        0..60 => format!("{seconds} s ago"),
        60..3_600 => format!("{} min ago", seconds / 60),
        3_600..172_800 => format!("{} h ago", seconds / 3_600),
        _ => format!("{} days ago", seconds / 86_400),
    }
}

pub(super) fn link(kind: &str, id: &str, text: &str) -> Markup {
    html! { a href={ "/explorer/" (kind) "/" (id) } { code { (text) } } }
}

pub(super) fn short(kind: &str, id: &str) -> Markup {
    let start = id.get(..SHORT).unwrap_or(id);
    html! { a href={ "/explorer/" (kind) "/" (id) } title=(id) { code { (start) "…" } } }
}

fn block_link(height: u64) -> Markup {
    html! { a href={ "/explorer/blocks/" (height) } { (height) } }
}

/// A validator's name, or its index if the node has pruned the epoch.
fn proposer(block: &FinalizedBlock, member: Option<&Member>) -> Markup {
    html! {
        @match member {
            Some(member) => a href={ "/explorer/accounts/" (member.owner) } { (member.name) },
            None => span .quiet title="This node no longer keeps the validators of that epoch." { "number " (block.block.header.proposer.0) },
        }
    }
}

pub(super) fn overview(blocks: &[FinalizedBlock], sets: &Sets, is_past: bool) -> Markup {
    html! {
        h1 { @if is_past { "Earlier blocks" } @else { "Latest blocks" } }
        div .scroll {
            table {
                thead { tr { th { "Height" } th { "Time" } th { "Proposer" } th .number { "Transactions" } th { "Digest" } } }
                tbody {
                    @for found in blocks {
                        tr {
                            td { (block_link(found.block.header.height.0)) }
                            td { (age(found.block.header.time_milliseconds)) }
                            td { (proposer(found, sets.proposer(&found.block))) }
                            td .number { (found.transactions) }
                            td { code { (found.block.hash.to_string().get(..SHORT).unwrap_or_default()) "…" } }
                        }
                    }
                }
            }
        }
        @if let Some(last) = blocks.last().filter(|last| last.block.header.height.0 > 1) {
            a .more href={ "/explorer?before=" (last.block.header.height) } { "Earlier" }
        }
    }
}

fn outcome(failure: Option<Failure>) -> Markup {
    html! {
        @match failure {
            None => span .good { "applied" },
            Some(failure) => span .bad { (failure.reason()) },
        }
    }
}

pub(super) fn block(found: &FinalizedBlock, member: Option<&Member>, listed: &[Listed], from: u32) -> Markup {
    let header = &found.block.header;
    let end = from.saturating_add(TRANSACTIONS_PER_PAGE);
    html! {
        h1 { "Block " (header.height) }
        dl {
            dt { "Proposed" } dd { (age(header.time_milliseconds)) " by " (proposer(found, member)) }
            dt { "Digest" } dd { code { (found.block.hash) } }
            dt { "Parent" } dd {
                @if header.height.0 > 1 { a href={ "/explorer/blocks/" (header.height.0 - 1) } { code { (header.parent) } } }
                @else { code { (header.parent) } }
            }
            dt { "Epoch, view" } dd { (header.epoch) ", " (header.view.0) }
            dt { "Transactions" } dd { (found.transactions) }
        }
        @if !listed.is_empty() {
            h2 { "Transactions" }
            div .scroll {
                table {
                    thead { tr { th .number { "#" } th { "Id" } th { "Kind" } th { "From" } th { "To" } th .number { "Amount" } th { "Outcome" } } }
                    tbody { @for one in listed { (row(one)) } }
                }
            }
        }
        @if end < found.transactions {
            a .more href={ "/explorer/blocks/" (header.height) "?from=" (end) } { "More" }
        }
    }
}

fn row(one: &Listed) -> Markup {
    let EventData::TransactionSubmitted { sender, request, .. } = &one.asked else { return html! {} };
    html! {
        tr {
            td .number { (one.of.index) }
            td { (short("transactions", &one.of.id.to_string())) }
            td { (request.kind) }
            td { (short("accounts", &sender.to_string())) }
            td { @if let Some(recipient) = request.recipient { (short("accounts", &recipient.to_string())) } }
            td .number { @if let Some(amount) = request.amount { (amount) } }
            td {
                @match &one.receipt {
                    Some(receipt) => (outcome(receipt.failure)),
                    None => span .quiet { "unknown here" },
                }
            }
        }
    }
}

pub(super) fn transaction(receipt: &Receipt, encoded: Option<&[u8]>) -> Markup {
    let decoded = encoded.and_then(|bytes| AnyTransaction::decode_any(bytes).ok());
    html! {
        h1 { "Transaction" }
        dl {
            dt { "Id" } dd { code { (receipt.id) } }
            dt { "Outcome" } dd { (outcome(receipt.failure)) }
            dt { "Block" } dd { (block_link(receipt.height)) ", number " (receipt.index) }
            @if let Some(Transaction { sender, terms, action, envelope, .. }) = &decoded {
                dt { "Kind" } dd { (action.name()) }
                dt { "From" } dd { (link("accounts", &sender.to_string(), &sender.to_string())) }
                @if let AnyAction::Transfer { recipient, amount, .. } = action {
                    dt { "To" } dd { (link("accounts", &recipient.to_string(), &recipient.to_string())) }
                    dt { "Amount" } dd { (amount) }
                }
                @if !action.memo().is_empty() { dt { "Memo" } dd { (text(action.memo())) } }
                @if let Some(envelope) = envelope { dt { "Signers" } dd { @for key in &envelope.signers { code { (key) } br; } } }
                dt { "Fee" } dd { (terms.fee) }
                dt { "Nonce" } dd { (terms.nonce) }
                dt { "Expires after block" } dd { (terms.expiry_height) }
            }
        }
        @if let Some(Transaction { action: AnyAction::Atomic { actions, .. }, .. }) = &decoded {
            (assets::actions(actions, receipt.failed_action))
        }
        @if decoded.is_none() {
            p .quiet { "This node has the receipt but has pruned the transaction. An archive node has both." }
        }
    }
}

/// Formats a memo as text if it is printable UTF-8, and as hex otherwise.
fn text(memo: &[u8]) -> String {
    crate::memo::text(memo).map_or_else(|| hex::encode(memo), str::to_owned)
}

fn turns(turns: &Turns) -> Markup {
    html! { (turns.led) " led, " span .bad[turns.missed > 0] { (turns.missed) " missed" } }
}

/// An account's history, or the reason that it is unavailable.
fn history(account: &str, history: &Result<v1::ListTransactionsResponse, String>) -> Markup {
    let page = match history {
        Ok(page) => page,
        Err(why) => return html! { p .quiet { (why) } },
    };
    html! {
        div .scroll {
            table {
                thead { tr { th { "Block" } th { "Id" } th { "Kind" } th { "From" } th { "To" } th .number { "Amount" } th { "Memo" } th { "Outcome" } } }
                tbody { @for one in &page.transactions { (history_row(one)) } }
            }
        }
        p .quiet { "Up to block " (page.height) "." }
        @if let Some(before) = next(page) {
            a .more href={ "/explorer/accounts/" (account) "?before=" (before) } { "Earlier" }
        }
    }
}

fn history_row(one: &v1::AccountTransaction) -> Markup {
    html! {
        tr {
            td { (block_link(one.place.unwrap_or_default().height)) }
            td { (short("transactions", &hex::encode(&one.transaction_id))) }
            td { (one.kind) }
            td { (short("accounts", &hex::encode(&one.sender))) }
            td { @if !one.recipient.is_empty() { (short("accounts", &hex::encode(&one.recipient))) } }
            td .number { @if let Some(amount) = one.amount { (amount) } }
            td { (text(&one.memo)) }
            td { @if one.failure.is_empty() { span .good { "applied" } } @else { span .bad { (one.failure) } } }
        }
    }
}

pub(super) fn account(
    holder: &AccountDetails,
    height: u64,
    past: &Result<v1::ListTransactionsResponse, String>,
) -> Markup {
    let AccountDetails { address, account, keys, next_nonce, validator, stake, turns: led } = holder;
    html! {
        h1 { "Account" }
        dl {
            dt { "Address" } dd { code { (address.to_bech32m()) } }
            @if account.has_keys { dt { "Keys" } dd { (assets::keys(keys)) } }
            @else { dt { "Public key" } dd { code { (address) } } }
            dt { "Balance" } dd { (account.balance) }
            dt { "Transactions" } dd { (account.nonce) @if next_nonce != &account.nonce { " (next nonce " (next_nonce) ")" } }
            dt { "Stake" } dd { (stake.reserved) }
            @for part in &stake.unbonding { dt { "Unbonding" } dd { (part.amount) " until epoch " (part.epoch) } }
            @if let Some(validator) = validator {
                dt { "Validator" } dd { (validator.name) ", " (validator.status.name().to_lowercase()) }
                dt { "Turns this epoch" } dd { (turns(led)) }
            }
            dt { "At height" } dd { (block_link(height)) }
        }
        h2 { "History" }
        (history(&address.to_string(), past))
    }
}

pub(super) fn validators(epoch: Epoch, view: u64, voters: &[Voter]) -> Markup {
    let total: u128 = voters.iter().map(|voter| u128::from(voter.member.power)).sum();
    let share = |power: u64| u128::from(power) * 1_000 / total.max(1);
    html! {
        h1 { "Validators of epoch " (epoch) }
        p { "The last block became final in view " (view) "." }
        div .scroll {
            table {
                thead { tr { th { "Name" } th .number { "Power" } th .number { "Share" } th { "Turns this epoch" } th { "Signed the last certificate" } th { "Owner" } } }
                tbody {
                    @for Voter { member, turns: led, signed } in voters {
                        tr {
                            td { (member.name) }
                            td .number { (member.power) }
                            td .number { (share(member.power) / 10) "." (share(member.power) % 10) " %" }
                            td { (turns(led)) }
                            td {
                                @match signed {
                                    Some(true) => span .good { "yes" },
                                    Some(false) => span .quiet { "no" },
                                    None => span .quiet { "unknown here" },
                                }
                            }
                            td { (short("accounts", &member.owner.to_string())) }
                        }
                    }
                }
            }
        }
        p .quiet { "A certificate needs more than two thirds of the power, so the slowest validators are often missing." }
    }
}

pub(super) fn parameters(chain: &Chain) -> Markup {
    let parameters = &chain.parameters;
    html! {
        h1 { "Parameters" }
        dl {
            dt { "Chain" } dd { (chain.id) }
            dt { "Genesis" } dd { code { (chain.genesis_hash) } }
            dt { "Protocol version" } dd { (parameters.protocol_version) }
            dt { "Validator admission" } dd { (chain.policy.admission) }
            dt { "Minimum fee" } dd { (chain.policy.minimum_fee) }
            dt { "Blocks per epoch" } dd { (parameters.epoch_blocks) }
            dt { "Unbonding" } dd { (parameters.unbonding_epochs) " epochs" }
            dt { "Stake per unit of power" } dd { (parameters.stake_per_power) }
            dt { "Slashed for equivocation" } dd { (parameters.slash_per_mille) " ‰" }
            dt { "Kept by this node" } dd { @if chain.oldest > 1 { "blocks from " (chain.oldest) " on" } @else { "everything" } }
        }
    }
}
