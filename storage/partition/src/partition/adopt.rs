//! Installs another replica's snapshot.

use std::sync::Arc;

use roost_engine::Batch;

use super::{Partition, recovery};
use crate::desired_change_buffer::DesiredChangeBuffer;
use crate::error::{PartitionError, SnapshotError};
use crate::import::Import;
use crate::table::rows::Rows;
use crate::table::staged::StagedEvents;
use crate::table::{pointer, window};

impl Partition {
    /// Replaces the whole state by a finished import.
    ///
    /// The snapshot's rows are ingested under a new key prefix, beside the current rows. One pointer row then makes
    /// them current, so a crash leaves either the old state or the new one. The change is durable when this returns.
    ///
    /// # Errors
    /// [`SnapshotError::Incomplete`] before [`Import::finish`], [`SnapshotError::Stale`] when the replica has advanced
    /// past the snapshot, or an error for corrupt rows or from the database. The replica is then unchanged.
    pub fn adopt(&mut self, import: Import) -> Result<(), PartitionError> {
        let staged = import.into_staged()?;
        if staged.applied.position < self.applied.position
            || staged.prefix.copy() != self.rows.prefix.copy().saturating_add(1)
        {
            return Err(SnapshotError::Stale.into());
        }
        let store = self.rows.store.clone();
        let new = staged.prefix;
        let shared = Arc::clone(&self.shared);
        let mut staging = shared.staging.lock();
        match &staged.events {
            Some(events) => staging.check(&events.claim)?,
            None => staging.discard(&self.rows, &self.row)?,
        }
        staging.clear_unused(&self.rows, &self.row, true)?;
        store.ingest(&new.start(), staged.files)?;
        let rows = Rows {
            store: store.clone(),
            prefix: new,
        };
        let loaded = recovery::load(&rows, self.id, false)?;
        if loaded.applied != staged.applied {
            return Err(SnapshotError::CountMismatch.into());
        }

        let mut batch = Batch::default();
        pointer::put(&mut batch, new);
        StagedEvents::put(&mut batch, self.group, None);
        window::retain(&rows, loaded.row.begin, loaded.row.next, &mut batch)?;
        store.write(batch)?;
        store.flush()?;

        self.rows = rows;
        staging.events = None;
        self.row = loaded.row;
        self.has_handovers_since = false;
        self.site = loaded.site;
        self.applied = loaded.applied;
        self.catalog = loaded.catalog;
        self.stopped = false;
        {
            // Publish under the sessions lock, so that readers see sessions and rows change together.
            let mut sessions = self.shared.sessions.write();
            *sessions = loaded.sessions;
            *self.shared.open_window.write() = loaded.open_window;
            *self.shared.desired_changes.write() = DesiredChangeBuffer::default();
            self.publish(loaded.tail);
        }
        (self.settings.on_append)(self.row.next);
        tracing::info!(group = self.group.0, position = ?self.row.position, "snapshot adopted");
        staging.clear_unused(&self.rows, &self.row, !shared.has_exports())
    }
}
