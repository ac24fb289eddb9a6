//! Moves each file from its old partition (the source) to the new partition that its name maps to (the target).
//!
//! Files are ordered by entity tag, which two sources may share. They are therefore sorted by time in the target's index
//! table, which is not exported, and committed again in that order.

use roost_model::file::{FileContent, FileName, FileOverhead, StoredFile};

use crate::error::PartitionError;
use crate::file_rows::FileRows;
use crate::table::file::{self, Charge, Counters, Kind};
use crate::table::partition_row::PartitionRow;
use crate::table::rows::Rows;
use crate::table::{INDEX, PARTITION};
use crate::transaction::Transaction;

/// Stages the files of a source in their targets, where [`commit`] then stores them.
pub(super) fn stage(source: &Rows, targets: &[Rows]) -> Result<(), PartitionError> {
    for row in source.scan(PARTITION, &Kind::File.suffix(&[]), &Kind::File.end()) {
        let (suffix, value) = row?;
        let stored: StoredFile = file::decode(&value)?;
        let target = &targets[usize::from(stored.name.partition(targets.len() as u16).get())];
        let order = [
            &stored.modified_at.0.to_be_bytes()[..],
            &stored.etag.0.to_be_bytes()[..],
            &suffix[..],
        ]
        .concat();
        target.put(INDEX, &order, &value)?;
        let suffix = Kind::Charge.suffix(stored.content.upload.as_bytes());
        if let Some(charge) = source.get(PARTITION, &suffix)? {
            let mut charge: Charge = file::decode(&charge)?;
            // Reset the overhead, so that `commit` adds all of it to the target's total.
            charge.overhead = FileOverhead::default();
            target.put(PARTITION, &suffix, &file::encode(&charge))?;
        }
    }
    Ok(())
}

/// Stores a target's files with new entity tags. `source` is the old partition with the same number, whose
/// notifications the target inherits.
pub(super) fn commit(
    target: &Rows,
    source: Option<&Rows>,
    row: &mut PartitionRow,
) -> Result<(), PartitionError> {
    let suffix = Kind::Counters.suffix(&[]);
    if let Some(source) = source
        && let Some(before) = source.get(PARTITION, &suffix)?
    {
        let before: Counters = file::decode(&before)?;
        let mut counters = Counters {
            totals: Default::default(),
            ..before
        };
        counters.totals.notifications = before.totals.notifications;
        target.put(PARTITION, &suffix, &file::encode(&counters))?;
    }
    for staged in target.scan_from(INDEX, &[]) {
        let mut stored: StoredFile = file::decode(&staged?.1)?;
        stored.etag = row.next_etag();
        let mut tx = Transaction::new(target);
        let mut files = FileRows::open(&mut tx)?;
        files.put_file(&stored)?;
        files.save();
        target.store.write(tx.into_batch())?;
    }
    Ok(())
}

/// Returns the name of the file that has this content.
pub(super) fn name_of(
    source: &Rows,
    content: &FileContent,
) -> Result<Option<FileName>, PartitionError> {
    let name = source.get(PARTITION, &Kind::Local.suffix(content.upload.as_bytes()))?;
    name.as_deref().map(file::decode).transpose()
}
