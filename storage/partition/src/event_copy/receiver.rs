//! Stages the pages of a copy.

use std::mem::{replace, take};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use roost_engine::{Batch, BulkWriter, StateStore};
use roost_model::{SequenceNumber, codec};

use super::held::CopyPlan;
use crate::error::{PartitionError, SnapshotError};
use crate::position::Position;
use crate::shared::{Published, Shared};
use crate::staging::Claim;
use crate::table::prefix::Prefix;
use crate::table::rows::Rows;
use crate::table::staged::StagedEvents;
use crate::table::{EVENT, PARTITION, event, window};
use crate::{chunk, page};

/// Received events are stored after this many uncompressed bytes. A crash loses at most two such steps.
const STEP_BYTES: usize = 64 << 20;

#[derive(Debug)]
pub(crate) struct EventReceiver {
    store: StateStore,
    shared: Arc<Shared>,
    pub(crate) claim: Claim,
    /// Its range of older events shrinks as they arrive.
    plan: CopyPlan,
    /// Includes the events in `files`, which are not stored yet.
    staged: StagedEvents,
    pub(crate) prefix: Prefix,
    directory: PathBuf,
    files: BulkWriter,
    index: Batch,
    pending_bytes: usize,
    steps: u64,
}

impl EventReceiver {
    /// Keeps the events that `plan` reuses, deletes all other staged ones, and ends any earlier copy.
    pub(crate) fn begin(
        store: &StateStore,
        shared: &Arc<Shared>,
        directory: &Path,
        plan: &[u8],
    ) -> Result<Self, PartitionError> {
        let (_, plan) = codec::decode::<CopyPlan>(CopyPlan::VERSION, plan)
            .map_err(|_| SnapshotError::Malformed)?;
        let mut staging = shared.staging.lock();
        if staging.is_closed || staging.is_complete() {
            return Err(SnapshotError::Stale.into());
        }
        let Published { prefix, row } = shared.published();
        let rows = Rows {
            store: store.clone(),
            prefix,
        };
        let mut staged = StagedEvents {
            copy: prefix.copy().saturating_add(1),
            range: plan.events.start..plan.first(),
        };
        if let Some(probe) = &plan.reused {
            // The replica may have changed since it described its events.
            let (view, own_end) = staging.view(&rows, &row)?;
            let is_usable = view.sealed_events().start <= plan.older.end
                && own_end.is_none_or(|end| end <= plan.first() && plan.older.is_empty())
                // A hub that was restored from a base of release 0.6 has plain rows where its source has packs.
                && view.can_begin_at(plan.older.end)?;
            let own = probe.find_in(&view)?;
            if !is_usable || own.is_none_or(|own| own.ends_window && !probe.ends_window) {
                return Err(SnapshotError::Stale.into());
            }
            staged.copy = staging.held(&rows, &row)?.copy;
            staged.range.start = view.sealed_events().start;
        }
        staging.replace(&rows, &row, Some(staged.clone()), true)?;
        let directory = directory.join("events");
        Ok(Self {
            store: store.clone(),
            shared: Arc::clone(shared),
            claim: staging.claim(),
            plan,
            prefix: Prefix::new(prefix.group(), staged.copy),
            staged,
            files: store.bulk_writer(&directory)?,
            directory,
            index: Batch::default(),
            pending_bytes: 0,
            steps: 0,
        })
    }

    /// Returns the estimated sizes of the reused events and of the whole snapshot.
    pub(crate) fn planned_bytes(&self) -> (u64, u64) {
        (self.plan.reused_bytes, self.plan.total_bytes)
    }

    /// Adds the next page. After an error, the receiver must be dropped.
    pub(crate) fn push(&mut self, mut page: Bytes) -> Result<(), PartitionError> {
        self.pending_bytes += page::unpacked_len(&page);
        let is_older = !self.plan.older.is_empty();
        while let Some((table, suffix, value)) = chunk::take_row(&mut page)? {
            let key = self.prefix.key(&suffix);
            if usize::from(table) == EVENT.0 {
                let next = if is_older {
                    &mut self.plan.older.start
                } else {
                    &mut self.staged.range.end
                };
                event::advance(next, &suffix, &value)?;
                self.files.put(EVENT, &key, &value)?;
            } else {
                window::check(&suffix, &value)?;
                self.index.put(PARTITION, &key, &value);
            }
        }
        let mut is_last = self.plan.older.is_empty();
        if is_last && is_older {
            self.staged.range.start = self.staged.range.start.min(self.plan.events.start);
        } else {
            is_last &= self.staged.range.end == self.plan.events.end;
        }
        if is_last || self.pending_bytes >= STEP_BYTES {
            self.store_pending()?;
        }
        Ok(())
    }

    /// Stores the pages received so far.
    pub(crate) fn store_pending(&mut self) -> Result<(), PartitionError> {
        // No name is used twice, because an ingested file may have left a hard link behind.
        self.steps += 1;
        let next = self
            .store
            .bulk_writer(&self.directory.join(self.steps.to_string()))?;
        let files = replace(&mut self.files, next).finish()?;
        let mut staging = self.shared.staging.lock();
        staging.check(&self.claim)?;
        self.store.ingest(&self.prefix.start(), files)?;
        let mut batch = take(&mut self.index);
        StagedEvents::put(&mut batch, self.prefix.group(), Some(&self.staged));
        self.store.write(batch)?;
        staging.events = Some(self.staged.clone());
        self.pending_bytes = 0;
        Ok(())
    }

    /// Checks that the `events` of the snapshot at `position` are staged, and keeps them until it is adopted.
    pub(crate) fn finish(
        &self,
        events: &Range<SequenceNumber>,
        position: Option<Position>,
    ) -> Result<(), PartitionError> {
        if *events != self.plan.events
            || !self.plan.older.is_empty()
            || self.staged.range.end != events.end
        {
            return Err(SnapshotError::Incomplete.into());
        }
        let staging = self.shared.staging.lock();
        staging.check(&self.claim)?;
        self.claim.get_or_init(|| position);
        Ok(())
    }
}
