//! Files, uploads and file notifications.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use bincode::Decode;
use roost_model::credential::DeviceCredential;
use roost_model::file::{
    BlockRecord, FileName, FileNotification, FileOverhead, FileTotals, StagedUploads, StoredFile,
    Upload, UploadId,
};
use roost_model::{ETag, Timestamp};

use super::Reader;
use crate::error::PartitionError;
use crate::table::PARTITION;
use crate::table::file::{self, Counters, Kind, NOTIFICATION_WINDOW, StagedBlocks};
use crate::table::rows::Rows;

/// Change counters from which a replica detects when to fetch or delete file content.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct FileMarks {
    /// The entity tag of the newest commit.
    pub last_etag: ETag,
    /// Incremented whenever file content may have become unreferenced.
    pub releases: u64,
}

/// These methods fail on a database error or a corrupt row.
impl Reader {
    pub fn file_totals(&self) -> Result<FileTotals, PartitionError> {
        self.read(|rows, _| Ok(counters(rows)?.totals))
    }

    pub fn file_overhead(&self) -> Result<FileOverhead, PartitionError> {
        let sum: Option<FileOverhead> =
            self.read(|rows, _| get(rows, &Kind::Overhead.suffix(&[])))?;
        Ok(sum.unwrap_or_default())
    }

    /// Returns a counter that rises by the size of all file content that becomes unreferenced. Only the difference
    /// between two calls on one open replica has a meaning.
    pub fn released_file_bytes(&self) -> Result<i128, PartitionError> {
        let written = self.shared.file_bytes_written.load(Ordering::Relaxed);
        let listed = self.file_totals()?.local_bytes;
        let unlisted = self.file_overhead()?.block_bytes;
        Ok(i128::from(written) - i128::from(listed) - i128::from(unlisted))
    }

    /// Returns whether uncommitted blocks for this name have expired or were evicted since its file was committed.
    pub fn has_dropped_blocks(&self, name: &FileName) -> Result<bool, PartitionError> {
        let suffix = file::dropped_blocks_suffix(name);
        self.read(|rows, _| Ok(rows.get(PARTITION, &suffix)?.is_some()))
    }

    pub fn file_marks(&self) -> Result<FileMarks, PartitionError> {
        let counters = self.read(|rows, _| counters(rows))?;
        Ok(FileMarks {
            last_etag: counters.last_etag,
            releases: counters.releases,
        })
    }

    pub fn upload(&self, id: UploadId) -> Result<Option<Upload>, PartitionError> {
        self.read(|rows, _| get(rows, &Kind::Upload.suffix(id.as_bytes())))
    }

    /// Returns the credential with which a device started an upload, if it is recorded.
    pub fn upload_credential(
        &self,
        id: UploadId,
    ) -> Result<Option<DeviceCredential>, PartitionError> {
        self.read(|rows, _| get(rows, &Kind::Credential.suffix(id.as_bytes())))
    }

    /// Returns when an upload's URL expires. The upload itself lasts longer if it was extended.
    pub fn upload_url_expiry(&self, upload: &Upload) -> Result<Timestamp, PartitionError> {
        let suffix = Kind::UrlExpiry.suffix(upload.id.as_bytes());
        let original: Option<Timestamp> = self.read(|rows, _| get(rows, &suffix))?;
        Ok(original.unwrap_or(upload.expires_at))
    }

    /// Returns whether any block of an upload may still be committed. Once false for a started upload, it stays false.
    pub fn needs_all_blocks(&self, id: UploadId) -> Result<bool, PartitionError> {
        // Read the upload before its staged blocks: once it is seen to be closed, no more blocks can be staged.
        let is_open = self.upload(id)?.is_some_and(|upload| !upload.is_finished);
        Ok(is_open || self.read(|rows, _| staged(rows, id))?.is_some())
    }

    /// Returns the uploads of devices that [need all their blocks](Reader::needs_all_blocks), in ascending order.
    pub fn uploads_needing_blocks(&self) -> Result<Vec<UploadId>, PartitionError> {
        self.read(|rows, _| {
            let mut uploads = BTreeSet::new();
            for kind in [Kind::OfDevice, Kind::StagedOfDevice] {
                for row in rows.scan(PARTITION, &kind.suffix(&[]), &kind.end()) {
                    uploads.insert(file::id_of(&row?.0)?);
                }
            }
            Ok(Vec::from_iter(uploads))
        })
    }

    /// Returns the uploads with staged blocks for the same device and file name as upload `id`, possibly including it.
    pub fn staged_uploads(&self, id: UploadId) -> Result<StagedUploads, PartitionError> {
        let Some(Upload {
            name,
            uploader: Some(uploader),
            ..
        }) = self.upload(id)?
        else {
            return Ok(StagedUploads::default());
        };
        let from = file::device_suffix(Kind::StagedOfDevice, &uploader);
        let to = file::end_of_ids(&from);
        self.read(|rows, _| {
            let mut found = StagedUploads::default();
            for row in rows.scan(PARTITION, &from, &to) {
                let other = file::id_of(&row?.0)?;
                if staged(rows, other)?.is_some_and(|blocks| blocks.name == name) {
                    found.add(other, other == id, block_records(rows, other)?);
                }
            }
            Ok(found)
        })
    }

    pub fn file(&self, name: &FileName) -> Result<Option<StoredFile>, PartitionError> {
        self.read(|rows, _| get(rows, &file::name_suffix(name)))
    }

    /// Returns the file committed by `upload`, if its content is stored on the nodes.
    pub fn local_file(&self, upload: UploadId) -> Result<Option<StoredFile>, PartitionError> {
        self.read(|rows, _| {
            let name: Option<FileName> = get(rows, &Kind::Local.suffix(upload.as_bytes()))?;
            name.map_or(Ok(None), |name| get(rows, &file::name_suffix(&name)))
        })
    }

    /// Returns the first files after `after` whose names begin with `prefix`, ordered bytewise by name.
    pub fn files(
        &self,
        prefix: &str,
        after: Option<&FileName>,
        limit: usize,
    ) -> Result<Vec<StoredFile>, PartitionError> {
        let first = Kind::File.suffix(prefix.as_bytes());
        // UTF-8 never contains 0xff, so this is an upper bound on all names with the prefix.
        let to = [&first[..], &[u8::MAX]].concat();
        let next = after.map(|name| [&file::name_suffix(name)[..], &[0]].concat());
        let from = next.unwrap_or_default().max(first).min(to.clone());
        self.read(|rows, _| {
            let found = rows.scan(PARTITION, &from, &to).take(limit);
            found.map(|row| file::decode(&row?.1)).collect()
        })
    }

    /// Returns up to `limit` files that were committed after the file with `etag`, in commit order.
    pub fn files_after(&self, etag: ETag, limit: usize) -> Result<Vec<StoredFile>, PartitionError> {
        self.read(|rows, _| indexed(rows, Kind::Commit, etag, limit))
    }

    /// Like [`Reader::files_after`], but only files that await copying to an object store.
    pub fn uncopied_files_after(
        &self,
        etag: ETag,
        limit: usize,
    ) -> Result<Vec<StoredFile>, PartitionError> {
        self.read(|rows, _| indexed(rows, Kind::Uncopied, etag, limit))
    }

    /// Returns the first uploads whose own expiry or that of their staged blocks is in `from..=at`.
    pub fn expired_uploads(
        &self,
        from: Timestamp,
        at: Timestamp,
        limit: usize,
    ) -> Result<Vec<UploadId>, PartitionError> {
        let to = file::end_of_ids(&Kind::Expiry.numbered(at.0));
        let from = Kind::Expiry.numbered(from.min(at).0);
        self.read(|rows, _| {
            let found = rows.scan(PARTITION, &from, &to).take(limit);
            found.map(|row| file::id_of(&row?.0)).collect()
        })
    }

    /// Returns whether a notification near the head of the queue satisfies `predicate`.
    pub fn has_file_notification(
        &self,
        predicate: impl Fn(&FileNotification) -> bool,
    ) -> Result<bool, PartitionError> {
        self.read(|rows, _| {
            let from = Kind::Notification.numbered(counters(rows)?.first_notification);
            let window = rows.scan(PARTITION, &from, &Kind::Notification.end());
            for row in window.take(NOTIFICATION_WINDOW) {
                if predicate(&file::decode(&row?.1)?) {
                    return Ok(true);
                }
            }
            Ok(false)
        })
    }
}

fn counters(rows: &Rows) -> Result<Counters, PartitionError> {
    Ok(get(rows, &Kind::Counters.suffix(&[]))?.unwrap_or_default())
}

fn block_records(rows: &Rows, id: UploadId) -> Result<Vec<BlockRecord>, PartitionError> {
    let from = Kind::BlockRecords.suffix(id.as_bytes());
    let to = file::end_of_ids(&from);
    let mut records = Vec::new();
    for row in rows.scan(PARTITION, &from, &to) {
        records.extend(file::decode::<Vec<BlockRecord>>(&row?.1)?);
    }
    Ok(records)
}

fn staged(rows: &Rows, id: UploadId) -> Result<Option<StagedBlocks>, PartitionError> {
    get(rows, &Kind::Staged.suffix(id.as_bytes()))
}

fn get<T: Decode<()>>(rows: &Rows, suffix: &[u8]) -> Result<Option<T>, PartitionError> {
    let value = rows.get(PARTITION, suffix)?;
    value.as_deref().map(file::decode).transpose()
}

/// Reads files through an index. Skips a file replaced between the two reads; it reappears under its new tag.
fn indexed(
    rows: &Rows,
    index: Kind,
    after: ETag,
    limit: usize,
) -> Result<Vec<StoredFile>, PartitionError> {
    let mut files = Vec::new();
    let from = index.numbered(after.0.saturating_add(1));
    for row in rows.scan(PARTITION, &from, &index.end()) {
        let (suffix, name) = row?;
        let etag = ETag(file::number_of(&suffix)?);
        let found: Option<StoredFile> = get(rows, &file::name_suffix(&file::decode(&name)?))?;
        files.extend(found.filter(|file| file.etag == etag));
        if files.len() >= limit {
            break;
        }
    }
    Ok(files)
}
