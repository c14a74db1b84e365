//! The schedule of a run: which transaction is sent when, and on which stream. The first section is signed before the
//! clock starts and each later one during the previous section, so a run can last for days.

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use bizra_transaction::{AnyAction, Instruction, Tag, TagHead, TagLink};
use ed25519_zebra::SigningKey;

use super::asset::AssetLoad;
use super::parallel;
use super::parties::Parties;
use super::signing::{AMOUNT, Target};
use super::stream::Scheduled;
use crate::signing::owner_key;

/// The text of every memo, which is cut or padded to the requested size.
const MEMO: &str = "Load test";

/// No padding: a transfer already exceeds 256 bytes, the size used in benchmarks of other systems.
pub(super) const DEFAULT_MEMO_BYTES: u16 = MEMO.len() as u16;

/// Blocks until a transfer expires. At 40 blocks per second, this outlasts a section and its drain time.
pub(super) const EXPIRY_BLOCKS: u64 = 90_000;

/// Seconds of the schedule that are signed together.
pub(super) const SECTION_SECONDS: u64 = 10;

/// Maximum length of the first section, in seconds.
pub(super) const FIRST_SECONDS_MAX: u64 = 600;

/// The part of a run that is not signed yet.
#[derive(Clone)]
pub(super) struct Plan {
    /// The asset to pay in instead of the coin.
    pub(super) asset: Option<AssetLoad>,
    /// The head of each account's tags, if the transactions have tags.
    pub(super) heads: Option<Vec<TagHead>>,
    target: Target,
    memo: Vec<u8>,
    parties: Parties,
    keys: Arc<Vec<SigningKey>>,
    /// The next nonce of each account.
    nonces: Vec<u64>,
    streams: NonZeroUsize,
    rate: Arc<AtomicU32>,
    end: End,
    /// Number of transactions signed so far.
    signed: u64,
    /// Start time of the next section.
    begun: Duration,
}

/// Where a plan ends.
#[derive(Clone, Copy, Debug)]
pub(super) enum End {
    /// After this many transactions.
    Count(u64),
    /// After this many seconds.
    Seconds(u64),
}

/// The transactions that each stream sends in one section of the run, ordered by due time.
pub(super) type Section = Vec<Vec<Scheduled>>;

/// One transfer of the plan, before it is signed.
struct Slot {
    account: usize,
    /// Its position in the run.
    number: u64,
    nonce: u64,
    tag: Option<TagLink>,
    due: Duration,
}

/// The settings of a [`Plan`].
pub(super) struct PlanOptions {
    pub(super) target: Target,
    pub(super) memo_bytes: u16,
    pub(super) parties: Parties,
    pub(super) end: End,
    /// Transactions per second. It may change between sections.
    pub(super) rate: Arc<AtomicU32>,
    pub(super) streams: NonZeroUsize,
}

impl Plan {
    /// Creates a plan with the keys and nonces of the parties.
    pub(super) fn new(options: PlanOptions, keys: Vec<SigningKey>, nonces: Vec<u64>) -> Self {
        let PlanOptions { target, memo_bytes, parties, end, rate, streams } = options;
        Self {
            asset: None,
            heads: None,
            target,
            memo: MEMO.bytes().chain(std::iter::repeat(b' ')).take(memo_bytes.into()).collect(),
            parties,
            keys: Arc::new(keys),
            nonces,
            streams,
            rate,
            end,
            signed: 0,
            begun: Duration::ZERO,
        }
    }

    /// Returns the number of transactions still to sign, at the current rate.
    fn left(&self) -> u64 {
        match self.end {
            End::Count(count) => count.saturating_sub(self.signed),
            End::Seconds(seconds) => seconds.saturating_sub(self.begun.as_secs()).saturating_mul(self.rate()),
        }
    }

    fn rate(&self) -> u64 {
        self.rate.load(Ordering::Relaxed).max(1).into()
    }

    /// Returns the total number of transactions, assuming that the current rate holds.
    pub(super) fn count(&self) -> u64 {
        self.signed.saturating_add(self.left())
    }

    /// Returns true if no section is left to sign.
    pub(super) fn is_signed(&self) -> bool {
        self.left() == 0
    }

    /// Advances by `seconds` without signing.
    pub(super) fn skip(&mut self, seconds: u64) {
        self.advance(seconds);
    }

    /// Spaces the next transactions evenly. Each account uses one stream, so that its nonces arrive in order.
    fn advance(&mut self, seconds: u64) -> Option<Vec<Vec<Slot>>> {
        let rate = self.rate();
        let first = self.signed;
        let begun = self.begun;
        let count = self.left().min(seconds * rate);
        if count == 0 {
            return None;
        }
        self.signed += count;
        self.begun += Duration::from_secs(count.div_ceil(rate));

        let mut slots: Vec<Vec<Slot>> = (0..self.streams.get()).map(|_| Vec::new()).collect();
        for index in 0..count {
            let account = self.parties.position(first + index, 0);
            let due = begun + Duration::from_secs_f64(index as f64 / rate as f64);
            if let Some(nonce) = self.nonces.get_mut(account)
                && let Some(slots) = slots.get_mut(account % self.streams)
            {
                let tag = self.heads.as_mut().map(|heads| next_tag(&self.keys[account], *nonce, &mut heads[account]));
                slots.push(Slot { account, number: first + index, nonce: *nonce, tag, due });
                *nonce += 1;
            }
        }
        Some(slots)
    }

    /// Signs the next `seconds` of the schedule, given the chain's height. Returns `None` at the end.
    pub(super) fn sign(&mut self, seconds: u64, height: u64) -> Option<Section> {
        let slots = self.advance(seconds)?;
        let expiry_height = height.saturating_add(EXPIRY_BLOCKS);
        let sign = |slot: &Slot| self.sign_slot(slot, expiry_height);
        Some(slots.iter().map(|slots| parallel::filter_map(slots, sign)).collect())
    }

    fn sign_slot(&self, slot: &Slot, expiry_height: u64) -> Option<Scheduled> {
        let key = self.keys.get(slot.account)?;
        let recipient = |party| owner_key::address(&self.keys[self.parties.position(slot.number, party)]);
        let memo = &self.memo;

        let action = if let Some(AssetLoad { asset, payments }) = self.asset {
            let sender = owner_key::address(key);
            let pay = |party| Instruction::Pay { asset, recipient: recipient(party), amount: AMOUNT }.by(sender);
            AnyAction::Atomic { actions: (1..=payments).map(pay).collect(), memo }
        } else {
            AnyAction::Transfer { recipient: recipient(1), amount: AMOUNT, memo }
        };
        let mut unsigned = self.target.prepare(key, &action, slot.nonce, expiry_height).ok()?;
        if let Some(link) = slot.tag {
            unsigned = unsigned.with_tag(link).ok()?;
        }
        Some(Scheduled { due: slot.due, bytes: unsigned.sign(key).ok()? })
    }
}

/// Returns the tag of an account's transaction, whose ID is its nonce, and advances the account's head.
fn next_tag(key: &SigningKey, nonce: u64, head: &mut TagHead) -> TagLink {
    let account = owner_key::address(key);
    let link = TagLink { account, previous: *head, tag: Tag::of(account, &nonce.to_string()) };
    *head = link.head();
    link
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::super::{Pattern, accounts};
    use bizra_transaction::AnyTransaction;

    use super::*;

    #[test]
    fn transfers_name_the_genesis_and_each_account_keeps_its_stream_and_nonces() {
        let keys = accounts::derive("test", &[0, 1, 2]);
        let rate = Arc::new(AtomicU32::new(60));
        let options = PlanOptions {
            target: Target::at(5),
            memo_bytes: DEFAULT_MEMO_BYTES,
            parties: Parties::all(Pattern::Ring, 3),
            end: End::Count(607),
            rate: Arc::clone(&rate),
            streams: NonZeroUsize::new(2).unwrap(),
        };
        let mut plan = Plan::new(options, keys, vec![5, 0, 7]);
        // The first ten seconds are one section, and the rest is another.
        assert_eq!(plan.sign(10, 0).unwrap().iter().map(Vec::len).sum::<usize>(), 600);
        rate.store(10, Ordering::Relaxed);
        let section = plan.sign(10, 0).unwrap();
        assert!(plan.sign(10, 0).is_none());
        let read = |stream: &[Scheduled]| -> Vec<_> {
            let nonce = |scheduled: &Scheduled| {
                assert_eq!(scheduled.bytes.len() as u32, Target::at(5).transaction_bytes(1) + 9);
                let transaction = AnyTransaction::decode_any(&scheduled.bytes).unwrap();
                assert_eq!(transaction.envelope.unwrap().genesis_hash.0, [7; 32]);
                transaction.terms.nonce
            };
            stream.iter().map(|scheduled| (scheduled.due.as_millis(), nonce(scheduled))).collect()
        };
        assert_eq!(read(&section[0]), [(10_000, 205), (10_200, 207), (10_300, 206), (10_500, 208), (10_600, 207)]);
        assert_eq!(read(&section[1]), [(10_100, 200), (10_400, 201)]);
    }

    #[test]
    fn a_timed_plan_ends_on_time_when_the_rate_changes() {
        let keys = accounts::derive("test", &[0]);
        let rate = Arc::new(AtomicU32::new(2));
        let options = PlanOptions {
            target: Target::at(5),
            memo_bytes: DEFAULT_MEMO_BYTES,
            parties: Parties::all(Pattern::Ring, 1),
            end: End::Seconds(25),
            rate: Arc::clone(&rate),
            streams: NonZeroUsize::MIN,
        };
        let mut plan = Plan::new(options, keys, vec![0]);
        assert_eq!(plan.count(), 50);
        assert_eq!(plan.sign(12, 0).unwrap()[0].len(), 24);
        rate.store(1, Ordering::Relaxed);
        let lengths: Vec<usize> = std::iter::from_fn(|| plan.sign(10, 0)).map(|section| section[0].len()).collect();
        assert_eq!((lengths, plan.count()), (vec![10, 3], 37));
    }
}
