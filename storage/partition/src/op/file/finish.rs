//! Handles a device's upload completion report.

use bincode::{Decode, Encode};
use roost_model::DeviceId;
use roost_model::file::{FileHeaders, FileRefusal, StoredFile, UploadId};

use super::notification::notify;
use super::{FileOpError, FileOutcome, NotificationLimits};
use crate::context::Context;
use crate::file_rows::FileRows;

/// Ends an upload. Committed content is kept, whether the device reports success or not. A second report changes
/// nothing.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct FinishUpload {
    pub upload: UploadId,
    pub device: DeviceId,
    pub is_success: bool,
    /// `None` if the hub has notifications turned off.
    pub notifications: Option<NotificationLimits>,
    /// Whether the notification waits until an object store has the file.
    pub awaits_copy: bool,
}

impl FinishUpload {
    /// Applies [`FileOperation::Report`](super::FileOperation::Report). SDKs do not repeat a refused report, so the upload
    /// ends either way.
    pub(super) fn apply_report(
        mut self,
        context: &mut Context<'_>,
    ) -> Result<FileOutcome, FileOpError> {
        let found = FileRows::open(&mut context.tx)?.upload(self.upload)?;
        let Some(upload) = found.filter(|upload| self.is_success && upload.content.is_none())
        else {
            return self.apply(context);
        };
        self.is_success = false;
        self.clone().apply(context)?;

        let mut rows = FileRows::open(&mut context.tx)?;
        // Files uploaded by a back end are hidden from devices.
        let Some(mut file) = rows
            .file(&upload.name)?
            .filter(|file| file.device.is_some())
        else {
            return Ok(FileOutcome::Refused(FileRefusal::NothingWritten));
        };
        // The upload that wrote the file may have been interrupted before its report.
        if let Some(limits) = self.notifications.filter(|_| !upload.is_finished) {
            if self.awaits_copy && file.object.is_none() {
                file.withholds_notification = true;
                rows.put_file(&file)?;
            } else {
                notify(&mut rows, &file, context.at, limits)?;
            }
        }
        rows.save();
        Ok(FileOutcome::Done)
    }

    pub(super) fn apply(self, context: &mut Context<'_>) -> Result<FileOutcome, FileOpError> {
        let mut rows = FileRows::open(&mut context.tx)?;
        let found = rows.upload(self.upload)?.filter(|upload| {
            let uploader = upload.uploader.as_ref();
            uploader.is_some_and(|uploader| uploader.device == self.device)
        });
        let mut upload = found.ok_or(FileRefusal::UnknownUpload)?;
        if upload.is_finished {
            return Ok(FileOutcome::Done);
        }
        if context.at >= upload.expires_at {
            return Err(FileRefusal::Expired.into());
        }
        if self.is_success && upload.content.is_none() {
            return Err(FileRefusal::NothingWritten.into());
        }
        upload.is_finished = true;
        rows.put_upload(&upload)?;

        let limits = self.notifications.filter(|_| self.is_success);
        let file = rows.file(&upload.name)?;
        match file.filter(|file| file.content.upload == upload.id) {
            Some(mut file) => {
                file.withholds_notification |= limits.is_some() && self.awaits_copy;
                rows.put_file(&file)?;
                if let Some(limits) = limits.filter(|_| !self.awaits_copy) {
                    notify(&mut rows, &file, context.at, limits)?;
                }
            }
            // The upload failed, or its file has since been replaced or deleted.
            None => {
                rows.counters.releases += 1;
                if let Some((limits, content)) = limits.zip(upload.content) {
                    let former = StoredFile {
                        name: upload.name,
                        content,
                        etag: Default::default(),
                        modified_at: context.at,
                        headers: FileHeaders::default(),
                        device: Some(self.device),
                        object: None,
                        withholds_notification: false,
                    };
                    notify(&mut rows, &former, context.at, limits)?;
                }
            }
        }
        rows.save();
        Ok(FileOutcome::Done)
    }
}
