//! Reads and changes the rows of a partition's files.

pub(super) mod copy;
pub(super) mod sweep;

use roost_model::file::{FileNotification, FileRefusal, Upload};
use roost_model::{Identity, Status, Timestamp};
use roost_partition::{FileOperation, FileOutcome};

use super::credential::is_upload_revoked;
use super::{Leadership, ServeAtLeader};
use crate::node::files::FileMetrics;
use crate::wire::error::{Refused, storage_error};
use crate::wire::files::{
    ChangeFiles, FileUsage, FilterOpenUploads, HasDroppedBlocks, ListFiles, ListLostFiles,
    ListStagedUploads, ReadAppliedIndex, ReadFile, ReadFileFootprint, ReadFileUsage, ReadUpload,
    UploadView,
};
use crate::wire::request::Answer;

/// When copying to the object store started to fail in this term, and why.
pub(super) type CopyFailure = parking_lot::Mutex<Option<(Timestamp, String)>>;

impl ServeAtLeader for ChangeFiles {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        // Check the tables first, so that polling writes no log entry when there is no notification.
        if let FileOperation::LockNotification(lock) = &self.0 {
            let now = leadership.now();
            let is_available = |notification: &FileNotification| {
                !notification.is_locked(now) && !notification.is_spent(now, lock.max_deliveries)
            };
            if !leadership
                .reader()
                .has_file_notification(is_available)
                .map_err(storage_error)?
            {
                return Ok(FileOutcome::Done);
            }
        }
        // The request may have begun before a revocation.
        let written = match &self.0 {
            FileOperation::Commit(commit) => Some(commit.content.upload),
            FileOperation::Stage { upload, .. } | FileOperation::Extend { upload, .. } => {
                Some(*upload)
            }
            _ => None,
        };
        if let Some(upload) = written
            && is_upload_revoked(leadership, upload).await?
        {
            return Ok(FileOutcome::Refused(FileRefusal::Revoked));
        }
        let outcome = leadership.propose(self.0).await?;
        if let FileOutcome::Committed(_) = outcome {
            metrics(leadership).committed();
        }
        Ok(outcome)
    }
}

impl ServeAtLeader for ReadUpload {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        leadership.barrier().await?;
        let Some(upload) = leadership.reader().upload(self.0).map_err(storage_error)? else {
            return Ok(None);
        };
        let mut refusal = refusal(leadership, &upload)?;
        if refusal.is_none() && is_upload_revoked(leadership, upload.id).await? {
            refusal = Some(FileRefusal::Revoked);
        }
        let file = leadership
            .reader()
            .file(&upload.name)
            .map_err(storage_error)?;
        Ok(Some(UploadView {
            refusal,
            // Hide a file that a back end stored from the device.
            file: file.filter(|file| file.device.is_some()),
            upload,
        }))
    }
}

impl ServeAtLeader for FilterOpenUploads {
    const IS_SERVED_AT_STANDBY: bool = true;

    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        leadership.barrier().await?;
        leadership
            .read(move |reader| {
                let mut open = Vec::new();
                for id in self.0 {
                    if reader.needs_all_blocks(id)? {
                        open.push(id);
                    }
                }
                Ok(open)
            })
            .await
    }
}

impl ServeAtLeader for ListStagedUploads {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        leadership.barrier().await?;
        leadership
            .read(move |reader| reader.staged_uploads(self.0))
            .await
    }
}

impl ServeAtLeader for HasDroppedBlocks {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        leadership.barrier().await?;
        let found = leadership.reader().has_dropped_blocks(&self.0);
        found.map_err(storage_error)
    }
}

impl ServeAtLeader for ReadFile {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        leadership.barrier().await?;
        leadership.reader().file(&self.0).map_err(storage_error)
    }
}

impl ServeAtLeader for ListFiles {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        leadership.barrier().await?;
        leadership
            .read(move |reader| {
                reader.files(&self.prefix, self.after.as_ref(), self.limit as usize)
            })
            .await
    }
}

impl ServeAtLeader for ListLostFiles {
    const IS_SERVED_AT_STANDBY: bool = true;

    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        let progress = leadership
            .context
            .files
            .progress
            .borrow()
            .get(&leadership.partition())
            .cloned();
        let lost = progress.unwrap_or_default().lost;
        leadership
            .read(move |reader| {
                let files = lost
                    .iter()
                    .filter_map(|id| reader.local_file(*id).transpose());
                files.map(|file| Ok(file?.name)).collect()
            })
            .await
    }
}

impl ServeAtLeader for ReadAppliedIndex {
    const IS_SERVED_AT_STANDBY: bool = true;

    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        leadership.barrier().await?;
        Ok(leadership
            .reader()
            .position()
            .map_or(0, |position| position.index))
    }
}

impl ServeAtLeader for ReadFileFootprint {
    const IS_SERVED_AT_STANDBY: bool = true;

    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        let usage = ReadFileUsage.serve(leadership).await?;
        let reader = leadership.reader();
        let mut overhead = reader.file_overhead().map_err(storage_error)?;
        let holds = &leadership.context.files.holds;
        let held = holds.held_bytes(leadership.partition(), reader);
        overhead.block_bytes = overhead.block_bytes.saturating_add(held);
        Ok((usage, overhead))
    }
}

impl ServeAtLeader for ReadFileUsage {
    const IS_SERVED_AT_STANDBY: bool = true;

    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        leadership.barrier().await?;
        Ok(FileUsage {
            totals: leadership.reader().file_totals().map_err(storage_error)?,
            is_disk_full: leadership
                .context
                .lacks_space_for_files(leadership.partition())
                .await,
            copy_failure: leadership.state.copy_failure.lock().clone(),
        })
    }
}

/// Returns why an upload's token is no longer valid, or `None` if it is valid.
fn refusal(leadership: &Leadership, upload: &Upload) -> Result<Option<FileRefusal>, Refused> {
    let expiry = leadership.reader().upload_url_expiry(upload);
    if leadership.now() >= expiry.map_err(storage_error)? {
        return Ok(Some(FileRefusal::Expired));
    }
    let Some(uploader) = &upload.uploader else {
        return Ok(None);
    };
    let record = leadership.identity(&Identity::device(uploader.device.clone()))?;
    Ok(
        match record.filter(|record| record.generation == uploader.generation) {
            None => Some(FileRefusal::DeviceNotFound),
            Some(record) => {
                (record.status == Status::Disabled).then_some(FileRefusal::DeviceDisabled)
            }
        },
    )
}

fn metrics(leadership: &Leadership) -> FileMetrics {
    FileMetrics::new(leadership.context.hub.label(), leadership.partition())
}
