//! Finds the last block of a backup without executing anything.

use bizra_simplex::Block;

use super::bucket::Bucket;
use super::documents::{Documents, require_all_restarts};
use super::layout::{BlockObject, Layout};
use super::{BackupError, blocks, links};
use crate::snapshot::{Chain, EpochWalk};

/// The newest finalized block in a backup. The blocks below it may have gaps, which only a restore detects.
#[derive(Clone, Debug)]
pub struct Head {
    /// The block.
    pub block: Block,
    /// When its object was written, in seconds since the Unix epoch. `None` for the block of a restart document.
    pub written_seconds: Option<i64>,
}

/// Returns `None` if the backup has no block.
pub async fn head(bucket: &Bucket, documents: &Documents) -> Result<Option<Head>, BackupError> {
    let Documents { genesis, restarts, .. } = documents;
    require_all_restarts(bucket, genesis, restarts).await?;
    let (layout, restarts) = (Layout(genesis.hash), restarts.consensus());
    let mut walk = EpochWalk::new(&Chain::new(genesis, restarts.clone()))?;
    links::walk((bucket, layout), &mut walk, |_, _| Ok(())).await?;
    for trusted in walk.latest() {
        let epoch = trusted.epoch();
        if let Some(restart) = restarts.ending(epoch) {
            return Ok(Some(Head { block: restart.block.clone(), written_seconds: None }));
        }
        let (_, listed) = bucket.list(&layout.epoch(restarts.domain(genesis.hash, epoch), epoch)).await?;
        let Some(object) = BlockObject::among(listed).into_iter().max_by_key(|object| object.last) else { continue };
        let Some(run) = blocks::read(bucket, &object).await?.pop() else { continue };
        let invalid = |why| bucket.invalid(&object.listed.path, format_args!("is not part of this chain: {why}"));
        run.verify(trusted).map_err(invalid)?;
        let written_seconds = Some(object.listed.written_seconds);
        return Ok(run.last().map(|block| Head { block: block.clone(), written_seconds }));
    }
    Ok(None)
}
