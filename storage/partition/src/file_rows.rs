//! Updates the [rows that describe files](crate::table::file), together with their indexes and counters.

mod charge;

use bincode::Decode;
use roost_model::Timestamp;
use roost_model::credential::DeviceCredential;
use roost_model::file::{
    BlockRecord, FileName, FileNotification, StoredFile, Upload, UploadId, Uploader,
};

use crate::error::PartitionError;
use crate::rules::ApplyRules;
use crate::table::PARTITION;
use crate::table::file::{self, Counters, Kind, StagedBlocks};
use crate::transaction::Transaction;

/// The maximum number of block records per hash bucket. It is well above one bucket's share of the 100,000 blocks that
/// an upload may have.
const MAX_BUCKET_RECORDS: usize = 1024;

/// Access to the file rows within one transaction. [`FileRows::save`] writes the counters.
pub(crate) struct FileRows<'t, 'a> {
    tx: &'t mut Transaction<'a>,
    pub(crate) counters: Counters,
}

impl<'t, 'a> FileRows<'t, 'a> {
    pub(crate) fn open(tx: &'t mut Transaction<'a>) -> Result<Self, PartitionError> {
        let mut rows = Self {
            tx,
            counters: Counters::default(),
        };
        rows.counters = rows.get(&Kind::Counters.suffix(&[]))?.unwrap_or_default();
        Ok(rows)
    }

    pub(crate) fn save(self) {
        let counters = file::encode(&self.counters);
        self.tx
            .put(PARTITION, &Kind::Counters.suffix(&[]), counters);
    }

    pub(crate) fn upload(&self, id: UploadId) -> Result<Option<Upload>, PartitionError> {
        self.get(&Kind::Upload.suffix(id.as_bytes()))
    }

    pub(crate) fn file(&self, name: &FileName) -> Result<Option<StoredFile>, PartitionError> {
        self.get(&file::name_suffix(name))
    }

    pub(crate) fn notification(
        &self,
        number: u64,
    ) -> Result<Option<FileNotification>, PartitionError> {
        self.get(&Kind::Notification.numbered(number))
    }

    /// Returns the oldest notifications, with their numbers.
    pub(crate) fn notifications(
        &self,
    ) -> impl Iterator<Item = Result<(u64, FileNotification), PartitionError>> + use<'_, 't, 'a>
    {
        let from = Kind::Notification.numbered(self.counters.first_notification);
        let rows = self.tx.rows(PARTITION, &from, &Kind::Notification.end());
        rows.map(|row| {
            let (suffix, value) = row?;
            Ok((file::number_of(&suffix)?, file::decode(&value)?))
        })
    }

    /// Returns the ids of a device's unfinished uploads.
    pub(crate) fn uploads_of(&self, uploader: &Uploader) -> Result<Vec<UploadId>, PartitionError> {
        let from = file::device_suffix(Kind::OfDevice, uploader);
        let rows = self.tx.rows(PARTITION, &from, &file::end_of_ids(&from));
        rows.map(|row| file::id_of(&row?.0)).collect()
    }

    pub(crate) fn put_upload(&mut self, upload: &Upload) -> Result<(), PartitionError> {
        if let Some(before) = self.upload(upload.id)? {
            self.index_upload(&before, false);
        }
        self.index_upload(upload, true);
        self.update_charge(upload.id)
    }

    /// Finishes the uploads of a deleted device, and frees their uncommitted blocks.
    pub(crate) fn end_uploads_of(mut self, uploader: &Uploader) -> Result<(), PartitionError> {
        if self.counters == Counters::default() {
            return Ok(());
        }
        for id in self.uploads_of(uploader)? {
            let Some(mut upload) = self.upload(id)? else {
                continue;
            };
            upload.is_finished = true;
            self.put_upload(&upload)?;
            match self.file(&upload.name)? {
                // Reindex the file, which may now be copied to an object store.
                Some(stored) if stored.content.upload == id => self.put_file(&stored)?,
                _ => self.counters.releases += 1,
            }
        }
        for staged in self.staged_of(uploader)? {
            self.remove_staged(&staged)?;
        }
        self.save();
        Ok(())
    }

    pub(crate) fn remove_upload(&mut self, upload: &Upload) -> Result<(), PartitionError> {
        self.index_upload(upload, false);
        self.update_charge(upload.id)?;
        for kind in [Kind::UrlExpiry, Kind::Credential] {
            let suffix = kind.suffix(upload.id.as_bytes());
            if self.tx.get(PARTITION, &suffix)?.is_some() {
                self.tx.delete(PARTITION, &suffix);
            }
        }
        Ok(())
    }

    /// Records the credential of an upload, which must exist.
    pub(crate) fn put_credential(&mut self, id: UploadId, credential: &DeviceCredential) {
        self.tx.put(
            PARTITION,
            &Kind::Credential.suffix(id.as_bytes()),
            file::encode(credential),
        );
    }

    /// Postpones an upload's expiry, but not that of its URL.
    pub(crate) fn extend_upload(
        &mut self,
        upload: &mut Upload,
        expires_at: Timestamp,
    ) -> Result<(), PartitionError> {
        let url_expiry = Kind::UrlExpiry.suffix(upload.id.as_bytes());
        if self.get::<Timestamp>(&url_expiry)?.is_none() {
            self.tx
                .put(PARTITION, &url_expiry, file::encode(&upload.expires_at));
        }
        upload.expires_at = upload.expires_at.max(expires_at);
        self.put_upload(upload)
    }

    pub(crate) fn staged(&self, id: UploadId) -> Result<Option<StagedBlocks>, PartitionError> {
        self.get(&Kind::Staged.suffix(id.as_bytes()))
    }

    /// Returns a device's staged (uploaded but uncommitted) blocks, for all file names.
    pub(crate) fn staged_of(
        &self,
        uploader: &Uploader,
    ) -> Result<Vec<StagedBlocks>, PartitionError> {
        let from = file::device_suffix(Kind::StagedOfDevice, uploader);
        let mut found = Vec::new();
        for row in self.tx.rows(PARTITION, &from, &file::end_of_ids(&from)) {
            found.extend(self.staged(file::id_of(&row?.0)?)?);
        }
        Ok(found)
    }

    pub(crate) fn put_staged(&mut self, staged: &StagedBlocks) -> Result<(), PartitionError> {
        if let Some(before) = self.staged(staged.upload)? {
            self.index_staged(&before, false);
        }
        self.index_staged(staged, true);
        Ok(())
    }

    /// Removes staged blocks that their device may still count on. They may have replaced blocks of the stored file, so
    /// the file is marked until its next commit.
    pub(crate) fn drop_staged(
        &mut self,
        staged: &StagedBlocks,
        rules: ApplyRules,
    ) -> Result<(), PartitionError> {
        if rules.marks_dropped_blocks && self.file(&staged.name)?.is_some() {
            let suffix = file::dropped_blocks_suffix(&staged.name);
            self.tx.put(PARTITION, &suffix, Vec::new());
        }
        self.remove_staged(staged)
    }

    /// Removes the mark of [`FileRows::drop_staged`].
    pub(crate) fn forget_dropped_blocks(&mut self, name: &FileName) -> Result<(), PartitionError> {
        let suffix = file::dropped_blocks_suffix(name);
        if self.tx.get(PARTITION, &suffix)?.is_some() {
            self.tx.delete(PARTITION, &suffix);
        }
        Ok(())
    }

    pub(crate) fn remove_staged(&mut self, staged: &StagedBlocks) -> Result<(), PartitionError> {
        // An open upload keeps its blocks.
        let has_ended = self
            .upload(staged.upload)?
            .is_none_or(|upload| upload.is_finished);
        self.counters.releases += u64::from(has_ended);
        self.index_staged(staged, false);
        let from = Kind::BlockRecords.suffix(staged.upload.as_bytes());
        let mut buckets: Vec<u8> = Vec::new();
        for row in self.tx.rows(PARTITION, &from, &file::end_of_ids(&from)) {
            buckets.extend(row?.0.last().copied());
        }
        for bucket in buckets {
            self.tx
                .delete(PARTITION, &file::bucket_suffix(staged.upload, bucket));
        }
        self.update_charge(staged.upload)
    }

    /// Adds a block to its upload's overhead, unless it is already recorded, and keeps the newest record for its id.
    /// Returns `false` if the block's bucket is full.
    pub(crate) fn record_block(
        &mut self,
        upload: &Upload,
        block: BlockRecord,
        size: u64,
    ) -> Result<bool, PartitionError> {
        let suffix = file::bucket_suffix(upload.id, block.id_hash.to_le_bytes()[0]);
        let mut records: Vec<BlockRecord> = self.get(&suffix)?.unwrap_or_default();
        match records
            .iter()
            .position(|record| record.id_hash == block.id_hash)
        {
            Some(index) if records[index] == block => return Ok(true),
            Some(index) => records[index] = records[index].max(block),
            None if records.len() < MAX_BUCKET_RECORDS => records.push(block),
            None => return Ok(false),
        }
        self.tx.put(PARTITION, &suffix, file::encode(&records));
        self.charge(upload, Some(size))?;
        Ok(true)
    }

    /// Adds or replaces a file. Store its upload first: indexing depends on whether that is finished.
    pub(crate) fn put_file(&mut self, stored: &StoredFile) -> Result<(), PartitionError> {
        if let Some(before) = self.file(&stored.name)? {
            self.index_file(&before, false)?;
            if before.content.upload != stored.content.upload {
                self.update_charge(before.content.upload)?;
            }
            let is_released = before.content != stored.content || before.object != stored.object;
            self.counters.releases += u64::from(is_released);
        }
        self.counters.last_etag = self.counters.last_etag.max(stored.etag);
        self.index_file(stored, true)?;
        self.update_charge(stored.content.upload)
    }

    pub(crate) fn remove_file(&mut self, stored: &StoredFile) -> Result<(), PartitionError> {
        self.counters.releases += 1;
        self.forget_dropped_blocks(&stored.name)?;
        self.index_file(stored, false)?;
        self.update_charge(stored.content.upload)
    }

    /// Adds a notification at the end of the queue.
    pub(crate) fn push_notification(&mut self, notification: &FileNotification) {
        self.put_notification(self.counters.next_notification, notification);
        self.counters.next_notification += 1;
        self.counters.totals.notifications += 1;
    }

    pub(crate) fn put_notification(&mut self, number: u64, notification: &FileNotification) {
        let suffix = Kind::Notification.numbered(number);
        self.tx.put(PARTITION, &suffix, file::encode(notification));
    }

    /// Removes a notification, which must exist.
    pub(crate) fn remove_notification(&mut self, number: u64) -> Result<(), PartitionError> {
        self.tx
            .delete(PARTITION, &Kind::Notification.numbered(number));
        adjust(&mut self.counters.totals.notifications, 1, false);
        if number == self.counters.first_notification {
            let first = self.notifications().next().transpose()?;
            let next = self.counters.next_notification;
            self.counters.first_notification = first.map_or(next, |(number, _)| number);
        }
        Ok(())
    }

    fn index_upload(&mut self, upload: &Upload, is_added: bool) {
        let id = upload.id.as_bytes();
        self.set(&Kind::Upload.suffix(id), file::encode(upload), is_added);
        let expiry = file::expiry_suffix(upload.expires_at, upload.id);
        self.set(&expiry, file::encode(&()), is_added);
        if upload.is_finished {
            return;
        }
        adjust(&mut self.counters.totals.open_uploads, 1, is_added);
        if let Some(uploader) = &upload.uploader {
            let suffix = [&file::device_suffix(Kind::OfDevice, uploader)[..], id].concat();
            self.set(&suffix, file::encode(&()), is_added);
        }
    }

    fn index_staged(&mut self, staged: &StagedBlocks, is_added: bool) {
        let id = staged.upload.as_bytes();
        self.set(&Kind::Staged.suffix(id), file::encode(staged), is_added);
        let device = file::device_suffix(Kind::StagedOfDevice, &staged.uploader);
        self.set(&[&device[..], id].concat(), file::encode(&()), is_added);
        self.set(
            &file::staged_expiry_suffix(staged),
            file::encode(&()),
            is_added,
        );
    }

    fn index_file(&mut self, stored: &StoredFile, is_added: bool) -> Result<(), PartitionError> {
        let name = file::encode(&stored.name);
        let content = stored.content;
        self.set(
            &file::name_suffix(&stored.name),
            file::encode(stored),
            is_added,
        );
        self.set(
            &Kind::Commit.numbered(stored.etag.0),
            name.clone(),
            is_added,
        );
        let totals = &mut self.counters.totals;
        adjust(&mut totals.files, 1, is_added);
        let withheld = stored.withholds_notification.into();
        adjust(&mut totals.withheld_notifications, withheld, is_added);
        if stored.object.is_some() {
            adjust(&mut totals.object_bytes, content.size, is_added);
            return Ok(());
        }
        adjust(&mut totals.local_bytes, content.size, is_added);
        self.set(
            &Kind::Local.suffix(content.upload.as_bytes()),
            name.clone(),
            is_added,
        );
        // An open upload may commit its blocks again, so its file stays on the nodes.
        let uncopied = Kind::Uncopied.numbered(stored.etag.0);
        let is_uncopied = if is_added {
            let upload = self.upload(content.upload)?;
            stored.device.is_some() && upload.is_none_or(|upload| upload.is_finished)
        } else {
            self.tx.get(PARTITION, &uncopied)?.is_some()
        };
        if is_uncopied {
            self.set(&uncopied, name, is_added);
            adjust(&mut self.counters.totals.uncopied_files, 1, is_added);
        }
        Ok(())
    }

    fn get<T: Decode<()>>(&self, suffix: &[u8]) -> Result<Option<T>, PartitionError> {
        let value = self.tx.get(PARTITION, suffix)?;
        value.as_deref().map(file::decode).transpose()
    }

    fn set(&mut self, suffix: &[u8], value: Vec<u8>, is_added: bool) {
        if is_added {
            self.tx.put(PARTITION, suffix, value)
        } else {
            self.tx.delete(PARTITION, suffix)
        }
    }
}

/// Adds or subtracts `by`. Saturates, because a restored backup's counters may not match its rows.
fn adjust(counter: &mut u64, by: u64, is_added: bool) {
    *counter = if is_added {
        counter.saturating_add(by)
    } else {
        counter.saturating_sub(by)
    };
}
