//! Commits an upload's content under its file name.

use bincode::{Decode, Encode};
use roost_model::file::{FileCondition, FileContent, FileHeaders, FileRefusal, StoredFile};
use roost_model::limits::MAX_FILE_HEADER_BYTES;

use super::notification::notify;
use super::resume::discard_blocks;
use super::{FileOpError, FileOutcome, NotificationLimits, check_uploader};
use crate::context::Context;
use crate::file_rows::FileRows;

/// Commits a file, whose content must already be on a majority of replicas. Also finishes a back end's upload.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct CommitFile {
    pub content: FileContent,
    pub headers: FileHeaders,
    pub condition: FileCondition,
    pub max_file_bytes: u64,
    pub max_total_bytes: u64,
    /// The file storage that the hub's other partitions use, in bytes, at the time of the proposal.
    pub bytes_elsewhere: u64,
    pub notifications: NotificationLimits,
}

impl CommitFile {
    pub(super) fn apply(self, context: &mut Context<'_>) -> Result<FileOutcome, FileOpError> {
        let found = FileRows::open(&mut context.tx)?.upload(self.content.upload)?;
        let mut upload = found.ok_or(FileRefusal::UnknownUpload)?;
        if let Some(uploader) = &upload.uploader {
            check_uploader(context, uploader)?;
        }
        let mut rows = FileRows::open(&mut context.tx)?;
        let before = rows.file(&upload.name)?;
        let is_repeat =
            |file: &&StoredFile| file.content == self.content && file.headers == self.headers;
        if let Some(same) = before.as_ref().filter(is_repeat) {
            return Ok(FileOutcome::Committed(Box::new(same.clone())));
        }
        if upload.is_finished {
            return Err(FileRefusal::Finished.into());
        }
        if context.at >= upload.expires_at {
            return Err(FileRefusal::Expired.into());
        }
        if upload.uploader.is_some() && before.as_ref().is_some_and(|file| file.device.is_none()) {
            return Err(FileRefusal::OfBackEnd.into());
        }
        self.check(before.as_ref(), rows.counters.totals.local_bytes)?;

        upload.content = Some(self.content);
        upload.is_finished = upload.uploader.is_none();
        rows.put_upload(&upload)?;
        discard_blocks(&mut rows, &upload)?;
        // The replaced file will never reach the object store, so send its delayed notification now.
        if let Some(replaced) = before.filter(|file| file.withholds_notification) {
            notify(&mut rows, &replaced, context.at, self.notifications)?;
        }
        let file = StoredFile {
            name: upload.name,
            content: self.content,
            etag: context.row.next_etag(),
            modified_at: context.at,
            headers: self.headers,
            device: upload.uploader.map(|uploader| uploader.device),
            object: None,
            withholds_notification: false,
        };
        rows.put_file(&file)?;
        rows.save();
        Ok(FileOutcome::Committed(Box::new(file)))
    }

    fn check(&self, before: Option<&StoredFile>, local_bytes: u64) -> Result<(), FileRefusal> {
        let size = self.content.size;
        let freed = before.filter(|file| file.object.is_none());
        let freed = freed.map_or(0, |file| file.content.size);
        let total = (local_bytes.saturating_sub(freed))
            .saturating_add(size)
            .saturating_add(self.bytes_elsewhere);
        if !self.condition.allows(before, Some(self.content.upload)) {
            return Err(match self.condition {
                FileCondition::Absent => FileRefusal::AlreadyExists,
                _ => FileRefusal::ConditionNotMet,
            });
        }
        if size > self.max_file_bytes {
            Err(FileRefusal::TooLarge(self.max_file_bytes))
        } else if size > freed && total > self.max_total_bytes {
            Err(FileRefusal::QuotaExceeded(self.max_total_bytes))
        } else if self.headers.size() > MAX_FILE_HEADER_BYTES {
            Err(FileRefusal::HeadersTooLarge)
        } else {
            Ok(())
        }
    }
}
