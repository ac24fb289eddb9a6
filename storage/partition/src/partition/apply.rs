//! Applies committed entries.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::vec::IntoIter;

use roost_engine::Batch;
use roost_model::{Identity, Level, codec};

use super::Partition;
use crate::change_feed::Change;
use crate::context::Context;
use crate::desired_change_buffer::BufferedChange;
use crate::error::PartitionError;
use crate::index::Catalog;
use crate::operation::{OperationBatch, OperationError, OperationResult};
use crate::position::{Payload, Position};
use crate::read_view::ReadView;
use crate::rules::ApplyRules;
use crate::site;
use crate::table::PARTITION;
use crate::table::membership::{self, Membership};
use crate::table::partition_row::{self, PartitionRow};
use crate::table::site::SiteMode;
use crate::table::tail::Tail;

/// The result of applying entries, before it is written.
struct Prepared {
    row: PartitionRow,
    tail: Tail,
    site: SiteMode,
    membership: Option<Membership>,
    catalog: Arc<Catalog>,
    batch: Batch,
    desired_changes: Vec<BufferedChange>,
    changes: Vec<(Identity, Change)>,
    results: Vec<Vec<OperationResult>>,
}

impl Partition {
    /// Applies entries in order, in one write, or in a few when a waiter needs a view as of one of them or the
    /// partition is being forked. Entries at or below the applied position are skipped.
    ///
    /// Returns the results of each entry's operations, or one [`OperationError::Skipped`] for a skipped entry. How
    /// entries are grouped into calls does not affect the stored data.
    ///
    /// # Errors
    /// Fails on an unreadable entry, a gap in the log, corrupt rows or a database error. The replica then stops:
    /// every later call fails with [`PartitionError::Stopped`], until [`Partition::adopt`] or a new
    /// [`Partition::open`].
    pub fn apply_entries(
        &mut self,
        mut entries: Vec<(Position, Payload)>,
    ) -> Result<Vec<Vec<OperationResult>>, PartitionError> {
        let Some(split) = self.shared.index_waiters.split_point(&entries) else {
            return self.apply_batch(entries);
        };
        let rest = entries.split_off(split);
        let mut results = self.apply_batch(entries)?;
        results.extend(self.apply_entries(rest)?);
        Ok(results)
    }

    fn apply_batch(
        &mut self,
        entries: Vec<(Position, Payload)>,
    ) -> Result<Vec<Vec<OperationResult>>, PartitionError> {
        if self.stopped {
            return Err(PartitionError::Stopped);
        }
        let _span =
            tracing::debug_span!("apply", group = self.group.0, entries = entries.len()).entered();
        let result = self.write_all(entries.into_iter());
        self.stopped = result.is_err();
        result
    }

    fn write_all(
        &mut self,
        mut entries: IntoIter<(Position, Payload)>,
    ) -> Result<Vec<Vec<OperationResult>>, PartitionError> {
        let shared = Arc::clone(&self.shared);
        let mut staging = shared.staging.lock();
        // The log may continue with other events than the staged ones.
        if entries
            .as_slice()
            .last()
            .is_some_and(|(last, _)| !staging.includes(*last))
        {
            staging.discard(&self.rows, &self.row)?;
        }
        let prepared = self.prepare(&mut entries)?;
        let mut results = self.commit(prepared)?;
        while !entries.as_slice().is_empty() {
            let prepared = self.prepare(&mut entries)?;
            results.extend(self.commit(prepared)?);
        }
        Ok(results)
    }

    /// Takes as many entries as can share one write.
    fn prepare(
        &mut self,
        entries: &mut IntoIter<(Position, Payload)>,
    ) -> Result<Prepared, PartitionError> {
        let mut context = Context::new(
            self.row,
            self.site.clone(),
            &self.rows,
            &self.shared,
            Arc::clone(&self.catalog),
            self.settings.cadence,
        );
        context.has_handovers_since = self.has_handovers_since;
        let mut last_membership = None;
        let mut results = Vec::with_capacity(entries.len());
        for (position, payload) in entries {
            if self.is_applied(context.row.position, position)? {
                results.push(vec![Err(OperationError::Skipped)]);
                continue;
            }
            results.push(match payload {
                Payload::Blank => Vec::new(),
                Payload::Membership(bytes) => {
                    last_membership = Some((Some(position), bytes));
                    Vec::new()
                }
                Payload::Command(bytes) => {
                    let batch =
                        OperationBatch::decode_shared(self.settings.newest_level, &bytes)
                            .map_err(|error| PartitionError::UnreadableEntry { position, error })?;
                    context.rules =
                        ApplyRules::at(codec::version(&bytes).map(Level).unwrap_or_default());
                    site::apply_entry(batch, position.index, &mut context)?
                }
            });
            context.row.position = Some(position);
            // A step of a fork reads only stored rows, and later operations do not see its pending writes.
            if self.site.is_forking() || context.site.is_forking() {
                break;
            }
        }
        self.has_handovers_since = context.has_handovers_since;
        if let Some(membership) = &last_membership {
            let value = membership::encode(membership);
            context
                .tx
                .put_unread(PARTITION, &membership::KEY_SUFFIX, &value);
        }
        context
            .tx
            .put_unread(PARTITION, &partition_row::KEY_SUFFIX, &context.row.encode());
        let hub = (self.settings.hub_label)();
        context
            .tally
            .publish(&mut self.counters, hub, results.len());
        self.shared.add_expired_messages(context.tally.expired);
        self.shared
            .file_bytes_written
            .fetch_add(context.tx.file_bytes_written, Ordering::Relaxed);
        let row = context.row;
        let mut batch = context.tx.into_batch();
        Ok(Prepared {
            row,
            tail: context.tail.finish(&mut batch),
            site: context.site,
            catalog: context.catalog,
            desired_changes: context.desired_changes,
            changes: context.changes,
            membership: last_membership,
            batch,
            results,
        })
    }

    /// Returns whether an entry was applied before. A log begins at entry 0 or 1, and has no gaps.
    fn is_applied(
        &self,
        applied: Option<Position>,
        found: Position,
    ) -> Result<bool, PartitionError> {
        let expected = applied.map_or(found.index.min(1), |applied| applied.index + 1);
        if found.index > expected && !self.settings.allow_gaps {
            return Err(PartitionError::Gap { applied, found });
        }
        Ok(found.index < expected)
    }

    fn commit(&mut self, prepared: Prepared) -> Result<Vec<Vec<OperationResult>>, PartitionError> {
        if prepared.row == self.row {
            // Every entry was applied before.
            return Ok(prepared.results);
        }
        prepared.row.debug_assert_follows(&self.row);
        {
            // Buffer the changes first, so that any twin version a reader sees is already here.
            let mut desired_changes = self.shared.desired_changes.write();
            prepared
                .desired_changes
                .into_iter()
                .for_each(|change| desired_changes.push(change));
        }
        self.rows.store.write(prepared.batch)?;
        let appended = prepared.row.next != self.row.next;
        self.shared.event_bytes_written.fetch_add(
            prepared.row.appended_bytes - self.row.appended_bytes,
            Ordering::Relaxed,
        );
        self.row = prepared.row;
        self.site = prepared.site;
        self.catalog = prepared.catalog;
        self.applied.position = self.row.position;
        if prepared.membership.is_some() {
            self.applied.membership = prepared.membership;
        }
        self.publish(prepared.tail);
        self.shared.change_feeds.publish(&prepared.changes);
        if appended {
            (self.settings.on_append)(self.row.next);
        }
        if let Some(last) = self.row.position {
            let open_view = || ReadView::new(self.rows.store.view(), self.rows.prefix, self.id);
            self.shared
                .index_waiters
                .notify_applied(last.index, open_view);
        }
        Ok(prepared.results)
    }
}
