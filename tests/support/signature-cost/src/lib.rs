//! Measures the cost of a signature check alone, which is the lower bound of a transaction's cost to a validator.

use bizra_ledger::PayloadBuilder;
use bizra_node::mempool::PayloadVerifier;
use bizra_simplex::Protocol;
use bizra_transaction::{Address, ChainId, TraceId, Transfer};
use bytes::Bytes;
use ed25519_zebra::batch::Verifier;
use ed25519_zebra::{Signature, SigningKey, VerificationKeyBytes};
use getrandom::SysRng;
use getrandom::rand_core::UnwrapErr;
use rustix::time::{ClockId, clock_gettime};

/// The number of signatures in a payload and in an `ed25519-zebra` batch. It is independent of the node's constant, so
/// that changes to the node do not change the unit of measurement.
const BATCH: usize = 1_024;

/// Together, the payloads have as many senders as a benchmark run.
const PAYLOADS: usize = 10;

/// Memo that makes a transfer 256 bytes long.
const MEMO: [u8; 60] = [b'.'; 60];

/// CPU time per signature, in microseconds.
#[derive(Clone, Copy, Debug)]
pub struct CheckCost {
    /// The cost when a validator checks another node's payloads, including decoding, with senders that it has seen
    /// before.
    pub node: f64,
    /// The cost of a plain `ed25519-zebra` batch check of the same signatures.
    pub zebra: f64,
}

/// Measures on all cores at once, to match the load that validators create.
pub fn measure() -> Result<CheckCost, String> {
    let chain = ChainId::new("bench").ok_or("the chain ID is invalid")?;
    let keys: Vec<SigningKey> = (0..PAYLOADS * BATCH).map(key).collect();
    let transactions: Option<Vec<Bytes>> = keys.iter().map(|key| transfer(chain, key)).collect();
    let transactions = transactions.ok_or("a transfer cannot be signed")?;
    let payloads: Option<Vec<_>> = transactions.chunks(BATCH).map(payload).collect();
    let payloads = payloads.ok_or("a payload is empty")?;
    let signed: Vec<_> = keys.iter().map(|key| (VerificationKeyBytes::from(key), key.sign(&[0; 213]))).collect();

    let verifier = PayloadVerifier::new(chain);
    let check_payloads = || verifier.verify(&payloads).iter().all(Result::is_ok);
    // The first pass warms the verifier's key cache.
    on_all_cores(check_payloads)?;
    let (node, zebra) = (on_all_cores(check_payloads)?, on_all_cores(|| signed.chunks(BATCH).all(check))?);
    Ok(CheckCost { node: node / signed.len() as f64, zebra: zebra / signed.len() as f64 })
}

/// Runs `check` once on each core, and returns its mean CPU time in microseconds, including the threads that it starts.
fn on_all_cores(check: impl Fn() -> bool + Sync) -> Result<f64, String> {
    let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    let (is_valid, time) = timed(ClockId::ProcessCPUTime, || {
        std::thread::scope(|scope| {
            let threads: Vec<_> = (0..cores).map(|_| scope.spawn(&check)).collect();
            threads.into_iter().all(|thread| thread.join().unwrap_or(false))
        })
    });
    is_valid.then_some(time / cores as f64).ok_or_else(|| "a valid signature was rejected".to_owned())
}

/// The number of signatures in one [`Pace`] measurement, which takes one or two milliseconds.
const PACE_SIGNATURES: usize = 64;

/// Measures the current speed of the machine. Other workloads on the same CPUs slow down every computation.
pub struct Pace(Vec<(VerificationKeyBytes, Signature)>);

impl Default for Pace {
    fn default() -> Self {
        Self((0..PACE_SIGNATURES).map(key).map(|key| (VerificationKeyBytes::from(&key), key.sign(&[0; 213]))).collect())
    }
}

impl Pace {
    /// Returns the current CPU time of one signature check, in microseconds.
    pub fn measure(&self) -> f64 {
        timed(ClockId::ThreadCPUTime, || check(&self.0)).1 / self.0.len() as f64
    }
}

/// Verifies a batch with `ed25519-zebra`.
fn check(signed: &[(VerificationKeyBytes, Signature)]) -> bool {
    let mut verifier = Verifier::new();
    for (key, signature) in signed {
        verifier.queue((*key, *signature, &[0; 213]));
    }
    verifier.verify(UnwrapErr(SysRng)).is_ok()
}

/// Runs `work` and returns its result and its CPU time in microseconds.
fn timed<T>(clock: ClockId, work: impl FnOnce() -> T) -> (T, f64) {
    let cpu = || {
        let time = clock_gettime(clock);
        time.tv_sec as f64 * 1e6 + time.tv_nsec as f64 / 1e3
    };
    let start = cpu();
    let result = work();
    (result, cpu() - start)
}

fn key(index: usize) -> SigningKey {
    let mut seed = [b'b'; 32];
    seed[..8].copy_from_slice(&(index as u64).to_le_bytes());
    SigningKey::from(seed)
}

fn transfer(chain: ChainId, key: &SigningKey) -> Option<Bytes> {
    let recipient = Address([1; 32]);
    Transfer { chain, nonce: 0, fee: 1, expiry_height: 1, recipient, amount: 1, memo: &MEMO }.sign(key).ok()
}

fn payload(transactions: &[Bytes]) -> Option<(Bytes, Protocol)> {
    let mut builder = PayloadBuilder::default();
    for transaction in transactions {
        builder.push(TraceId::default(), transaction);
    }
    Some((builder.finish()?, Protocol::LATEST))
}
