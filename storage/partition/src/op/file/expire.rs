//! Deletes expired uploads, staged blocks and notifications.

use bincode::{Decode, Encode};
use roost_model::file::UploadId;

use super::notification::remove_undeliverable;
use super::{FileOpError, FileOutcome};
use crate::context::Context;
use crate::file_rows::FileRows;

/// Deletes those of the listed uploads that have expired. Never refused.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ExpireUploads {
    pub uploads: Vec<UploadId>,
    /// Deletes the uploads even if they have not expired, to clean up after a failed back-end upload.
    pub is_abort: bool,
    /// The maximum number of deliveries per notification.
    pub max_deliveries: u8,
}

impl ExpireUploads {
    pub(super) fn apply(self, context: &mut Context<'_>) -> Result<FileOutcome, FileOpError> {
        let mut rows = FileRows::open(&mut context.tx)?;
        for id in self.uploads {
            if let Some(staged) = rows
                .staged(id)?
                .filter(|staged| staged.expires_at <= context.at)
            {
                rows.drop_staged(&staged, context.rules)?;
            }
            let found = rows.upload(id)?;
            let Some(upload) =
                found.filter(|stored| self.is_abort || stored.expires_at <= context.at)
            else {
                continue;
            };
            rows.remove_upload(&upload)?;
            if upload.is_finished {
                continue;
            }
            match rows.file(&upload.name)? {
                // Reindex the file, which may now be copied to an object store.
                Some(file) if file.content.upload == id => rows.put_file(&file)?,
                _ => rows.counters.releases += 1,
            }
        }
        remove_undeliverable(&mut rows, context.at, self.max_deliveries)?;
        rows.save();
        Ok(FileOutcome::Done)
    }
}
