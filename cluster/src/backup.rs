//! Reads a running hub for a backup, part by part.
//!
//! A part is a stream of chunks terminated by an empty one; a stream that lacks the empty chunk is truncated. The local
//! replica is read if it has every acknowledged write. Otherwise a remote replica is read over the bulk connection.

mod record;

use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bincode::{Decode, Encode};
use bytes::Bytes;
use roost_model::document::DocumentKind;
use roost_model::lineage::HubLineage;
use roost_model::{NodeId, PartitionId, SequenceNumber, codec};
use roost_partition::{Export, PartitionError, Reader, compression, page};
use tokio::sync::mpsc;
use tokio::time::timeout;

pub use self::record::{HubRecord, HubRecordReader, InvalidHubRecord};
use crate::blocking;
use crate::budget::BackgroundBudget;
use crate::hub::Hub;
use crate::hub::reading::Fitness;
use crate::meta::MetaState;
use crate::net::message_kinds;
use crate::net::rpc::{Lane, Stream};
use crate::slot::SlotError;
use crate::spawn::spawn_boxed;

const VERSION: u8 = 1;
/// The request version for the base of a continuous backup: it asks for the rows with their indexes.
const BASE_VERSION: u8 = 2;
/// The request version for a hub's record. At a lower one, a node of 0.7 omits some of its documents.
const RECORD_VERSION: u8 = 3;
/// The request version for rows without the index of events.
const NO_EVENT_INDEX_VERSION: u8 = 4;
/// The version of a request that holds one of the other versions and its part, and asks for compressed chunks.
const COMPRESSED_VERSION: u8 = 5;
/// The request version for a base without the index of events.
const BASE_NO_EVENT_INDEX_VERSION: u8 = 6;
/// How long a replica may take to confirm that it is up to date.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(3);
const PAGE_BYTES: usize = 512 << 10;
/// Number of chunks read ahead of the socket.
const READ_AHEAD: usize = 2;

/// A part of a backup. The order of variants is the encoding: append only.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum BackupPart {
    /// Only a node of 0.7 asks for this. It is answered like [`BackupPart::HubWithDocuments`].
    Hub,
    /// A partition's state as of one log entry, without its events.
    Rows(PartitionId),
    /// A partition's retained events in the given range.
    Events(PartitionId, Range<SequenceNumber>),
    /// A whole [`HubRecord`].
    HubWithDocuments,
}

/// Why a part cannot be read at the moment.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BackupUnavailable {
    /// No replica can confirm that it is up to date.
    #[error("{0} has no leader with a quorum at the moment")]
    NoLeader(String),
}

/// A local reader of one backup part.
enum Source {
    Hub(std::vec::IntoIter<Bytes>),
    Rows(Box<Export>),
    Events(Reader, Range<SequenceNumber>),
}

// === impl Hub ===

impl Hub {
    /// Streams the chunks of `part`, including every write acknowledged before the call. The last chunk is empty.
    ///
    /// # Errors
    /// [`BackupUnavailable`] when no replica can be read.
    pub async fn backup(
        &self,
        part: BackupPart,
    ) -> Result<mpsc::Receiver<Bytes>, BackupUnavailable> {
        match part {
            BackupPart::Hub | BackupPart::HubWithDocuments => {
                self.backup_any_replica(BackupPart::HubWithDocuments, RECORD_VERSION)
            }
            part => self.backup_any_replica(part, VERSION),
        }
        .await
    }

    /// Like [`Hub::backup`] of [`BackupPart::Rows`], with the indexes, so that the log can be replayed on the rows.
    ///
    /// # Errors
    /// Fails if no replica can be read.
    pub async fn base_rows(
        &self,
        partition: PartitionId,
    ) -> Result<mpsc::Receiver<Bytes>, SlotError> {
        let chunks = self
            .backup_any_replica(BackupPart::Rows(partition), BASE_VERSION)
            .await;
        chunks.map_err(|_| SlotError::NoLeader(partition))
    }

    /// Like [`Hub::backup`] of [`BackupPart::Rows`], without the index of events.
    ///
    /// # Errors
    /// Fails if no replica can be read.
    pub async fn rows_without_event_index(
        &self,
        partition: PartitionId,
        is_base: bool,
    ) -> Result<mpsc::Receiver<Bytes>, SlotError> {
        let version = if is_base {
            BASE_NO_EVENT_INDEX_VERSION
        } else {
            NO_EVENT_INDEX_VERSION
        };
        let chunks = self
            .backup_any_replica(BackupPart::Rows(partition), version)
            .await;
        chunks.map_err(|_| SlotError::NoLeader(partition))
    }

    /// Streams the uncompressed pages of [`BackupPart::Events`] from the replica on `node`. The last chunk is empty.
    pub(crate) async fn events_from(
        &self,
        node: NodeId,
        partition: PartitionId,
        range: Range<SequenceNumber>,
    ) -> Option<mpsc::Receiver<Bytes>> {
        let part = BackupPart::Events(partition, range);
        self.backup_remote(node, &part, VERSION).await
    }

    /// Compresses a chunk, at a low priority if it `is_bulk`. The end marker stays empty.
    pub async fn compress_chunk(chunk: Bytes, is_bulk: bool) -> Option<Bytes> {
        convert(chunk, compression::compress, is_bulk).await
    }

    /// Converts the packs in a page of events to plain batches, and omits the batches from `end` on.
    pub async fn unpack_page(chunk: Bytes, end: SequenceNumber) -> Option<Bytes> {
        if page::packed_len(&chunk) == 0 {
            return Some(chunk);
        }
        let plain = blocking::run_in_background(move || page::unpack(&chunk, end));
        plain.await.ok()?.map_err(log_failure).ok()
    }

    /// Returns the hub's id and ancestry, or `None` once it is deleted.
    pub fn lineage(&self) -> Option<HubLineage> {
        self.shared().meta_state().hub_lineage(self.id())
    }

    async fn backup_any_replica(
        &self,
        part: BackupPart,
        version: u8,
    ) -> Result<mpsc::Receiver<Bytes>, BackupUnavailable> {
        if let Some(chunks) = self.backup_local(&part, version).await {
            return Ok(chunks);
        }
        let (group, others) = match &part {
            BackupPart::Hub | BackupPart::HubWithDocuments => {
                let leader = self
                    .shared()
                    .meta_group()
                    .and_then(|group| group.known_leader());
                ("the meta group".to_owned(), Vec::from_iter(leader))
            }
            BackupPart::Rows(id) | BackupPart::Events(id, _) => {
                (format!("partition {id}"), self.other_replicas(*id))
            }
        };
        for node in others {
            if let Some(chunks) = self.backup_remote(node, &part, version).await {
                return Ok(chunks);
            }
        }
        Err(BackupUnavailable::NoLeader(group))
    }

    async fn backup_local(&self, part: &BackupPart, version: u8) -> Option<mpsc::Receiver<Bytes>> {
        let reader = async |id: PartitionId| {
            let replica = self
                .caught_up_replicas(&[id], CATCH_UP_TIMEOUT)
                .await?
                .pop()?;
            Some(replica.reader().clone())
        };
        let source = match part {
            BackupPart::Hub | BackupPart::HubWithDocuments => {
                Source::Hub(self.hub_record().await?.to_pieces().into_iter())
            }
            BackupPart::Rows(id) => {
                let reader = reader(*id).await?;
                let export = blocking::run(move || match version {
                    BASE_VERSION => reader.base_rows(),
                    BASE_NO_EVENT_INDEX_VERSION => {
                        reader.base_rows().map(Export::without_event_index)
                    }
                    NO_EVENT_INDEX_VERSION => reader.backup_rows().map(Export::without_event_index),
                    _ => reader.backup_rows(),
                })
                .await
                .ok()?;
                Source::Rows(Box::new(export.map_err(log_failure).ok()?))
            }
            BackupPart::Events(id, range) => {
                // Stored events never change. Replicas that wait for a repair may be needed for a quorum.
                let without_quorum = || {
                    let reader = self.reading_replica(*id, Fitness::Whole)?.reader().clone();
                    (range.end <= reader.bounds().next).then_some(reader)
                };
                Source::Events(reader(*id).await.or_else(without_quorum)?, range.clone())
            }
        };
        let (send, chunks) = mpsc::channel(READ_AHEAD);
        let budget = self.shared().budget.clone();
        self.spawn(async move {
            source
                .send_all(send, budget)
                .await
                .unwrap_or_else(log_failure)
        });
        Some(chunks)
    }

    async fn backup_remote(
        &self,
        node: NodeId,
        part: &BackupPart,
        version: u8,
    ) -> Option<mpsc::Receiver<Bytes>> {
        let request = codec::encode(COMPRESSED_VERSION, &(version, part.clone()));
        let (kind, header) = self.envelope(message_kinds::BACKUP, request.into());
        let stream = self.shared().network.open(node, Lane::Bulk, kind, header);
        let mut stream = stream.await.ok()?;
        let mut chunk = receive(&mut stream).await?;
        let (send, chunks) = mpsc::channel(READ_AHEAD);
        spawn_boxed(async move {
            while send.send(chunk).await.is_ok() {
                let Some(next) = receive(&mut stream).await else {
                    return;
                };
                chunk = next;
            }
        });
        Some(chunks)
    }

    /// Reads the hub's record. Returns `None` unless this node leads the meta group.
    async fn hub_record(&self) -> Option<HubRecord> {
        let shared = self.shared();
        timeout(CATCH_UP_TIMEOUT, shared.meta_group()?.read_barrier())
            .await
            .ok()?
            .ok()?;
        let mut record = self.record_in(&shared.meta_state())?;
        // Omit the grace period that follows a restore: each restore starts a new one.
        Arc::make_mut(&mut record.documents).set_grace(None);
        Some(record)
    }

    /// Returns the hub's record with its lineage, or `None` if `meta` has no such hub.
    pub(crate) fn record_in(&self, meta: &MetaState) -> Option<HubRecord> {
        let mut documents = meta.documents.get(&self.id()).cloned().unwrap_or_default();
        let included = Arc::make_mut(&mut documents);
        included.set(&meta.hub_lineage(self.id())?);
        included.remove_kind(DocumentKind::SiteRecord);
        included.remove_kind(DocumentKind::DeletedHubs);
        Some(HubRecord {
            cluster: meta.cluster?,
            at: self.cluster().clock().now(),
            definition: meta.hubs.get(&self.id())?.without_placement(),
            certificate: meta.certificates.get(&self.id()).cloned(),
            routing: meta.routing.get(&self.id()).cloned(),
            documents,
            home: meta.homes.get(&self.id()).cloned().unwrap_or_default(),
            addresses: meta.addresses_of(self.id()).map(|(ip, _)| ip).collect(),
        })
    }
}

/// Serves [`message_kinds::BACKUP`]. Drops the stream on failure, so that the peer tries another node.
pub(crate) async fn serve_peer(hub: Hub, header: Bytes, mut stream: Stream) -> Option<()> {
    let (_, (version, part)) =
        codec::decode::<(u8, BackupPart)>(COMPRESSED_VERSION, &header).ok()?;
    let mut chunks = hub.backup_local(&part, version).await?;
    while let Some(chunk) = chunks.recv().await {
        let chunk = Hub::compress_chunk(chunk, true).await?;
        stream.send(chunk).await.ok()?;
    }
    stream.finish().await.ok().map(drop)
}

async fn receive(stream: &mut Stream) -> Option<Bytes> {
    convert(stream.recv().await.ok()??, compression::decompress, true).await
}

/// Compresses or decompresses a chunk on a blocking thread, unless it is the end marker.
async fn convert(
    chunk: Bytes,
    function: fn(&[u8]) -> io::Result<Bytes>,
    is_bulk: bool,
) -> Option<Bytes> {
    if chunk.is_empty() {
        return Some(chunk);
    }
    let work = move || function(&chunk);
    let converted = if is_bulk {
        blocking::run_in_background(work).await
    } else {
        blocking::run(work).await
    };
    converted.ok()?.map_err(log_failure).ok()
}

fn log_failure(error: impl std::fmt::Display) {
    tracing::warn!(%error, "a replica cannot be read for a backup");
}

// === impl Source ===

impl Source {
    async fn send_all(
        mut self,
        chunks: mpsc::Sender<Bytes>,
        budget: BackgroundBudget,
    ) -> io::Result<()> {
        loop {
            let chunk;
            (chunk, self) = blocking::run_in_background(move || (self.next_chunk(), self)).await?;
            let chunk = chunk.map_err(io::Error::other)?.unwrap_or_default();
            let is_end = chunk.is_empty();
            if !is_end && !matches!(self, Source::Hub(_)) {
                // The delay is bounded as for a repair, because a copy must stay faster than the devices write.
                budget.spend_on_repair(chunk.len()).await;
            }
            if chunks.send(chunk).await.is_err() || is_end {
                return Ok(());
            }
        }
    }

    fn next_chunk(&mut self) -> Result<Option<Bytes>, PartitionError> {
        match self {
            Source::Hub(chunks) => Ok(chunks.next()),
            Source::Rows(export) => export.next_chunk(),
            Source::Events(reader, range) => {
                let page = reader.backup_events(range.clone(), PAGE_BYTES)?;
                Ok(page.map(|(page, next)| {
                    range.start = next;
                    page
                }))
            }
        }
    }
}
