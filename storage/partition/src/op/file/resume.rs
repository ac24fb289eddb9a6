//! Lets a slow or interrupted upload continue, by extending its expiry and keeping its staged (uncommitted) blocks.

use std::time::Duration;

use roost_model::file::{BlockRecord, FileRefusal, Upload, UploadId, Uploader};

use super::{FileOpError, FileOutcome, check_uploader};
use crate::context::Context;
use crate::error::PartitionError;
use crate::file_rows::FileRows;
use crate::table::file::StagedBlocks;

/// The maximum number of a device's uploads with staged blocks. Beyond it, the oldest is evicted.
const MAX_STAGED_UPLOADS: usize = 64;

/// Applies [`FileOperation::Stage`](super::FileOperation::Stage).
pub(super) fn stage(
    context: &mut Context<'_>,
    id: UploadId,
    block: BlockRecord,
    size: u64,
    retention: Duration,
) -> Result<FileOutcome, FileOpError> {
    let (upload, uploader) = open_upload(context, id)?;
    let mut rows = FileRows::open(&mut context.tx)?;
    if !rows.record_block(&upload, block, size)? {
        return Err(FileRefusal::NoSpace.into());
    }
    if rows.staged(id)?.is_some() {
        return Ok(FileOutcome::Done);
    }
    retain_blocks(&mut rows, &upload, retention)?;
    let others = rows.staged_of(&uploader)?;
    if others.len() >= MAX_STAGED_UPLOADS
        && let Some(oldest) = others
            .iter()
            .min_by_key(|other| (other.expires_at, other.staged_at))
    {
        rows.drop_staged(oldest, context.rules)?;
    }
    rows.put_staged(&StagedBlocks {
        upload: id,
        name: upload.name,
        uploader,
        staged_at: context.at,
        expires_at: upload.expires_at.saturating_add(retention),
    })?;
    rows.save();
    Ok(FileOutcome::Done)
}

/// Applies [`FileOperation::Extend`](super::FileOperation::Extend).
pub(super) fn extend(
    context: &mut Context<'_>,
    id: UploadId,
    ttl: Duration,
    retention: Duration,
) -> Result<FileOutcome, FileOpError> {
    let (mut upload, _) = open_upload(context, id)?;
    let mut rows = FileRows::open(&mut context.tx)?;
    rows.extend_upload(&mut upload, context.at.saturating_add(ttl))?;
    retain_blocks(&mut rows, &upload, retention)?;
    rows.save();
    Ok(FileOutcome::Started(Box::new(upload)))
}

/// Applies [`FileOperation::Charge`](super::FileOperation::Charge).
pub(super) fn charge(
    context: &mut Context<'_>,
    id: UploadId,
    size: u64,
) -> Result<FileOutcome, FileOpError> {
    let mut rows = FileRows::open(&mut context.tx)?;
    let upload = rows.upload(id)?.ok_or(FileRefusal::UnknownUpload)?;
    rows.charge(&upload, Some(size))?;
    Ok(FileOutcome::Done)
}

/// Applies [`FileOperation::EvictStaged`](super::FileOperation::EvictStaged).
pub(super) fn evict(context: &mut Context<'_>, bytes: u64) -> Result<FileOutcome, FileOpError> {
    let mut rows = FileRows::open(&mut context.tx)?;
    rows.evict_staged(bytes, context.rules)?;
    rows.save();
    Ok(FileOutcome::Done)
}

/// Discards the staged blocks for an upload's file name, as a commit does in Blob storage.
pub(super) fn discard_blocks(
    rows: &mut FileRows<'_, '_>,
    upload: &Upload,
) -> Result<(), PartitionError> {
    for staged in staged_for(rows, upload)? {
        rows.remove_staged(&staged)?;
    }
    rows.forget_dropped_blocks(&upload.name)
}

/// Keeps the staged blocks for an upload's file name until `retention` after the upload's expiry.
fn retain_blocks(
    rows: &mut FileRows<'_, '_>,
    upload: &Upload,
    retention: Duration,
) -> Result<(), PartitionError> {
    let expires_at = upload.expires_at.saturating_add(retention);
    for mut staged in staged_for(rows, upload)? {
        staged.expires_at = staged.expires_at.max(expires_at);
        rows.put_staged(&staged)?;
    }
    Ok(())
}

fn staged_for(
    rows: &FileRows<'_, '_>,
    upload: &Upload,
) -> Result<Vec<StagedBlocks>, PartitionError> {
    let Some(uploader) = &upload.uploader else {
        return Ok(Vec::new());
    };
    let mut found = rows.staged_of(uploader)?;
    found.retain(|staged| staged.name == upload.name);
    Ok(found)
}

/// Returns a device's unfinished upload. It may have expired: its blocks are not freed before its row is removed.
fn open_upload(context: &mut Context<'_>, id: UploadId) -> Result<(Upload, Uploader), FileOpError> {
    let found = FileRows::open(&mut context.tx)?.upload(id)?;
    let upload = found.ok_or(FileRefusal::UnknownUpload)?;
    let uploader = upload.uploader.clone().ok_or(FileRefusal::UnknownUpload)?;
    check_uploader(context, &uploader)?;
    if upload.is_finished {
        return Err(FileRefusal::Finished.into());
    }
    Ok((upload, uploader))
}
