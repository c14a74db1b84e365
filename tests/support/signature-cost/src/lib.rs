//! What a signature check costs by itself: the floor under what a transaction can cost a validator.

use bizra_ledger::PayloadBuilder;
use bizra_node::mempool::PayloadVerifier;
use bizra_transaction::{Address, ChainId, TraceId, Transfer};
use bytes::Bytes;
use ed25519_zebra::batch::Verifier;
use ed25519_zebra::{Signature, SigningKey, VerificationKeyBytes};
use getrandom::SysRng;
use getrandom::rand_core::UnwrapErr;
use rustix::time::{ClockId, clock_gettime};

/// Signatures of a payload, and of a batch of `ed25519-zebra`. Not the node's constant: no change of ours may move the unit.
const BATCH: usize = 1_024;

/// Together as many senders as a run has.
const PAYLOADS: usize = 10;

/// Memo that makes a transfer 256 bytes long.
const MEMO: [u8; 60] = [b'.'; 60];

/// Microseconds of CPU a signature.
#[derive(Clone, Copy, Debug)]
pub struct CheckCost {
    /// As a validator checks the payloads of others: decoding included, senders seen before.
    pub node: f64,
    /// `ed25519-zebra`'s own batch check of the same signatures.
    pub zebra: f64,
}

/// Measures on all cores at once, as busy as the validators keep them.
pub fn measure() -> Result<CheckCost, String> {
    let chain = ChainId::new("bench").ok_or("the chain id is not one")?;
    let keys: Vec<SigningKey> = (0..PAYLOADS * BATCH).map(key).collect();
    let transactions: Option<Vec<Bytes>> = keys.iter().map(|key| transfer(chain, key)).collect();
    let transactions = transactions.ok_or("a transfer cannot be signed")?;
    let payloads: Option<Vec<Bytes>> = transactions.chunks(BATCH).map(payload).collect();
    let payloads = payloads.ok_or("a payload is empty")?;
    let signed: Vec<_> = keys.iter().map(|key| (VerificationKeyBytes::from(key), key.sign(&[0; 213]))).collect();

    let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    let costs: Vec<Option<CheckCost>> = std::thread::scope(|scope| {
        let threads: Vec<_> = (0..cores).map(|_| scope.spawn(|| measure_here(chain, &payloads, &signed))).collect();
        threads.into_iter().map(|thread| thread.join().ok().flatten()).collect()
    });
    let costs: Option<Vec<CheckCost>> = costs.into_iter().collect();
    let costs = costs.ok_or("a valid signature was refused")?;
    let mean = |cost: fn(&CheckCost) -> f64| costs.iter().map(cost).sum::<f64>() / costs.len() as f64;
    Ok(CheckCost { node: mean(|cost| cost.node), zebra: mean(|cost| cost.zebra) })
}

fn measure_here(chain: ChainId, payloads: &[Bytes], signed: &[(VerificationKeyBytes, Signature)]) -> Option<CheckCost> {
    let mut verifier = PayloadVerifier::new(chain);
    let mut check = || verifier.verify(payloads).iter().all(Result::is_ok);
    // The first time its keys are new.
    let (warm, (valid, node)) = (check(), timed(&mut check));
    let (zebra_valid, zebra) = timed(|| signed.chunks(BATCH).all(self::check));
    let count = signed.len() as f64;
    (warm && valid && zebra_valid).then_some(CheckCost { node: node / count, zebra: zebra / count })
}

/// Signatures that [`Pace`] checks each time: a millisecond or two.
const PACE_SIGNATURES: usize = 64;

/// How fast the machine is at a moment. Others on the same processors make every calculation dearer.
pub struct Pace(Vec<(VerificationKeyBytes, Signature)>);

impl Default for Pace {
    fn default() -> Self {
        Self((0..PACE_SIGNATURES).map(key).map(|key| (VerificationKeyBytes::from(&key), key.sign(&[0; 213]))).collect())
    }
}

impl Pace {
    /// Microseconds of CPU that a signature check takes now.
    pub fn measure(&self) -> f64 {
        timed(|| check(&self.0)).1 / self.0.len() as f64
    }
}

/// A batch check of `ed25519-zebra`.
fn check(signed: &[(VerificationKeyBytes, Signature)]) -> bool {
    let mut verifier = Verifier::new();
    for (key, signature) in signed {
        verifier.queue((*key, *signature, &[0; 213]));
    }
    verifier.verify(UnwrapErr(SysRng)).is_ok()
}

/// Microseconds of this thread's CPU.
fn timed<T>(work: impl FnOnce() -> T) -> (T, f64) {
    let cpu = || {
        let time = clock_gettime(ClockId::ThreadCPUTime);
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

fn payload(transactions: &[Bytes]) -> Option<Bytes> {
    let mut builder = PayloadBuilder::default();
    for transaction in transactions {
        builder.push(TraceId::default(), transaction);
    }
    builder.finish()
}
