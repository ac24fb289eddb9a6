//! Reads of a replica's applied state.
//!
//! A reader may be used while entries are applied, and while a snapshot is installed. It sees at least
//! every entry that the caller has seen applied; linearizable reads also need the leader to confirm with a quorum that
//! it still leads.

mod alarms;
mod backup;
mod checkpoints;
mod damage;
mod entries;
mod events;
mod feedback;
mod files;
mod identities;
mod imports;
mod jobs;
mod queues;
mod recent;
mod registry_view;
mod retained;
mod route_workers;
mod selection;
mod sessions;
mod summaries;
mod telemetry;
mod twins;
pub(crate) mod usage;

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

pub(crate) use self::recent::NewestMessages;
use crate::error::PartitionError;
use crate::index::{Catalog, IndexPath};
use crate::position::Position;
use crate::read_view::ReadView;
use crate::scrub::PendingView;
use crate::shared::{Published, Shared};
use crate::table::BASE_TABLES;
use crate::table::partition_row::PartitionRow;
use crate::table::rows::Rows;
use crate::table::stream::Stream;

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

    /// Returns the partition's number in its hub.
    pub fn partition(&self) -> PartitionId {
        self.id
    }

    /// Returns the last applied entry.
    pub fn position(&self) -> Option<Position> {
        self.row().position
    }

    /// Returns a checksum of all rows: replicas at the same log position have the same checksum.
    ///
    /// # Errors
    /// Fails on a database error or corrupt rows.
    pub fn fingerprint(&self) -> Result<u64, PartitionError> {
        let _guard = self.shared.export_guard();
        self.read(|rows, _| ReadView::new(rows.store.view(), rows.prefix, self.id)?.fingerprint())
    }

    /// Returns the fingerprint as of the entry `index`, while later entries are applied. Blocks for at most `timeout`.
    /// `None` on a timeout, or when later entries were applied already.
    ///
    /// # Errors
    /// Fails on a database error or corrupt rows.
    pub fn fingerprint_at(
        &self,
        index: u64,
        timeout: Duration,
    ) -> Result<Option<u64>, PartitionError> {
        let Some(PendingView { view, _guard }) = self.view_at(index)? else {
            return Ok(None);
        };
        view.wait(timeout)
            .map(|view| view.fingerprint())
            .transpose()
    }

    /// Requests a view as of the entry `index`, without waiting for it. `None` when later entries were applied already.
    ///
    /// # Errors
    /// Fails on a database error or corrupt rows.
    pub fn view_at(&self, index: u64) -> Result<Option<PendingView>, PartitionError> {
        let _guard = self.shared.export_guard();
        let open_view =
            || ReadView::new(self.store.view(), self.shared.published().prefix, self.id);
        let view = self.shared.index_waiters.await_view(index, open_view)?;
        Ok(view.map(|view| PendingView { view, _guard }))
    }

    /// Returns the paths that have an index, built or not.
    ///
    /// # Errors
    /// Fails on a database error or a corrupt row.
    pub fn indexes(&self) -> Result<Vec<IndexPath>, PartitionError> {
        let catalog = self.read(|rows, _| Catalog::read(rows))?;
        Ok(catalog
            .indexes
            .into_iter()
            .map(|index| index.path)
            .collect())
    }

    /// Estimates the replica's size: uncompressed events plus other rows as stored on disk.
    ///
    /// # Errors
    /// Fails on a database error.
    pub fn approximate_bytes(&self) -> Result<u64, PartitionError> {
        self.read(|rows, _| Ok(self.event_bytes() + rows.disk_bytes(&BASE_TABLES, true)?))
    }

    pub(crate) fn row(&self) -> PartitionRow {
        self.shared.published().row
    }

    /// Returns the events of the rows that [`Reader::read`] has passed on.
    pub(crate) fn stream<'a>(&self, rows: &'a Rows, row: &'a PartitionRow) -> Stream<'a> {
        let tail = self.shared.tail();
        Stream { rows, row, tail }
    }

    /// Runs `read`, retrying if a snapshot install or a trim removed its rows concurrently.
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
                // Reread the stored partition row, which changes atomically with the events. The copy published in
                // memory lags behind it, and never catches up if the replica is gone.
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
