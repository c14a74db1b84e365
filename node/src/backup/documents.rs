//! The small files of a backup: the genesis, the restart documents and the encrypted seed of the owners.

use bizra_proto::ceremony::decode_hex;
use bizra_simplex::types::Digest;
use bytes::Bytes;

use super::BackupError;
use super::bucket::Bucket;
use super::layout::{Layout, number_in};
use super::source::BackupSource;
use crate::configuration::LoadedGenesis;
use crate::recovery::{CheckedRestart, PinnedRestarts, RestartDocument};

/// The genesis hashes of the chains below the bucket's prefix.
async fn chains(bucket: &Bucket) -> Result<Vec<Digest>, BackupError> {
    Ok(bucket.list("").await?.0.iter().filter_map(|name| decode_hex(name).map(Digest)).collect())
}

async fn read_genesis(bucket: &Bucket, hash: Digest) -> Result<(LoadedGenesis, Bytes), BackupError> {
    let path = Layout(hash).genesis();
    let file = bucket.get(&path).await?;
    let genesis = LoadedGenesis::parse(&file).ok().filter(|genesis| genesis.hash == hash);
    Ok((genesis.ok_or_else(|| bucket.invalid(&path, "is truncated or altered: it has another hash"))?, file))
}

/// Fails unless the prefix has a directory for this chain.
pub(super) async fn require_chain(bucket: &Bucket, hash: Digest) -> Result<(), BackupError> {
    let chains = chains(bucket).await?;
    if chains.contains(&hash) {
        return Ok(());
    }
    let found: Vec<String> = chains.iter().map(Digest::to_string).collect();
    let found = if found.is_empty() { "no chain".to_owned() } else { format!("only {}", found.join(", ")) };
    Err(BackupError::OtherChain(format!(
        "{} holds no backup of the chain with genesis {hash}; it holds {found}; check the URL and the genesis hash",
        bucket.url("")
    )))
}

/// Writes an object unless the bucket has exactly this content.
async fn ensure(bucket: &Bucket, path: &str, content: Bytes) -> Result<(), BackupError> {
    match bucket.get(path).await {
        Ok(stored) if stored == content => Ok(()),
        Ok(_) | Err(BackupError::Object { .. }) => bucket.put(path, content).await,
        Err(error) => Err(error),
    }
}

/// Uploads the genesis and the restart documents. Refuses to begin a backup beside another chain with the same ID,
/// because one of the two was probably created by accident.
pub(super) async fn upload(bucket: &Bucket, source: &BackupSource) -> Result<(), BackupError> {
    let (own, layout, chains) = (&source.genesis, source.layout(), chains(bucket).await?);
    for hash in chains.iter().filter(|_| !chains.contains(&own.hash)) {
        match read_genesis(bucket, *hash).await {
            Ok((other, _)) if other.genesis.chain_id == own.genesis.chain_id => {
                return Err(BackupError::OtherChain(format!(
                    "{} holds the backup of another chain {} with genesis {hash}; restore that chain, or use another prefix",
                    bucket.url(""),
                    own.genesis.chain_id
                )));
            }
            Ok(_) | Err(BackupError::Object { .. }) => {}
            Err(error) => return Err(error),
        }
    }
    ensure(bucket, &layout.genesis(), source.genesis_file.clone()).await?;
    let (_, stored) = bucket.list(&layout.restarts()).await?;
    for restart in (1..=source.restarts.count()).filter_map(|number| source.restarts.get(number)) {
        // Copies of a document may differ in their signatures, and any complete one will do.
        let path = layout.restart(restart.document.number, restart.hash);
        if !stored.iter().any(|object| object.path == path) {
            bucket.put(&path, restart.document.to_file().into()).await?;
        }
    }
    Ok(())
}

pub(super) async fn upload_owner_seed(bucket: &Bucket, layout: Layout, encrypted: Bytes) -> Result<(), BackupError> {
    ensure(bucket, &layout.owner_seed(&encrypted), encrypted).await
}

/// The documents in the bucket that would continue `known`. Anyone who can write to the bucket may have made them.
pub(super) async fn next_restarts(
    bucket: &Bucket,
    genesis: &LoadedGenesis,
    known: &PinnedRestarts,
) -> Result<Vec<CheckedRestart>, BackupError> {
    let mut found = Vec::new();
    for object in bucket.list(&Layout(genesis.hash).restarts()).await?.1 {
        if number_in(&object.path, 0) == Some(known.count() + 1) {
            let document = RestartDocument::parse(&bucket.get(&object.path).await?);
            let checked = document.and_then(|document| document.check(genesis));
            let checked = checked.map_err(|error| bucket.invalid(&object.path, format_args!("is invalid: {error}")))?;
            found.extend(checked.follows(known.last(), genesis.hash).is_ok().then_some(checked));
        }
    }
    Ok(found)
}

/// The documents that define a chain, read from its backup.
pub struct Documents {
    /// The genesis.
    pub genesis: LoadedGenesis,
    /// Its exact bytes.
    pub genesis_file: Bytes,
    /// The trusted restarts.
    pub restarts: PinnedRestarts,
}

impl Documents {
    /// Reads the genesis with this hash, and the restart documents with the trusted hashes.
    pub async fn read(bucket: &Bucket, genesis_hash: Digest, trusted: &[Digest]) -> Result<Self, BackupError> {
        require_chain(bucket, genesis_hash).await?;
        let (genesis, genesis_file) = read_genesis(bucket, genesis_hash).await?;
        let (mut restarts, mut unused) = (PinnedRestarts::new(genesis_hash), trusted.to_vec());
        while let Some(first) = unused.first() {
            let found = next_restarts(bucket, &genesis, &restarts).await?;
            let Some(next) = found.into_iter().find(|restart| unused.contains(&restart.hash)) else {
                let what = format!("the backup has no restart {first} that follows the other restarts that were given");
                return Err(BackupError::Incomplete(what));
            };
            unused.retain(|hash| *hash != next.hash);
            restarts.push(next).map_err(|error| BackupError::OtherChain(error.to_string()))?;
        }
        Ok(Self { genesis, genesis_file, restarts })
    }

    /// The encrypted copies of the owners' seed, newest first. There is one for every change of the recipients.
    pub async fn owner_seeds(&self, bucket: &Bucket) -> Result<Vec<Bytes>, BackupError> {
        let (_, mut objects) = bucket.list(&Layout(self.genesis.hash).owners()).await?;
        objects.sort_by_key(|object| std::cmp::Reverse(object.written_seconds));
        let mut seeds = Vec::new();
        for object in objects {
            seeds.push(bucket.get(&object.path).await?);
        }
        Ok(seeds)
    }
}

/// Fails if the chain seems to continue under a restart that the reader does not have. Stopping before it would lose
/// the later blocks unnoticed.
pub(super) async fn require_all_restarts(
    bucket: &Bucket,
    genesis: &LoadedGenesis,
    known: &PinnedRestarts,
) -> Result<(), BackupError> {
    let Some(next) = next_restarts(bucket, genesis, known).await?.pop() else { return Ok(()) };
    Err(BackupError::Incomplete(format!(
        "the backup continues after height {} under restart {} with hash {}. Anyone who can write to the bucket could \
         have made that document. If the owners confirm the hash, pass it with --restart-hash, or apply the document \
         to the node (`recover apply`, or spec.restarts). Otherwise, name the last height with --until",
        next.document.height, next.document.number, next.hash
    )))
}
