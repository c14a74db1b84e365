//! Stores and reads epoch links in pages. An object holds a count and the first links of a page, each preceded
//! by its length (4 bytes). It is superseded by a longer one whenever an epoch ends.

use bizra_driver::codec::{DecodeError, Reader};
use bizra_driver::light::Link;
use bizra_simplex::types::Epoch;

use super::BackupError;
use super::bucket::Bucket;
use super::layout::{FORMAT, Layout, content_hash, read_hashed};
use super::source::BackupSource;
use crate::snapshot::{EpochWalk, Proven};

/// Epochs per page. A reader needs two requests per page, and the writer uploads half a page per epoch on average.
const PAGE_EPOCHS: u64 = 256;

/// Uploads the links of the page with epoch `last`, up to that epoch. Restarts skip epochs, so some may have no link.
pub(super) async fn upload_page(bucket: &Bucket, source: &BackupSource, last: Epoch) -> Result<(), BackupError> {
    let page = last.0 / PAGE_EPOCHS;
    let mut links = Vec::new();
    for epoch in page * PAGE_EPOCHS..=last.0 {
        links.extend(source.blocks.links(Epoch(epoch), 1)?);
    }
    let mut content = [&[FORMAT][..], &(links.len() as u32).to_be_bytes()].concat();
    for link in links {
        content.extend_from_slice(&(link.len() as u32).to_be_bytes());
        content.extend_from_slice(&link);
    }
    let path = format!("{}/{:020}-{}", source.layout().link_page(page), last.0, content_hash(&content));
    bucket.put(&path, content.into()).await
}

/// Uploads the links of the epochs before `current` that the bucket may lack.
pub(super) async fn upload_missing(bucket: &Bucket, source: &BackupSource, current: Epoch) -> Result<(), BackupError> {
    let Some(last) = current.0.checked_sub(1) else { return Ok(()) };
    let (stored, _) = bucket.list(&source.layout().links()).await?;
    let stored: Vec<u64> = stored.iter().filter_map(|name| name.parse().ok()).collect();
    for page in 0..=last / PAGE_EPOCHS {
        // A page is complete before the next one is begun.
        if !stored.contains(&page) || !stored.contains(&(page + 1)) {
            upload_page(bucket, source, Epoch(last.min((page + 1) * PAGE_EPOCHS - 1))).await?;
        }
    }
    Ok(())
}

async fn read(bucket: &Bucket, path: &str) -> Result<Vec<Link>, BackupError> {
    let mut reader = Reader::new(read_hashed(bucket, path).await?);
    let mut decode = || -> Result<Vec<Link>, DecodeError> {
        let count = reader.u32()?;
        let link = |_| {
            let length = reader.u32()?;
            Link::decode(reader.bytes(length as usize)?)
        };
        (0..count).map(link).collect()
    };
    decode().map_err(|error| bucket.invalid(path, format_args!("cannot be decoded: {error}")))
}

/// Advances `walk` as far as the bucket's links lead. Passes each verified link to `take`, with the snapshot that it
/// proves. An unreadable object is an error unless another one supplies its links.
pub(super) async fn walk(
    (bucket, layout): (&Bucket, Layout),
    walk: &mut EpochWalk,
    mut take: impl FnMut(&Link, Option<Proven>) -> Result<(), BackupError>,
) -> Result<(), BackupError> {
    walk.pass_restarts()?;
    loop {
        let page = walk.current().epoch().0 / PAGE_EPOCHS;
        let mut unreadable = None;
        for object in bucket.list(&layout.link_page(page)).await?.1.iter().rev() {
            let last = super::layout::number_in(&object.path, 0);
            if last.is_none_or(|last| last < walk.current().epoch().0) {
                continue;
            }
            let links = match read(bucket, &object.path).await {
                Err(error @ BackupError::Object { .. }) => {
                    unreadable.get_or_insert((last, error));
                    continue;
                }
                links => links?,
            };
            // An object may also hold links of the chain that a restart has ended. Those do not verify.
            for link in &links {
                if link.block.epoch == walk.current().epoch()
                    && let Ok(proven) = walk.advance(link)
                {
                    take(link, proven)?;
                    walk.pass_restarts()?;
                }
            }
        }
        if let Some((_, error)) = unreadable.filter(|(last, _)| *last >= Some(walk.current().epoch().0)) {
            return Err(error);
        }
        if walk.current().epoch().0 / PAGE_EPOCHS == page {
            return Ok(());
        }
    }
}
