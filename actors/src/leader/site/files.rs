//! Copies the bytes of files from the primary to a quorum of the standby's replicas.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use roost_files::{BlockVersion, WriteError};
use roost_model::file::{BlockRecord, FileContent, UploadId};

use crate::ask::site::{Peer, PeerError};
use crate::leader::Leadership;
use crate::node::sink::SiteBody;
use crate::wire::error::HubError;
use crate::wire::site::{SiteOperation, SiteResponse, file};

/// Uploads that are copied at once, and blocks of each. Together they hide the latency between the sites.
const CONCURRENT_UPLOADS: usize = 4;
const CONCURRENT_BLOCKS: usize = 4;
/// A request has at most 64 KiB, and a record takes up to 23 bytes.
const RECORDS_PER_CALL: usize = 2000;
/// A smaller file is read even if its blocks have been copied, because an unread response closes its connection.
const MIN_SKIPPED_BYTES: u64 = 1 << 20;

/// The blocks that some log entries stage, by upload.
pub(super) type StagedBlocks = BTreeMap<UploadId, Vec<BlockRecord>>;

/// Copies a committed content.
pub(super) async fn copy_content(
    leadership: &Leadership,
    peer: Peer<'_>,
    content: FileContent,
) -> Result<(), String> {
    let context = &leadership.context;
    let partition = leadership.partition();
    let upload = content.upload;
    let failed = |reason: String| format!("cannot copy the file of upload {upload}: {reason}");
    let store = context.files.store();
    let store = store.map_err(|error| failed(error.to_string()))?;
    let read = SiteOperation::ReadFile { partition, content };
    let export = read_bytes(peer, read).await.map_err(failed)?;
    let imported = if content.size < MIN_SKIPPED_BYTES {
        Box::pin(store.import(partition, content, export)).await
    } else {
        Box::pin(store.import_if_missing(partition, content, export)).await
    };
    match imported {
        // Waiting would stop the whole partition. If the file still exists, health reports it as lost here too.
        Err(error) if is_missing_at_primary(&error) => {
            let hub = context.hub.label();
            tracing::warn!(hub, %partition, %upload, "the primary has lost the content of a file, so the standby lacks it too");
            Ok(())
        }
        imported => imported.map_err(|error| failed(error.to_string())),
    }
}

/// Copies the contents that no node of this site has any more. `tried` has those that need no further attempt.
pub(super) async fn copy_lost_contents(
    leadership: &Leadership,
    peer: Peer<'_>,
    tried: &mut BTreeSet<UploadId>,
) -> Result<(), String> {
    let progress = &leadership.context.files.progress;
    let lost = (progress.borrow().get(&leadership.partition())).map(|it| it.lost.clone());
    let lost = BTreeSet::from_iter(lost.unwrap_or_default());
    tried.retain(|upload| lost.contains(upload));
    for upload in &lost - tried {
        let read = leadership.read(move |reader| reader.local_file(upload));
        let file = read.await;
        if let Some(file) = file.map_err(|refused| HubError::from(refused).to_string())? {
            copy_content(leadership, peer, file.content).await?;
        }
        tried.insert(upload);
    }
    Ok(())
}

/// Copies the recorded blocks, or newer versions of them.
pub(super) async fn copy_staged_blocks(
    leadership: &Leadership,
    peer: Peer<'_>,
    staged: StagedBlocks,
) -> Result<(), String> {
    let mut copies = Vec::new();
    for (upload, records) in staged {
        for part in records.chunks(RECORDS_PER_CALL) {
            let copy = copy_blocks(leadership, peer, upload, Some(part.to_vec()));
            copies.push(Box::pin(copy));
        }
    }
    let copies = stream::iter(copies).buffer_unordered(CONCURRENT_UPLOADS);
    copies.try_collect().await
}

/// Copies the uncommitted blocks that a base lacks. `last_copied` lets a later call continue after a failure.
pub(super) async fn copy_blocks_of_base(
    leadership: &Leadership,
    peer: Peer<'_>,
    last_copied: &mut Option<UploadId>,
) -> Result<(), String> {
    let read = leadership.read(|reader| reader.uploads_needing_blocks());
    let mut uploads = read
        .await
        .map_err(|refused| HubError::from(refused).to_string())?;
    uploads.retain(|upload| Some(*upload) > *last_copied);
    for group in uploads.chunks(CONCURRENT_UPLOADS) {
        let mut copies = Vec::new();
        for upload in group {
            copies.push(Box::pin(copy_blocks(leadership, peer, *upload, None)));
        }
        futures::future::try_join_all(copies).await?;
        *last_copied = group.last().copied();
    }
    Ok(())
}

/// Copies the newest block of each record's id, or of all ids.
async fn copy_blocks(
    leadership: &Leadership,
    peer: Peer<'_>,
    upload: UploadId,
    records: Option<Vec<BlockRecord>>,
) -> Result<(), String> {
    let failed = |reason: String| format!("cannot copy the blocks of upload {upload}: {reason}");
    let list = SiteOperation::ListBlocks {
        partition: leadership.partition(),
        upload,
        records,
    };
    let called = peer.call(list).await;
    let (SiteResponse::Blocks(blocks), _) = called.map_err(|error| failed(error.to_string()))?
    else {
        return Err(PeerError::unexpected().to_string());
    };
    let copy = |block: BlockVersion| Box::pin(copy_block(leadership, peer, upload, block));
    let copies = stream::iter(blocks).map(copy);
    let copied = copies.buffer_unordered(CONCURRENT_BLOCKS).try_collect();
    copied.await.map_err(failed)
}

async fn copy_block(
    leadership: &Leadership,
    peer: Peer<'_>,
    upload: UploadId,
    block: BlockVersion,
) -> Result<(), String> {
    let partition = leadership.partition();
    let store = leadership.context.files.store();
    let store = store.map_err(|error| error.to_string())?;
    let read = SiteOperation::ReadBlock {
        partition,
        upload,
        block: block.clone(),
    };
    let bytes = read_bytes(peer, read).await?;
    match store.import_block(partition, upload, block, bytes).await {
        // The primary has freed the block, so it would refuse a list that names it too.
        Err(error) if is_missing_at_primary(&error) => Ok(()),
        imported => imported.map_err(|error| error.to_string()),
    }
}

async fn read_bytes(peer: Peer<'_>, read: SiteOperation) -> Result<SiteBody, String> {
    match Box::pin(peer.call(read)).await {
        Ok((SiteResponse::File, body)) => Ok(file::decode(body).boxed()),
        Ok(_) => Err(PeerError::unexpected().to_string()),
        Err(error) => Err(error.to_string()),
    }
}

fn is_missing_at_primary(error: &WriteError) -> bool {
    matches!(error, WriteError::Body(error) if error.kind() == io::ErrorKind::NotFound)
}
