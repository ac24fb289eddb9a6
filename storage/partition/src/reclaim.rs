//! Frees the disk space of trimmed events. Other compactions leave old files alone.

use std::sync::Arc;

use roost_engine::{EngineError, GroupId, StateStore};

use crate::error::PartitionError;
use crate::shared::Shared;
use crate::table::prefix::Prefix;
use crate::table::rows::Rows;
use crate::table::{self, EVENT};

/// Less disk space than this is not worth a flush or a compaction.
const MIN_BYTES: u64 = 2 << 20;

/// The keys of a replica's trimmed events, and of the events that a snapshot has replaced.
#[derive(Debug)]
pub struct TrimmedRange {
    store: StateStore,
    /// `None` for an erased replica.
    shared: Option<Arc<Shared>>,
    from: [u8; 8],
    /// The key of the oldest retained event.
    to: Vec<u8>,
    retained_end: [u8; 8],
}

impl TrimmedRange {
    /// Returns the range if it has grown since its files were last dropped, and takes enough disk space.
    pub(crate) fn find(
        store: &StateStore,
        shared: &Arc<Shared>,
    ) -> Result<Option<Self>, EngineError> {
        let published = shared.published();
        // An empty replica may have staged events in an earlier copy.
        if published.row.position.is_none() {
            return Ok(None);
        }
        let stream = published.prefix.stream();
        let range = Self {
            store: store.clone(),
            shared: Some(Arc::clone(shared)),
            from: Prefix::new(stream.group(), 0).start(),
            to: stream.key(&table::event::suffix(published.row.begin)),
            retained_end: stream.end(),
        };
        let has_grown = *shared.reclaimed_to.read() != range.to;
        Ok((has_grown && range.disk_bytes()? >= MIN_BYTES).then_some(range))
    }

    /// Returns the events of an erased replica if they still take disk space, as they do if a view was open then.
    ///
    /// # Errors
    /// Fails on a database error or corrupt rows.
    pub fn of_erased(store: &StateStore, group: GroupId) -> Result<Option<Self>, PartitionError> {
        let current = Rows::current(store, group)?.prefix.start();
        let range = Self {
            store: store.clone(),
            shared: None,
            from: Prefix::new(group, 0).start(),
            to: current.to_vec(),
            retained_end: current,
        };
        let is_due = range.disk_bytes()? >= MIN_BYTES
            && store.first_from(EVENT, &range.from, &range.to)?.is_none();
        Ok(is_due.then_some(range))
    }

    /// Deletes the files that lie wholly in the range. Returns `false` if an open view prevents that.
    ///
    /// The store must have been flushed since the range was found, and the replica must not have been erased or
    /// opened meanwhile.
    ///
    /// # Errors
    /// Fails on a database error.
    pub fn drop_files(&self) -> Result<bool, EngineError> {
        let is_dropped = self.store.drop_range(EVENT, &self.from, &self.to)?;
        if is_dropped && let Some(shared) = &self.shared {
            shared.reclaimed_to.write().clone_from(&self.to);
        }
        Ok(is_dropped)
    }

    /// Rewrites the remaining files if the range takes a quarter as much space as the retained events, or a much smaller
    /// share on a nearly full disk. That also rewrites the newest files of the hub's other partitions.
    ///
    /// # Errors
    /// Fails on a database error.
    pub fn compact(&self, is_disk_low: bool) -> Result<(), EngineError> {
        let retained = self
            .store
            .approximate_size(EVENT, &self.to, &self.retained_end)?;
        let tolerated = retained / if is_disk_low { 32 } else { 4 };
        if self.disk_bytes()? >= MIN_BYTES.max(tolerated) {
            self.store
                .check_before_compaction(EVENT, &self.from, &self.to)?;
            self.store.compact(EVENT, &self.from, &self.to)?;
        }
        Ok(())
    }

    fn disk_bytes(&self) -> Result<u64, EngineError> {
        self.store.approximate_size(EVENT, &self.from, &self.to)
    }
}
