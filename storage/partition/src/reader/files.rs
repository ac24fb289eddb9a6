//! Files, uploads and file notifications.

use bincode::Decode;
use roost_model::file::{FileName, FileNotification, FileTotals, StoredFile, Upload, UploadId};
use roost_model::{ETag, Timestamp};

use super::Reader;
use crate::error::PartitionError;
use crate::table::PARTITION;
use crate::table::file::{self, Counters, Kind, NOTIFICATION_WINDOW};
use crate::table::rows::Rows;

/// Two numbers that tell a replica whether the rows of files have changed in a way that concerns its disk.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct FileMarks {
    /// The entity tag of the newest commit.
    pub last_etag: ETag,
    /// Grows whenever bytes may have become garbage.
    pub releases: u64,
}

/// All of these fail on a database error or a damaged row.
impl Reader {
    pub fn file_totals(&self) -> Result<FileTotals, PartitionError> {
        self.read(|rows, _| Ok(counters(rows)?.totals))
    }

    pub fn file_marks(&self) -> Result<FileMarks, PartitionError> {
        let counters = self.read(|rows, _| counters(rows))?;
        Ok(FileMarks {
            last_etag: counters.last_etag,
            releases: counters.releases,
        })
    }

    pub fn upload(&self, id: UploadId) -> Result<Option<Upload>, PartitionError> {
        self.read(|rows, _| get(rows, &Kind::Upload.tail(id.as_bytes())))
    }

    pub fn file(&self, name: &FileName) -> Result<Option<StoredFile>, PartitionError> {
        self.read(|rows, _| get(rows, &file::name_tail(name)))
    }

    /// The file that has this upload's bytes on the nodes.
    pub fn local_file(&self, upload: UploadId) -> Result<Option<StoredFile>, PartitionError> {
        self.read(|rows, _| {
            let name: Option<FileName> = get(rows, &Kind::Local.tail(upload.as_bytes()))?;
            name.map_or(Ok(None), |name| get(rows, &file::name_tail(&name)))
        })
    }

    /// The first files after `after` whose names begin with `prefix`, in the order of their bytes.
    pub fn files(
        &self,
        prefix: &str,
        after: Option<&FileName>,
        most: usize,
    ) -> Result<Vec<StoredFile>, PartitionError> {
        let first = Kind::File.tail(prefix.as_bytes());
        // No byte of UTF-8 is 0xff.
        let to = [&first[..], &[u8::MAX]].concat();
        let next = after.map(|name| [&file::name_tail(name)[..], &[0]].concat());
        let from = next.unwrap_or_default().max(first).min(to.clone());
        self.read(|rows, _| {
            let found = rows.scan(PARTITION, &from, &to).take(most);
            found.map(|row| file::decode(&row?.1)).collect()
        })
    }

    /// The files that were committed next after the one with this tag.
    pub fn files_after(&self, etag: ETag, most: usize) -> Result<Vec<StoredFile>, PartitionError> {
        self.read(|rows, _| indexed(rows, Kind::Commit, etag, most))
    }

    /// As [`Reader::files_after`], of the files that an object store would get.
    pub fn uncopied_files_after(
        &self,
        etag: ETag,
        most: usize,
    ) -> Result<Vec<StoredFile>, PartitionError> {
        self.read(|rows, _| indexed(rows, Kind::Uncopied, etag, most))
    }

    /// The first uploads that have expired from `from` to `at`.
    pub fn expired_uploads(
        &self,
        from: Timestamp,
        at: Timestamp,
        most: usize,
    ) -> Result<Vec<UploadId>, PartitionError> {
        let to = file::past_ids(&Kind::Expiry.numbered(at.0));
        let from = Kind::Expiry.numbered(from.min(at).0);
        self.read(|rows, _| {
            let found = rows.scan(PARTITION, &from, &to).take(most);
            found.map(|row| file::id_of(&row?.0)).collect()
        })
    }

    /// Whether one of the notifications that are next in turn meets a condition.
    pub fn has_file_notification(
        &self,
        is_wanted: impl Fn(&FileNotification) -> bool,
    ) -> Result<bool, PartitionError> {
        self.read(|rows, _| {
            let from = Kind::Notification.numbered(counters(rows)?.first_notification);
            let window = rows.scan(PARTITION, &from, &Kind::Notification.end());
            for row in window.take(NOTIFICATION_WINDOW) {
                if is_wanted(&file::decode(&row?.1)?) {
                    return Ok(true);
                }
            }
            Ok(false)
        })
    }
}

fn counters(rows: &Rows) -> Result<Counters, PartitionError> {
    Ok(get(rows, &Kind::Counters.tail(&[]))?.unwrap_or_default())
}

fn get<T: Decode<()>>(rows: &Rows, tail: &[u8]) -> Result<Option<T>, PartitionError> {
    let value = rows.get(PARTITION, tail)?;
    value.as_deref().map(file::decode).transpose()
}

/// Passes over a file that is replaced between the two reads; its new tag comes later.
fn indexed(
    rows: &Rows,
    index: Kind,
    after: ETag,
    most: usize,
) -> Result<Vec<StoredFile>, PartitionError> {
    let mut files = Vec::new();
    let from = index.numbered(after.0.saturating_add(1));
    for row in rows.scan(PARTITION, &from, &index.end()) {
        let (tail, name) = row?;
        let etag = ETag(file::number_of(&tail)?);
        let found: Option<StoredFile> = get(rows, &file::name_tail(&file::decode(&name)?))?;
        files.extend(found.filter(|file| file.etag == etag));
        if files.len() >= most {
            break;
        }
    }
    Ok(files)
}
