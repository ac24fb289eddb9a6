//! Reads for [backups](crate::backup) and other copies.

use std::ops::Range;

use bytes::Bytes;
use roost_model::SequenceNumber;

use super::Reader;
use crate::error::PartitionError;
use crate::event_copy::HeldEvents;
use crate::export::Export;
use crate::log_entry::EntryDigest;
use crate::read_view::ReadView;
use crate::table::site::SiteMode;
use crate::table::slot::{self, Slots};
use crate::table::{BACKUP_TABLES, BASE_TABLES, PARTITION};

impl Reader {
    /// Exports the current state, except events and indexes.
    ///
    /// # Errors
    /// Fails on a database error or corrupt rows.
    pub fn backup_rows(&self) -> Result<Export, PartitionError> {
        self.read(|rows, _| Export::new(rows, self.id, &self.shared, &BACKUP_TABLES))
            .map(Export::without_tail)
            .map(Export::without_site_rows)
    }

    /// Like [`Reader::backup_rows`], with the indexes and the tail of the stream, so that the log can be replayed on the rows.
    ///
    /// # Errors
    /// Fails on a database error or corrupt rows.
    pub fn base_rows(&self) -> Result<Export, PartitionError> {
        self.read(|rows, _| Export::new(rows, self.id, &self.shared, &BASE_TABLES))
            .map(Export::without_site_rows)
    }

    /// Returns the slots, which record how far each continuous backup has read the log.
    ///
    /// # Errors
    /// Fails on a database error or a corrupt row.
    pub fn slots(&self) -> Result<Slots, PartitionError> {
        self.read(|rows, _| Slots::from_row(rows.get(PARTITION, &slot::KEY_SUFFIX)?.as_deref()))
    }

    /// Returns whether the partition accepts writes, or follows another site.
    ///
    /// # Errors
    /// Fails on a database error or a corrupt row.
    pub fn site_mode(&self) -> Result<SiteMode, PartitionError> {
        self.read(|rows, _| SiteMode::read(rows))
    }

    /// Identifies the last batch that the partition has replayed from the other site's log.
    ///
    /// # Errors
    /// Fails on a database error or a corrupt row.
    pub fn last_replayed(&self) -> Result<Option<EntryDigest>, PartitionError> {
        self.read(|rows, _| EntryDigest::read(rows))
    }

    /// Reads about `bytes` of batches from `range`, which must start at a batch boundary, bypassing the cache. Returns
    /// the page and the next page's start, or `None` if retention has deleted the rest. The last pack may extend past
    /// `range`.
    ///
    /// # Errors
    /// Fails on a database error, or on corrupt or missing rows. Rows go missing if the replica moves to another node.
    pub fn backup_events(
        &self,
        range: Range<SequenceNumber>,
        bytes: usize,
    ) -> Result<Option<(Bytes, SequenceNumber)>, PartitionError> {
        let _guard = self.shared.export_guard();
        let view = self.read(|rows, _| ReadView::new(rows.store.view(), rows.prefix, self.id))?;
        let from = range.start.max(view.events().start);
        if from >= range.end {
            return Ok(None);
        }
        let (page, next) = view.event_page(from..range.end, bytes)?;
        Ok(Some((page.freeze(), next)))
    }
}

impl Reader {
    /// Describes the events that a snapshot need not bring, for [`Export::resume`].
    ///
    /// # Errors
    /// Fails on a database error or corrupt rows.
    pub fn held_events(&self) -> Result<HeldEvents, PartitionError> {
        let staging = self.shared.staging.lock();
        let (view, own_end) = self.read(|rows, row| staging.view(rows, row))?;
        drop(staging);
        HeldEvents::read(&view, own_end)
    }
}
