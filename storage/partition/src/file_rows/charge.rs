//! Accounts for the [`FileOverhead`] of each upload and its file. Uploads from before level 7 have no [`Charge`].

use roost_model::file::{FileOverhead, Upload, UploadId};

use super::{FileRows, adjust};
use crate::error::PartitionError;
use crate::rules::ApplyRules;
use crate::table::PARTITION;
use crate::table::file::{self, Charge, Kind, StagedBlocks};

/// The minimum space that a block takes on disk.
const PAGE_BYTES: u64 = 4096;
/// The estimated size of an upload's or file's rows, without its name and headers.
const ROW_BYTES: u64 = 256;
/// The maximum number of uploads that one eviction considers.
const EVICTION_WINDOW: usize = 1024;

impl FileRows<'_, '_> {
    /// Starts accounting for an upload if necessary, and adds a block of this size, if any.
    pub(crate) fn charge(
        &mut self,
        upload: &Upload,
        block: Option<u64>,
    ) -> Result<(), PartitionError> {
        let mut charge = self.charge_of(upload.id)?.unwrap_or_else(|| Charge {
            name: upload.name.clone(),
            written: 0,
            padding: 0,
            overhead: FileOverhead::default(),
        });
        if let Some(size) = block {
            adjust(&mut charge.written, size, true);
            self.tx.file_bytes_written += size;
            adjust(&mut charge.padding, PAGE_BYTES.saturating_sub(size), true);
        }
        self.put_charge(upload.id, charge)
    }

    /// Frees the uncommitted blocks of ended uploads, oldest first, until at least `bytes` bytes are freed.
    pub(crate) fn evict_staged(
        &mut self,
        mut bytes: u64,
        rules: ApplyRules,
    ) -> Result<(), PartitionError> {
        let from = Kind::Staged.suffix(&[]);
        let mut candidates: Vec<StagedBlocks> = Vec::new();
        for row in self
            .tx
            .rows(PARTITION, &from, &Kind::Staged.end())
            .take(EVICTION_WINDOW)
        {
            candidates.push(file::decode(&row?.1)?);
        }
        candidates.sort_by_key(|staged| (staged.expires_at, staged.staged_at));
        for staged in candidates {
            if bytes > 0
                && self
                    .upload(staged.upload)?
                    .is_none_or(|upload| upload.is_finished)
            {
                let charge = self.charge_of(staged.upload)?;
                adjust(
                    &mut bytes,
                    charge.map_or(0, |charge| charge.overhead.block_bytes),
                    false,
                );
                self.drop_staged(&staged, rules)?;
            }
        }
        Ok(())
    }

    /// Recomputes the overhead of an upload after a change of its row, its staged blocks or its file.
    pub(super) fn update_charge(&mut self, id: UploadId) -> Result<(), PartitionError> {
        self.charge_of(id)?
            .map_or(Ok(()), |charge| self.put_charge(id, charge))
    }

    fn charge_of(&self, id: UploadId) -> Result<Option<Charge>, PartitionError> {
        self.get(&Kind::Charge.suffix(id.as_bytes()))
    }

    fn put_charge(&mut self, id: UploadId, mut charge: Charge) -> Result<(), PartitionError> {
        let upload = self.upload(id)?;
        let stored = self
            .file(&charge.name)?
            .filter(|stored| stored.content.upload == id);
        let local = stored.as_ref().filter(|stored| stored.object.is_none());
        let listed = local.map_or(0, |stored| stored.content.size);
        self.tx.file_bytes_written += listed.saturating_sub(charge.written);
        charge.written = charge.written.max(listed);

        let is_staged = self.staged(id)?.is_some();
        let keeps_blocks = is_staged || upload.as_ref().is_some_and(|upload| !upload.is_finished);
        let mut overhead = FileOverhead::default();
        if keeps_blocks {
            overhead.block_bytes = charge.written - listed;
        }
        if upload.is_some() || is_staged || stored.is_some() {
            let headers = stored.as_ref().map_or(0, |stored| stored.headers.size());
            overhead.metadata_bytes = ROW_BYTES + (charge.name.as_str().len() + headers) as u64;
        }
        if keeps_blocks || local.is_some() {
            let file_padding = local.map_or(0, |_| PAGE_BYTES.saturating_sub(listed));
            adjust(
                &mut overhead.metadata_bytes,
                charge.padding.max(file_padding),
                true,
            );
        }

        let suffix = Kind::Overhead.suffix(&[]);
        let mut sum: FileOverhead = self.get(&suffix)?.unwrap_or_default();
        for (part, is_added) in [(charge.overhead, false), (overhead, true)] {
            adjust(&mut sum.block_bytes, part.block_bytes, is_added);
            adjust(&mut sum.metadata_bytes, part.metadata_bytes, is_added);
        }
        self.set(&suffix, file::encode(&sum), sum.total() > 0);
        charge.overhead = overhead;
        self.set(
            &Kind::Charge.suffix(id.as_bytes()),
            file::encode(&charge),
            overhead.total() > 0,
        );
        Ok(())
    }
}
