//! Reads of a replica's applied state.
//!
//! A reader may be used while entries are applied, and across the adoption of a snapshot. It sees at least
//! every entry that the caller has seen applied; linearizable reads also need the cluster's read barrier.

mod backup;
mod checkpoints;
mod entries;
mod events;
mod feedback;
mod files;
mod identities;
mod imports;
mod jobs;
mod lanes;
mod queues;
mod registry_view;
mod sessions;
mod twins;

pub use events::EventBounds;
pub use files::FileMarks;
pub use identities::Statistics;
pub use jobs::TargetPage;
pub use queues::{DeadLetterView, QueueStatistics, WaitingMessage};
pub use registry_view::{RegistryRow, RegistryView};

use std::sync::Arc;
use std::time::Duration;

use roost_engine::StateStore;
use roost_model::PartitionId;

use crate::error::PartitionError;
use crate::index::{Catalog, IndexPath};
use crate::position::Position;
use crate::read_view::ReadView;
use crate::scrub::PendingView;
use crate::shared::{Published, Shared};
use crate::table::partition_row::PartitionRow;
use crate::table::rows::Rows;
use crate::table::{EVENT, OF_A_PARTITION};

/// Reads a partition. Cheap to clone. Reading rows blocks on the disk.
#[derive(Debug, Clone)]
pub struct Reader {
    store: StateStore,
    id: PartitionId,
    pub(crate) shared: Arc<Shared>,
}

impl Reader {
    pub(crate) fn new(store: StateStore, id: PartitionId, shared: Arc<Shared>) -> Self {
        Self { store, id, shared }
    }

    /// The partition's number in its hub.
    pub fn partition(&self) -> PartitionId {
        self.id
    }

    /// The last applied entry.
    pub fn position(&self) -> Option<Position> {
        self.row().position
    }

    /// A checksum of all rows: replicas at the same position have the same.
    ///
    /// # Errors
    /// A database error, damaged rows.
    pub fn fingerprint(&self) -> Result<u64, PartitionError> {
        let _guard = self.shared.export_guard();
        self.read(|rows, _| ReadView::new(rows.store.view(), rows.prefix, self.id)?.fingerprint())
    }

    /// The fingerprint as of the entry `index`, while later entries are applied. Blocks for at most
    /// `patience`. `None` on a timeout, or when later entries were applied already.
    ///
    /// # Errors
    /// A database error, damaged rows.
    pub fn fingerprint_at(
        &self,
        index: u64,
        patience: Duration,
    ) -> Result<Option<u64>, PartitionError> {
        let Some(PendingView { view, _guard }) = self.view_at(index)? else {
            return Ok(None);
        };
        view.wait(patience)
            .map(|view| view.fingerprint())
            .transpose()
    }

    /// Asks for a view as of the entry `index`, without waiting for it. `None` when later entries were applied already.
    ///
    /// # Errors
    /// A database error, damaged rows.
    pub fn view_at(&self, index: u64) -> Result<Option<PendingView>, PartitionError> {
        let _guard = self.shared.export_guard();
        let now = || ReadView::new(self.store.view(), self.shared.published().prefix, self.id);
        let view = self.shared.index_waiters.await_view(index, now)?;
        Ok(view.map(|view| PendingView { view, _guard }))
    }

    /// The paths that have an index, built or not.
    ///
    /// # Errors
    /// A database error, a damaged row.
    pub fn indexes(&self) -> Result<Vec<IndexPath>, PartitionError> {
        let catalog = self.read(|rows, _| Catalog::read(rows))?;
        Ok(catalog
            .indexes
            .into_iter()
            .map(|index| index.path)
            .collect())
    }

    /// Roughly how many bytes a copy of the partition has: its events as they were sent, and its other rows as they
    /// lie on disk.
    ///
    /// # Errors
    /// A database error.
    pub fn approximate_bytes(&self) -> Result<u64, PartitionError> {
        let prefix = self.shared.published().prefix;
        let mut bytes = self.event_bytes();
        for table in OF_A_PARTITION.into_iter().filter(|table| *table != EVENT) {
            bytes += self
                .store
                .approximate_size(table, &prefix.start(), &prefix.end())?;
        }
        Ok(bytes)
    }

    pub(crate) fn row(&self) -> PartitionRow {
        self.shared.published().row
    }

    /// Reads rows. Done again when the rows were taken away meanwhile: when another copy became current,
    /// or events were trimmed.
    pub(crate) fn read<T>(
        &self,
        read: impl Fn(&Rows, &PartitionRow) -> Result<T, PartitionError>,
    ) -> Result<T, PartitionError> {
        let Published {
            mut prefix,
            mut row,
        } = self.shared.published();
        loop {
            let rows = Rows {
                store: self.store.clone(),
                prefix,
            };
            let result = read(&rows, &row);
            let begin = match &result {
                // The stored row goes with the events. The published one follows it, unless the replica is gone.
                Err(PartitionError::EventMissing(_)) => {
                    PartitionRow::read(&rows, self.id)?.begin.min(row.next)
                }
                _ => row.begin,
            };
            let published = self.shared.published();
            if published.prefix == prefix && begin <= row.begin {
                return result;
            }
            if published.prefix == prefix && published.row.begin < begin {
                row.begin = begin;
            } else {
                Published { prefix, row } = published;
            }
        }
    }
}
