//! Rows of files, uploads and file notifications, under one tag of the partition's own table.
//!
//! A row's *key suffix* is its key without the replica's prefix.
//!
//! ```text
//! 5, 0                                          Counters
//! 5, 1, upload id                               Upload
//! 5, 2, device id, 0, generation, upload id     nothing: an unfinished upload of a device
//! 5, 3, expiry, upload id                       nothing
//! 5, 3, expiry, 0, upload id                    nothing: the expiry of StagedBlocks
//! 5, 4, name                                    StoredFile
//! 5, 5, entity tag                              name: files in the order of their commits
//! 5, 6, upload id                               name: files whose bytes the nodes hold
//! 5, 7, entity tag                              name: files not yet copied to an object store
//! 5, 8, number                                  FileNotification
//! 5, 9, upload id                               StagedBlocks
//! 5, 10, device id, 0, generation, upload id    nothing: StagedBlocks of a device
//! 5, 11, upload id                              Timestamp: the expiry of the URL of an extended upload
//! 5, 12, upload id, bucket (u8)                 the BlockRecords of StagedBlocks, by a hash of their ids
//! 5, 20, upload id                              DeviceCredential: the credential that started the upload
//! 5, 13, upload id                              Charge
//! 5, 14                                         FileOverhead: the sum of all Charges
//! 5, 15, name                                   nothing: staged blocks were dropped since the file's commit (level 8)
//! ```
//!
//! Numbers are u64, big-endian.

use bincode::{Decode, Encode};
use roost_model::credential::DeviceCredential;
use roost_model::file::{
    BlockRecord, FileName, FileNotification, FileOverhead, FileTotals, StoredFile, Upload,
    UploadId, Uploader,
};
use roost_model::{ETag, Timestamp, codec};

use crate::error::PartitionError;

const VERSION: u8 = 1;
pub(crate) const TAG: u8 = 5;
/// Locking and expiry scan only this many of a partition's oldest notifications.
pub(crate) const NOTIFICATION_WINDOW: usize = 1024;

/// The second byte of a key suffix.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Counters = 0,
    Upload = 1,
    OfDevice = 2,
    Expiry = 3,
    File = 4,
    Commit = 5,
    Local = 6,
    Uncopied = 7,
    Notification = 8,
    Staged = 9,
    StagedOfDevice = 10,
    UrlExpiry = 11,
    BlockRecords = 12,
    Credential = 20,
    Charge = 13,
    Overhead = 14,
    DroppedBlocks = 15,
}

/// Records that an upload has uncommitted blocks. They are kept as long as this row, which outlives the upload, and the
/// device's other uploads of the same name may commit them.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct StagedBlocks {
    pub(crate) upload: UploadId,
    pub(crate) name: FileName,
    pub(crate) uploader: Uploader,
    pub(crate) staged_at: Timestamp,
    pub(crate) expires_at: Timestamp,
}

/// The space that an upload takes. The row lasts as long as the upload, its staged blocks or its file.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Charge {
    pub(crate) name: FileName,
    /// The total size of the upload's blocks, replaced ones included.
    pub(crate) written: u64,
    /// The disk space that is lost by rounding the upload's small blocks up to a page.
    pub(crate) padding: u64,
    /// The upload's contribution to the partition's total overhead.
    pub(crate) overhead: FileOverhead,
}

/// The partition's file totals and counters.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Counters {
    pub(crate) totals: FileTotals,
    /// The entity tag of the newest commit.
    pub(crate) last_etag: ETag,
    /// Incremented whenever file content may have become unreferenced.
    pub(crate) releases: u64,
    /// A lower bound on the numbers of the queued notifications. Scans begin here, past the tombstones.
    pub(crate) first_notification: u64,
    pub(crate) next_notification: u64,
}

impl Kind {
    pub(crate) fn suffix(self, rest: &[u8]) -> Vec<u8> {
        [&[TAG, self as u8], rest].concat()
    }

    pub(crate) fn numbered(self, number: u64) -> Vec<u8> {
        self.suffix(&number.to_be_bytes())
    }

    /// Returns the first key suffix past all rows of this kind.
    pub(crate) fn end(self) -> [u8; 2] {
        [TAG, self as u8 + 1]
    }
}

pub(crate) fn name_suffix(name: &FileName) -> Vec<u8> {
    Kind::File.suffix(name.as_str().as_bytes())
}

pub(crate) fn dropped_blocks_suffix(name: &FileName) -> Vec<u8> {
    Kind::DroppedBlocks.suffix(name.as_str().as_bytes())
}

/// Returns the start of the key suffix that a device's rows share in an upload index.
pub(crate) fn device_suffix(index: Kind, uploader: &Uploader) -> Vec<u8> {
    let generation = uploader.generation.get().to_be_bytes();
    index.suffix(&[uploader.device.as_str().as_bytes(), &[0], &generation].concat())
}

pub(crate) fn bucket_suffix(upload: UploadId, bucket: u8) -> Vec<u8> {
    Kind::BlockRecords.suffix(&[&upload.as_bytes()[..], &[bucket]].concat())
}

pub(crate) fn expiry_suffix(at: Timestamp, upload: UploadId) -> Vec<u8> {
    Kind::Expiry.suffix(&[&at.0.to_be_bytes()[..], upload.as_bytes()].concat())
}

/// Returns the key suffix of the expiry row for staged blocks. It differs from [`expiry_suffix`] even if the upload
/// expires at the same time.
pub(crate) fn staged_expiry_suffix(staged: &StagedBlocks) -> Vec<u8> {
    let at = staged.expires_at.0.to_be_bytes();
    Kind::Expiry.suffix(&[&at[..], &[0], staged.upload.as_bytes()].concat())
}

/// Returns an exclusive upper bound on the key suffixes that consist of `suffix` followed by an upload id.
pub(crate) fn end_of_ids(suffix: &[u8]) -> Vec<u8> {
    [suffix, &[u8::MAX; 17]].concat()
}

/// Returns the upload's id at the end of a key suffix.
pub(crate) fn id_of(suffix: &[u8]) -> Result<UploadId, PartitionError> {
    let id = suffix.last_chunk().copied().map(UploadId::from_bytes);
    id.ok_or_else(|| PartitionError::row("partition", "a key is missing its upload id"))
}

/// Returns the number at the end of a key suffix.
pub(crate) fn number_of(suffix: &[u8]) -> Result<u64, PartitionError> {
    let number = suffix.last_chunk().copied().map(u64::from_be_bytes);
    number.ok_or_else(|| PartitionError::row("partition", "a key is missing its number"))
}

pub(crate) fn encode(value: &impl Encode) -> Vec<u8> {
    codec::encode(VERSION, value)
}

pub(crate) fn decode<T: Decode<()>>(bytes: &[u8]) -> Result<T, PartitionError> {
    codec::decode(VERSION, bytes)
        .map(|(_, value)| value)
        .map_err(|error| PartitionError::row("partition", error))
}

/// Decodes the row if it is a file row, and returns `None` otherwise.
pub(crate) fn file_in(suffix: &[u8], value: &[u8]) -> Result<Option<StoredFile>, PartitionError> {
    let is_file = suffix.starts_with(&Kind::File.suffix(&[]));
    is_file.then(|| decode(value)).transpose()
}

/// Decodes a row of a backup, and checks the invariants that operations rely on.
pub(crate) fn check(suffix: &[u8], value: &[u8], max_counter: u64) -> Result<(), PartitionError> {
    let is_valid_name = |name: &FileName| FileName::parse(name.as_str()).is_ok();
    let is_valid = match suffix.get(1) {
        Some(0) => {
            let counters: Counters = decode(value)?;
            let totals = counters.totals;
            let counts = [
                totals.files,
                totals.local_bytes,
                totals.object_bytes,
                totals.open_uploads,
                totals.uncopied_files,
                totals.withheld_notifications,
                totals.notifications,
                counters.releases,
                counters.next_notification,
            ];
            counts.iter().all(|count| *count <= max_counter)
        }
        Some(1) => {
            let upload: Upload = decode(value)?;
            is_valid_name(&upload.name) && suffix == Kind::Upload.suffix(upload.id.as_bytes())
        }
        Some(2 | 3 | 10) => id_of(suffix).is_ok(),
        Some(4) => {
            let file: StoredFile = decode(value)?;
            is_valid_name(&file.name) && suffix == name_suffix(&file.name)
        }
        Some(5..=7) => is_valid_name(&decode(value)?) && number_of(suffix).is_ok(),
        Some(8) => {
            is_valid_name(&decode::<FileNotification>(value)?.name)
                && number_of(suffix)? <= max_counter
        }
        Some(9) => {
            let staged: StagedBlocks = decode(value)?;
            is_valid_name(&staged.name) && suffix == Kind::Staged.suffix(staged.upload.as_bytes())
        }
        Some(12) => decode::<Vec<BlockRecord>>(value).is_ok(),
        Some(11) => decode::<Timestamp>(value).is_ok() && id_of(suffix).is_ok(),
        Some(13) => is_valid_name(&decode::<Charge>(value)?.name) && id_of(suffix).is_ok(),
        Some(14) => decode::<FileOverhead>(value).is_ok(),
        Some(15) => value.is_empty(),
        Some(20) => decode::<DeviceCredential>(value).is_ok() && id_of(suffix).is_ok(),
        _ => false,
    };
    is_valid
        .then_some(())
        .ok_or_else(|| PartitionError::row("partition", "a file row is malformed"))
}
