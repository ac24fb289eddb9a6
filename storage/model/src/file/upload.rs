//! The permission to write one file.

use bincode::{Decode, Encode};

use super::{FileContent, FileName, UploadId};
use crate::id::{DeviceId, Generation};
use crate::time::Timestamp;

/// An upload. Kept until it expires, so that retries are idempotent.
#[derive(Clone, PartialEq, Eq, Encode, Decode)]
pub struct Upload {
    pub id: UploadId,
    /// The secret of its [token](super::UploadToken).
    pub secret: [u8; 16],
    pub name: FileName,
    /// `None` for a file that a back end stores; its commit finishes the upload.
    pub uploader: Option<Uploader>,
    /// The first moment at which its token is refused.
    pub expires_at: Timestamp,
    /// The most recently committed content.
    pub content: Option<FileContent>,
    /// A finished upload accepts no more writes.
    pub is_finished: bool,
}

/// The device that uploads.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Uploader {
    pub device: DeviceId,
    pub generation: Generation,
}

/// Omits the secret.
impl std::fmt::Debug for Upload {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Upload({}, {})", self.id, self.name)
    }
}
