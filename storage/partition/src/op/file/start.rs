//! Opens an upload.

use std::time::Duration;

use bincode::{Decode, Encode};
use roost_model::credential::DeviceCredential;
use roost_model::file::{FileName, FileRefusal, Upload, UploadId, Uploader};
use roost_model::{DeviceId, Identity};

use super::{FileOpError, FileOutcome, check_uploader};
use crate::context::Context;
use crate::file_rows::FileRows;

/// Starts an upload. Refused for a device that is unknown, disabled, or has `max_open` unfinished uploads.
#[derive(Clone, PartialEq, Eq, Encode, Decode)]
pub struct StartUpload {
    pub id: UploadId,
    pub secret: [u8; 16],
    pub name: FileName,
    /// The uploading device, or `None` if a back end is uploading.
    pub device: Option<DeviceId>,
    pub ttl: Duration,
    pub max_open: u32,
}

impl StartUpload {
    pub(super) fn apply(self, context: &mut Context<'_>) -> Result<FileOutcome, FileOpError> {
        let uploader = self.device.map(|device| uploader(context, device));
        let uploader = uploader.transpose()?;
        let at = context.at;
        let mut rows = FileRows::open(&mut context.tx)?;
        if let Some(repeated) = rows.upload(self.id)? {
            return Ok(FileOutcome::Started(Box::new(repeated)));
        }
        if let Some(uploader) = &uploader {
            let mut open = 0;
            for id in rows.uploads_of(uploader)? {
                open += u32::from(
                    rows.upload(id)?
                        .is_some_and(|stored| at < stored.expires_at),
                );
            }
            if open >= self.max_open {
                return Err(FileRefusal::TooManyUploads(open).into());
            }
        }
        let upload = Upload {
            id: self.id,
            secret: self.secret,
            name: self.name,
            uploader,
            expires_at: at.saturating_add(self.ttl),
            content: None,
            is_finished: false,
        };
        rows.put_upload(&upload)?;
        if context.rules.charges_uploads {
            rows.charge(&upload, None)?;
        }
        rows.save();
        Ok(FileOutcome::Started(Box::new(upload)))
    }
}

/// Applies [`FileOperation::Bind`](super::FileOperation::Bind).
pub(super) fn bind(
    context: &mut Context<'_>,
    id: UploadId,
    credential: &DeviceCredential,
) -> Result<FileOutcome, FileOpError> {
    let mut rows = FileRows::open(&mut context.tx)?;
    rows.upload(id)?.ok_or(FileRefusal::UnknownUpload)?;
    rows.put_credential(id, credential);
    Ok(FileOutcome::Done)
}

fn uploader(context: &Context<'_>, device: DeviceId) -> Result<Uploader, FileOpError> {
    let record = context.identity(&Identity::device(device.clone()))?;
    let generation = record.ok_or(FileRefusal::DeviceNotFound)?.generation;
    let uploader = Uploader { device, generation };
    check_uploader(context, &uploader).map(|()| uploader)
}

/// Omits the secret.
impl std::fmt::Debug for StartUpload {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "StartUpload({}, {})", self.id, self.name)
    }
}
