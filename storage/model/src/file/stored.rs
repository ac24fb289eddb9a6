//! A committed file, and the conditions under which one is replaced.

use std::collections::BTreeMap;

use bincode::{Decode, Encode};

use super::{FileContent, FileName, UploadId};
use crate::action::Action;
use crate::etag::ETag;
use crate::excerpt::shorten;
use crate::id::DeviceId;
use crate::time::Timestamp;

/// Object stores allow 1,024-byte keys; this leaves room for the endpoint's prefix and a suffix.
const MAX_KEY_BYTES: usize = 768;
/// The metadata field that marks the output of an export job.
const EXPORT_METADATA: &str = "roost_export";
/// The metadata of an export that lacks the keys that could obtain a certificate.
const ENROLLMENT_KEYS_METADATA: &str = "roost_enrollment_keys";

/// A file of a hub.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct StoredFile {
    pub name: FileName,
    pub content: FileContent,
    /// Increases with every commit in the file's partition.
    pub etag: ETag,
    pub modified_at: Timestamp,
    pub headers: FileHeaders,
    /// The device that has uploaded it; `None` for a file of a back end.
    pub device: Option<DeviceId>,
    /// The file's copy in an object store. Once that exists, the nodes delete their local copies.
    pub object: Option<ObjectRef>,
    /// Whether the device has reported success, but the notification is delayed until the object store has the file.
    pub withholds_notification: bool,
}

/// Metadata supplied by the uploader.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct FileHeaders {
    pub content_type: Option<String>,
    pub content_encoding: Option<String>,
    pub md5: Option<[u8; 16]>,
    /// The content's hash, which is known only for files that a back end has stored.
    pub sha256: Option<[u8; 32]>,
    /// The headers `x-ms-meta-*`, without that prefix.
    pub metadata: BTreeMap<String, String>,
}

/// An object in the store of one of the hub's endpoints.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ObjectRef {
    pub endpoint: String,
    /// The object's key, relative to the endpoint's prefix.
    pub key: String,
    /// The object's URL, without credentials.
    pub url: String,
}

/// The condition of a commit or a deletion.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub enum FileCondition {
    #[default]
    None,
    /// `If-None-Match: *`. Ignores a file from the same upload, because clients retry after a lost response.
    Absent,
    /// `If-Match: *`.
    Present,
    /// `If-Match` with a tag.
    Matches(ETag),
}

/// The sums over the files of a partition or a hub.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub struct FileTotals {
    pub files: u64,
    /// Size of the files stored on the nodes, not counting replication.
    pub local_bytes: u64,
    /// Size of the files in an object store.
    pub object_bytes: u64,
    pub open_uploads: u64,
    /// Device files not yet copied to an object store.
    pub uncopied_files: u64,
    /// Uncopied files whose notification is waiting for the copy.
    pub withheld_notifications: u64,
    pub notifications: u64,
}

impl StoredFile {
    /// If an export job wrote this file, returns the permission that is needed to read the exported data.
    pub fn export_action(&self) -> Option<Action> {
        let content = self.headers.metadata.get(EXPORT_METADATA)?;
        let action = if content == "keys" {
            Action::ReadKeys
        } else {
            Action::ReadDevices
        };
        self.device.is_none().then_some(action)
    }

    /// Returns whether this is an export that may contain keys that could obtain a certificate.
    pub fn may_have_enrollment_keys(&self) -> bool {
        self.export_action() == Some(Action::ReadKeys)
            && !self.headers.metadata.contains_key(ENROLLMENT_KEYS_METADATA)
    }

    /// Returns the object keys to try, since objects are never overwritten: the file name, if it is short enough, and a
    /// fallback unique to this content, such as `cam-1/log-{id}.txt`.
    pub fn object_keys(&self) -> (Option<String>, String) {
        let segments = self
            .name
            .as_str()
            .split('/')
            .filter(|part| !part.is_empty());
        let path = Vec::from_iter(segments).join("/");
        let is_extension = |text: &str| text.len() <= 16 && text.chars().all(char::is_alphanumeric);
        let dot = path.rfind('.').filter(|dot| is_extension(&path[dot + 1..]));
        let (stem, extension) = path.split_at(dot.unwrap_or(path.len()));
        let [a, b, c, d, ..] = self.content.manifest;
        let unique = format!(
            "{}-{}{:08x}{extension}",
            shorten(stem, MAX_KEY_BYTES),
            self.content.upload,
            u32::from_be_bytes([a, b, c, d]),
        );
        ((path.len() <= MAX_KEY_BYTES).then_some(path), unique)
    }
}

impl FileHeaders {
    /// Returns the headers of a file that an export job writes.
    pub fn of_export(has_keys: bool) -> Self {
        let content = if has_keys { "keys" } else { "devices" };
        Self {
            metadata: BTreeMap::from([(EXPORT_METADATA.to_owned(), content.to_owned())]),
            ..Self::default()
        }
    }

    /// Records that an export lacks the keys that could obtain a certificate.
    #[must_use]
    pub fn without_enrollment_keys(mut self) -> Self {
        self.metadata
            .insert(ENROLLMENT_KEYS_METADATA.to_owned(), "omitted".to_owned());
        self
    }

    /// Returns the total length of the strings, in bytes.
    pub fn size(&self) -> usize {
        let headers = [&self.content_type, &self.content_encoding];
        let metadata = self.metadata.iter().flat_map(|(name, value)| [name, value]);
        headers
            .into_iter()
            .flatten()
            .chain(metadata)
            .map(String::len)
            .sum()
    }
}

impl FileCondition {
    /// Returns whether `writer` may replace `current`.
    pub fn allows(self, current: Option<&StoredFile>, writer: Option<UploadId>) -> bool {
        match self {
            Self::None => true,
            Self::Absent => current.is_none_or(|file| Some(file.content.upload) == writer),
            Self::Present => current.is_some(),
            Self::Matches(etag) => current.is_some_and(|file| file.etag == etag),
        }
    }
}

impl std::iter::Sum for FileTotals {
    fn sum<I: Iterator<Item = Self>>(all: I) -> Self {
        all.fold(Self::default(), |sum, totals| Self {
            files: sum.files + totals.files,
            local_bytes: sum.local_bytes.saturating_add(totals.local_bytes),
            object_bytes: sum.object_bytes.saturating_add(totals.object_bytes),
            open_uploads: sum.open_uploads + totals.open_uploads,
            uncopied_files: sum.uncopied_files + totals.uncopied_files,
            withheld_notifications: sum.withheld_notifications + totals.withheld_notifications,
            notifications: sum.notifications + totals.notifications,
        })
    }
}
