//! Flushes applied entries to disk.

use std::sync::Arc;

use roost_engine::StateStore;
use roost_model::SequenceNumber;

use crate::error::PartitionError;
use crate::position::Position;
use crate::shared::Shared;
use crate::table::{self, EVENT};

/// Flushes the store for a partition. Cheap to clone; blocks while it works.
#[derive(Debug, Clone)]
pub struct Flusher {
    store: StateStore,
    shared: Arc<Shared>,
}

impl Flusher {
    pub(crate) fn new(store: StateStore, shared: Arc<Shared>) -> Self {
        Self { store, shared }
    }

    /// Makes all applied entries durable and returns the last one, up to which the log may be purged.
    ///
    /// Also compacts trimmed events if there are many: only compaction frees their files, and an idle hub never
    /// triggers one.
    ///
    /// # Errors
    /// Fails on a database error.
    pub fn flush(&self) -> Result<Option<Position>, PartitionError> {
        let before = self.shared.published();
        self.store.flush()?;
        if self.shared.needs_compaction(&before.row) {
            let key = |at| before.prefix.key(&table::event::suffix(at));
            let from = key(SequenceNumber::FIRST);
            let to = key(before.row.begin);
            self.store.compact(EVENT, &from, &to)?;
            self.shared.record_reclaimed(&before.row);
        }
        Ok(before.row.position)
    }
}
