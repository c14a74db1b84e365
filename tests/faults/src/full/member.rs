//! The last validator turns hostile: it stops voting, and sends the others valid batches of the largest transactions.
//! Their volumes must stay within the bounds of D8 and D10, and they must be able to expel it.

use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use bizra_driver::{DROPPED_BYTES_PER_DAY, UNORDERED_BYTES_PER_ORIGIN_MAX};
use bizra_hostile::Hostile;
use bizra_hostile::raw::DATA_LANE;
use bizra_ledger::{ALLOWANCE_MAX, PayloadBuilder};
use bizra_node::storage::Space;
use bizra_proto::ceremony::GenesisAccount;
use bizra_proto::v1::Frame;
use bizra_simplex::block::CHECKPOINT_INTERVAL;
use bizra_simplex::types::{Digest, Epoch, ValidatorIndex};
use bizra_test_support::devnet::{CHAIN_ID, Service};
use bizra_test_support::http;
use bizra_transaction::{
    ACTIONS_MAX, Address, AnyAction, AssetId, ChainId, Envelope, Instruction, MEMO_MAX_BYTES, Terms, TraceId,
    UnsignedTransaction,
};
use bytes::Bytes;
use ed25519_zebra::{SigningKey, VerificationKeyBytes};
use tokio::runtime::Runtime;
use tokio::sync::watch;
use tokio_stream::wrappers::WatchStream;

use super::network::SmallNetwork;
use super::{FullArgs, Verdicts};
use crate::network::{self, STOP_TIMEOUT};
use crate::{VALIDATORS, start_runtime};

const HOSTILE: usize = VALIDATORS - 1;

/// The interval between two full batches, which gives 5 MB per second.
const BATCH_INTERVAL: Duration = Duration::from_millis(100);

/// The part of their rate that honest clients must keep.
const RATE_KEPT_MIN: f64 = 0.8;

/// How long a funded flood continues once the volumes are low. It would use up their reserve many times over.
const RESERVE_FLOOD: Duration = Duration::from_mins(1);

/// What an included transfer of the load generator may take on a volume, with its receipt and history.
const TRANSFER_BYTES_MAX: u64 = 1_500;

/// What a block may take on a volume, apart from its batches.
const BLOCK_BYTES_MAX: u64 = 4_000;

/// Whether the flood's sender has coin.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Funds {
    None,
    Ample,
}

impl Funds {
    fn key(self) -> SigningKey {
        SigningKey::from([self as u8 + 1; 32])
    }

    fn address(self) -> Address {
        Address(VerificationKeyBytes::from(&self.key()).into())
    }
}

/// The account that the genesis must fund for [`flood_with_coin`].
pub(super) fn genesis_account() -> GenesisAccount {
    GenesisAccount { address: Funds::Ample.address().to_string(), balance: (1_u64 << 40).to_string() }
}

/// Returns a transaction of about 1,400 bytes.
fn large_transaction(funds: Funds, nonce: u64, genesis_hash: Digest) -> Result<Bytes> {
    let sender = funds.address();
    let pay = Instruction::Pay { asset: AssetId::COIN, recipient: sender, amount: 0 }.by(sender);
    // Stored bodies may be compressed.
    let memo: Vec<u8> = (0..MEMO_MAX_BYTES as u64 / 32).flat_map(|part| noise(nonce, part)).collect();
    let action = AnyAction::Atomic { actions: vec![pay; ACTIONS_MAX], memo: &memo };

    let terms = Terms { chain: ChainId::new(CHAIN_ID).context("a chain ID")?, nonce, fee: 1, expiry_height: u64::MAX };
    let unsigned = UnsignedTransaction::format_2(sender, &terms, &Envelope::new(genesis_hash, [sender]), &action)?;
    Ok(unsigned.sign(&funds.key())?)
}

fn noise(nonce: u64, part: u64) -> [u8; 32] {
    use sha2::Digest as _;
    sha2::Sha256::digest([nonce, part].map(u64::to_be_bytes).as_flattened()).into()
}

/// Returns a full payload, and advances the nonce past its transactions.
fn full_payload(funds: Funds, nonce: &mut u64, genesis_hash: Digest) -> Result<Bytes> {
    let mut builder = PayloadBuilder::default();
    loop {
        let transaction = large_transaction(funds, *nonce, genesis_hash)?;
        if !builder.fits(transaction.len()) {
            return builder.finish().context("an empty payload");
        }
        builder.push(TraceId::default(), &transaction);
        *nonce += 1;
    }
}

/// Replaces the last validator, and floods the others until the returned runtime is dropped.
fn start_flood(network: &mut SmallNetwork<'_>, funds: Funds) -> Result<Runtime> {
    network.devnet.stop_within(HOSTILE, STOP_TIMEOUT);
    network.nodes = 0..HOSTILE;

    let genesis_hash = network::genesis(&network.devnet)?.hash;
    let hostile = Arc::new(Hostile::load(&network::configuration(&network.devnet, HOSTILE)?, genesis_hash)?);
    let (batches, latest) = watch::channel(Frame::default());
    let runtime = start_runtime()?;
    let connections = {
        let _inside = runtime.enter();
        hostile.stream(DATA_LANE, move || WatchStream::from_changes(latest.clone()))
    };
    runtime.spawn(connections.join_all());

    let port = network.devnet.port(0, Service::Rest);
    std::thread::spawn(move || -> Result<()> {
        let mut nonce = 0;
        let mut payload = full_payload(funds, &mut nonce, genesis_hash)?;
        for sequence in 1 << 62.. {
            let due = Instant::now() + BATCH_INTERVAL;
            if let Some(epoch) = current_epoch(port) {
                batches.send(hostile.batch(epoch, ValidatorIndex(HOSTILE as u16), sequence, payload.clone()))?;
                if funds == Funds::Ample {
                    payload = full_payload(funds, &mut nonce, genesis_hash)?;
                }
            }
            std::thread::sleep(due.saturating_duration_since(Instant::now()));
        }
        Ok(())
    });
    Ok(runtime)
}

fn current_epoch(port: u16) -> Option<Epoch> {
    let (_, body) = http::get(port, "/v1/validator-sets/latest")?;
    serde_json::from_str::<serde_json::Value>(&body).ok()?["epoch"].as_u64().map(Epoch)
}

fn used_bytes(network: &SmallNetwork<'_>) -> Result<u64> {
    let mut most = 0;
    for volume in &network.volumes[..HOSTILE] {
        let Space { total_bytes, free_bytes } = Space::of(volume.path())?;
        most = most.max(total_bytes - free_bytes);
    }
    Ok(most)
}

/// Floods the others with transactions whose sender has no coin, while honest clients pay.
pub(super) fn flood_without_coin(
    arguments: &FullArgs,
    network: &mut SmallNetwork<'_>,
    verdicts: &mut Verdicts,
) -> Result<()> {
    network.start()?;
    let quiet = network.load()?;
    let used_before = used_bytes(network)?;
    let height_before = network.seen().height;

    let _flood = start_flood(network, Funds::None)?;
    let end = Instant::now() + Duration::from_mins(arguments.minutes);
    let mut applied = 0;
    let mut seconds = 0.0;
    let mut used_most = 0;
    while Instant::now() < end {
        let round = network.load()?;
        applied += round.applied;
        seconds += round.elapsed_seconds;
        used_most = used_most.max(used_bytes(network)?);
    }

    let kept = applied as f64 / seconds / quiet.finalised_per_second;
    verdicts.check(kept >= RATE_KEPT_MIN, format!("honest clients kept {:.0} % of their rate", kept * 100.0));

    // Included transactions and checkpoints restore the allowance, and one quota may be ordered before it is known to be
    // used up. Another may be dropped before the limit on that applies.
    let blocks = network.seen().height - height_before;
    let allowance = ALLOWANCE_MAX.unsigned_abs() + quiet.applied + applied + blocks / CHECKPOINT_INTERVAL;
    let junk_bytes = large_transaction(Funds::None, 0, Digest::default())?.len() as u64;
    let quota_bytes = UNORDERED_BYTES_PER_ORIGIN_MAX as u64;

    let skipped = network.devnet.count(0, "bizra_ledger_duplicates_total").context("the skipped transactions")?;
    let skipped_max = allowance + quota_bytes / junk_bytes;
    let is_flooded = skipped >= ALLOWANCE_MAX.unsigned_abs();
    verdicts.check(
        is_flooded && skipped <= skipped_max,
        format!("{skipped} transactions were skipped (at most {skipped_max})"),
    );

    let unpaid_bytes = skipped_max * junk_bytes + DROPPED_BYTES_PER_DAY + quota_bytes;
    let growth_max = unpaid_bytes + applied * TRANSFER_BYTES_MAX + blocks * BLOCK_BYTES_MAX;
    let growth = used_most.saturating_sub(used_before);
    verdicts
        .check(growth <= growth_max, format!("a volume grew by {} MiB (at most {})", growth >> 20, growth_max >> 20));

    expel(arguments, network, verdicts)?;
    let round = network.load()?;
    verdicts.check(
        round.applied == round.offered,
        format!("{} of {} transfers applied afterward", round.applied, round.offered),
    );
    Ok(())
}

/// Floods the others with transactions that pay their fees, also after their volumes are low.
pub(super) fn flood_with_coin(
    arguments: &FullArgs,
    network: &mut SmallNetwork<'_>,
    verdicts: &mut Verdicts,
) -> Result<()> {
    network.start()?;
    let _flood = start_flood(network, Funds::Ample)?;
    while network.load()?.applied > 0 {}

    let used_before = used_bytes(network)?;
    let end = Instant::now() + RESERVE_FLOOD;
    while Instant::now() < end {
        network.load()?;
    }
    let growth = used_bytes(network)?.saturating_sub(used_before);
    println!("the flood has taken {} MiB of the reserve", growth >> 20);

    expel(arguments, network, verdicts)?;
    network.wait_blocks(10)
}

/// Lets the three honest owners vote, and waits until the hostile member has left.
fn expel(arguments: &FullArgs, network: &SmallNetwork<'_>, verdicts: &mut Verdicts) -> Result<()> {
    let devnet = &network.devnet;
    let run = |words: &[&str]| -> Result<serde_json::Value> {
        let output =
            Command::new(&arguments.node).args(words).args(["-o", "json"]).env("BIZRA_NODE", devnet.url(0)).output()?;
        ensure!(output.status.success(), "{words:?}: {}", String::from_utf8_lossy(&output.stderr));
        Ok(serde_json::from_slice(&output.stdout)?)
    };
    let set = run(&["validator", "set"])?;
    let hostile = set["members"][HOSTILE]["owner"].as_str().context("the hostile member's owner")?;

    for voter in 0..HOSTILE {
        let key = devnet.node_folder(voter).join("owner.key");
        let key = key.to_str().context("a path")?;
        run(&["validator", "approve", hostile, "--power", "0", "--key", key, "--wait", "60", "--yes"])?;
    }

    let voted = network.seen().height;
    let members = || run(&["validator", "set"]).ok()?["members"].as_array().map(Vec::len);
    network.wait("the expulsion", || members() == Some(HOSTILE))?;
    let blocks = network.seen().height - voted;
    verdicts
        .check(blocks <= 4 * CHECKPOINT_INTERVAL, format!("the member was expelled {blocks} blocks after the vote"));
    Ok(())
}
