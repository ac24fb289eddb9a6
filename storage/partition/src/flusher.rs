//! Flushes applied entries to disk.

use std::sync::Arc;

use roost_engine::StateStore;

use crate::error::PartitionError;
use crate::position::Position;
use crate::reclaim::TrimmedRange;
use crate::shared::Shared;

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
    /// Also frees the disk space of trimmed events, if there are many.
    ///
    /// # Errors
    /// Fails on a database error.
    pub fn flush(&self) -> Result<Option<Position>, PartitionError> {
        let before = self.shared.published();
        let trimmed = TrimmedRange::find(&self.store, &self.shared)?;
        self.store.flush()?;
        if let Some(trimmed) = trimmed
            && trimmed.drop_files()?
        {
            trimmed.compact(false)?;
        }
        Ok(before.row.position)
    }
}
