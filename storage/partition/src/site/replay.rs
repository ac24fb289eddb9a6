//! Applies entries of the other site's log.

use roost_model::file::{BlockRecord, FileContent, UploadId};
use roost_model::{Level, Record, Timestamp, codec};

use super::apply_each;
use crate::context::Context;
use crate::error::PartitionError;
use crate::log_entry::LogEntry;
use crate::op::{AppendEvents, ChangeSite, FileOperation};
use crate::operation::{Operation, OperationBatch, OperationError};
use crate::rules::ApplyRules;
use crate::table::site::SiteMode;

/// Bytes that a log entry names. They are not in the log, so a standby copies them before it replays the entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FileWrite {
    Stage {
        upload: UploadId,
        block: BlockRecord,
        size: u64,
    },
    Commit(FileContent),
}

/// The entries that a replay applies. All are decoded before the first is applied, so that a refusal changes nothing.
struct Plan {
    batches: Vec<(Level, OperationBatch)>,
    /// The index of the last entry, which may have no batch.
    last_index: u64,
    end: Option<LogEnd>,
}

/// How an entry ends the part of the other site's log that can be replayed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum LogEnd {
    /// The entry is the last one before a planned failover to this site.
    Sealed,
    /// The other site has stopped or forked its partition, or sealed it for another epoch. The entry is not replayed.
    Diverged,
}

/// Applies a [`ChangeSite::Replay`], and returns whether it has succeeded.
pub(super) fn apply(
    epoch: u64,
    first_index: u64,
    entries: &[LogEntry],
    page_time: Option<Timestamp>,
    context: &mut Context<'_>,
) -> Result<bool, PartitionError> {
    let SiteMode::Following {
        applied,
        replicated_at,
        is_sealed: false,
        ..
    } = context.site
    else {
        return Ok(false);
    };
    let preceding = first_index.saturating_sub(1);
    let last_index = applied.unwrap_or(preceding);
    let is_consecutive = (0..)
        .zip(entries)
        .all(|(offset, entry)| first_index.checked_add(offset) == Some(entry.position.index));
    if context.site.epoch() != epoch || preceding > last_index || !is_consecutive {
        return Ok(false);
    }
    let Some(plan) = Plan::new(entries, last_index, epoch, context.rules.level) else {
        return Ok(false);
    };
    if applied.is_none() {
        // The other site has been promoted, so it has read this site's log up to the seal.
        context.delete_slots()?;
    }
    let mut replayed = entries.iter().rev().filter(|entry| {
        last_index < entry.position.index && entry.position.index <= plan.last_index
    });
    let digest = replayed.find_map(LogEntry::digest);
    // A digest from before this site's seal refers to the log of an earlier epoch.
    if digest.is_some() || applied.is_none() {
        context.set_last_replayed(digest);
    }
    apply_batches(plan.batches, context)?;
    let page_time = page_time.filter(|_| plan.end != Some(LogEnd::Diverged));
    context.set_site_mode(SiteMode::Following {
        epoch,
        applied: Some(plan.last_index),
        replicated_at: page_time.map_or(replicated_at, |time| time.max(replicated_at)),
        is_sealed: plan.end == Some(LogEnd::Sealed),
        is_base: false,
    });
    Ok(true)
}

/// Applies each batch as the other site did, apart from the operations that change that site's own rows.
fn apply_batches(
    batches: Vec<(Level, OperationBatch)>,
    context: &mut Context<'_>,
) -> Result<(), PartitionError> {
    let outer = (context.at, context.rules, context.hub.take());
    for (level, batch) in batches {
        context.rules = ApplyRules::at(level);
        apply_each(batch, true, context, |operation, context| {
            if matches!(operation, Operation::ChangeSlot(_)) {
                Ok(Err(OperationError::Skipped))
            } else {
                operation.apply(context)
            }
        })?;
    }
    (context.at, context.rules, context.hub) = outer;
    Ok(())
}

// === impl Plan ===

impl Plan {
    /// Plans the entries after `applied`. Returns `None` if one is not replayable, or the first has diverged.
    fn new(entries: &[LogEntry], applied: u64, epoch: u64, level: Level) -> Option<Self> {
        let mut plan = Self {
            batches: Vec::new(),
            last_index: applied,
            end: None,
        };
        for entry in entries {
            if entry.position.index <= applied {
                continue;
            }
            if let Some((entry_level, batch)) = entry.decode_for_replay(level).ok()? {
                let ends = batch.operations.iter();
                plan.end = ends
                    .filter_map(|operation| LogEnd::of(operation, epoch))
                    .max();
                if plan.end == Some(LogEnd::Diverged) {
                    return (plan.last_index > applied).then_some(plan);
                }
                plan.batches.push((entry_level, batch));
            }
            plan.last_index = entry.position.index;
            if plan.end.is_some() {
                break;
            }
        }
        Some(plan)
    }
}

// === impl LogEnd ===

impl LogEnd {
    /// Classifies an operation of a site that accepts writes in the epoch `current`. That site ignores the operations of
    /// earlier epochs, and so does a replay.
    fn of(operation: &Operation, current: u64) -> Option<Self> {
        let Operation::ChangeSite(change) = operation else {
            return None;
        };
        match **change {
            ChangeSite::Seal { epoch, .. } if current.checked_add(1) == Some(epoch) => {
                Some(Self::Sealed)
            }
            ChangeSite::Seal { epoch, .. }
            | ChangeSite::Promote {
                epoch,
                is_forced: true,
                ..
            } if epoch > current => Some(Self::Diverged),
            ChangeSite::Stop { epoch } if epoch >= current => Some(Self::Diverged),
            _ => None,
        }
    }
}

// === impl FileWrite ===

impl FileWrite {
    fn of(operation: &Operation) -> Option<Self> {
        let Operation::FileOperation(change) = operation else {
            return None;
        };
        match **change {
            FileOperation::Stage {
                upload,
                block,
                size,
                ..
            } => Some(Self::Stage {
                upload,
                block,
                size,
            }),
            FileOperation::Commit(ref commit) => Some(Self::Commit(commit.content)),
            _ => None,
        }
    }
}

// === impl LogEntry ===

impl LogEntry {
    /// Checks that a cluster at `level` can replay the entry, and returns the blocks and contents that it names.
    ///
    /// # Errors
    /// Returns the reason if the entry needs a higher level or is malformed.
    pub fn check_replayable(&self, level: Level) -> Result<Vec<FileWrite>, String> {
        let decoded = self.decode_for_replay(level)?;
        Ok(decoded.map_or_else(Vec::new, |(_, batch)| {
            batch.operations.iter().filter_map(FileWrite::of).collect()
        }))
    }

    /// Returns the entry's level and batch, if it has one. The result is the same in every release that supports
    /// `level`, and nothing in the batch can stop a replica.
    fn decode_for_replay(&self, level: Level) -> Result<Option<(Level, OperationBatch)>, String> {
        let Some(entry_level) = codec::version(&self.command).map(Level) else {
            return Ok(None);
        };
        let index = self.position.index;
        let require = |needed: Level| {
            if needed <= level {
                return Ok(());
            }
            Err(format!(
                "entry {index} needs level {needed}, but this cluster has level {level}: upgrade the standby's cluster"
            ))
        };
        require(entry_level)?;
        let batch = OperationBatch::decode_shared(level, &self.command)
            .map_err(|error| format!("entry {index} cannot be read: {error}"))?;
        for operation in &batch.operations {
            // `level` is below the floor in an old log, whose replays must still succeed.
            if operation.level() > Level::FLOOR {
                require(operation.level())?;
            }
            if matches!(operation, Operation::AppendEvents(append) if !is_well_formed(append)) {
                return Err(format!("entry {index} holds malformed events"));
            }
        }
        Ok(Some((entry_level, batch)))
    }
}

fn is_well_formed(append: &AppendEvents) -> bool {
    let mut rest = append.records.clone();
    (0..append.count).all(|_| matches!(Record::split(&mut rest), Ok(Some(_)))) && rest.is_empty()
}
