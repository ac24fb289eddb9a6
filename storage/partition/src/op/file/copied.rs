//! Records that an object store has a file, and releases its notification.

use bincode::{Decode, Encode};
use roost_model::ETag;
use roost_model::file::{FileName, ObjectRef};

use super::notification::notify;
use super::{FileOpError, FileOutcome, NotificationLimits};
use crate::context::Context;
use crate::file_rows::FileRows;

/// Marks a file as copied. Never refused, but changes nothing if the file was replaced or deleted meanwhile.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct MarkFileCopied {
    pub name: FileName,
    pub etag: ETag,
    /// The copy, or `None` if the hub no longer has an object store, in which case the file stays on the nodes.
    pub object: Option<ObjectRef>,
    pub notifications: NotificationLimits,
}

impl MarkFileCopied {
    pub(super) fn apply(self, context: &mut Context<'_>) -> Result<FileOutcome, FileOpError> {
        let mut rows = FileRows::open(&mut context.tx)?;
        let found = rows.file(&self.name)?;
        let Some(mut file) = found.filter(|file| file.etag == self.etag && file.object.is_none())
        else {
            return Ok(FileOutcome::Done);
        };
        file.object = self.object;
        if std::mem::take(&mut file.withholds_notification) {
            notify(&mut rows, &file, context.at, self.notifications)?;
        }
        rows.put_file(&file)?;
        rows.save();
        Ok(FileOutcome::Done)
    }
}
