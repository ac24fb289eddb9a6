//! Fetches the primary's log of one partition, and proposes it at the standby.
//!
//! An entry is proposed only after the settings, files and blocks that it depends on have been stored, so the replicated
//! time covers those too.

use std::time::Duration;

use roost_cluster::{HubRecordReader, LogField};
use roost_model::Timestamp;
use roost_model::codec::Extension;
use roost_model::document::SiteRecord;
use roost_model::file::UploadId;
use roost_partition::operation::OperationError;
use roost_partition::{ChangeSite, FileWrite, LogEntry, LogPage, PartitionError};
use tokio::time::{Instant, sleep_until, timeout};

use super::files::{self, StagedBlocks};
use crate::ask::site::{Peer, PeerError, next_chunk};
use crate::leader::Leadership;
use crate::wire::error::{HubError, Refused};
use crate::wire::site::{SiteOperation, SiteResponse};

/// The shortest time between two reads of a standby that has caught up. Each read costs the primary two read barriers.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// A proposal holds this many bytes of entries, or one larger entry.
const BATCH_BYTES: usize = 512 << 10;
/// A proposal ends once its entries stage this many bytes, which limits what is copied again after a failure.
const BATCH_STAGED_BYTES: u64 = 64 << 20;
/// The bytes that an entry needs beside its command.
const ENTRY_OVERHEAD: usize = 32;
/// How long the other partitions leave the copying of new settings to the first.
const COPY_DELAY: Duration = Duration::from_millis(1500);

/// Why a partition has not followed the primary or changed its mode.
#[derive(Debug, thiserror::Error)]
pub(super) enum ReplayError {
    #[error(
        "the standby's disks are nearly full: add space, or shorten the primary's retention and then run \
         `roost standby create --discard`"
    )]
    DisksFull,
    #[error("the standby's last events are damaged: run `roost standby create --discard`")]
    LastEventsDamaged,
    #[error(transparent)]
    Peer(#[from] PeerError),
    #[error(transparent)]
    Partition(#[from] PartitionError),
    #[error(transparent)]
    Refused(#[from] HubError),
    #[error("the entries from {0} were not accepted: {1}")]
    Rejected(u64, OperationError),
    #[error("{0}")]
    UnreadableEntry(String),
    #[error("{0}")]
    Files(String),
    #[error("cannot copy the settings: {0}")]
    Settings(String),
}

impl From<Refused> for ReplayError {
    fn from(refused: Refused) -> Self {
        Self::Refused(refused.into())
    }
}

/// Replays the next page after the entry `applied`.
pub(super) async fn replay_page(
    leadership: &Leadership,
    site: &SiteRecord,
    peer: Peer<'_>,
    applied: Option<u64>,
) -> Result<(), ReplayError> {
    let hub = &leadership.context.hub;
    if hub.space().refuses_events && !hub.may_replay_into_reserve() {
        return Err(ReplayError::DisksFull);
    }
    if leadership.reader().lacks_session_progress() {
        return Err(ReplayError::LastEventsDamaged);
    }
    let started_at = Instant::now();
    let previous = leadership.reader().last_replayed()?;
    let previous = previous.filter(|previous| Some(previous.index) <= applied);
    let read = SiteOperation::ReadLog {
        partition: leadership.partition(),
        extension: Extension(Vec::from_iter(previous.map(LogField::Previous))),
        from: applied.map(|index| index + 1),
    };
    let (response, _) = peer.call(read).await?;
    let SiteResponse::Page { from, page } = response else {
        return Err(PeerError::unexpected().into());
    };
    await_settings(leadership, site, peer, page.revision).await?;
    let page_time = page.replicated_at;
    let batch = Batch {
        leadership,
        peer,
        epoch: site.epoch,
        first_index: from,
        entries: Vec::new(),
        bytes: 0,
        staged: StagedBlocks::new(),
        staged_bytes: 0,
    };
    propose_page(batch, page).await?;
    if page_time.is_some() {
        // A page that diverges is replayed only in part, and leaves the replicated time behind.
        if let Ok(mode) = leadership.reader().site_mode()
            && mode.replicated_at() >= page_time
        {
            hub.record_complete_read(leadership.partition(), started_at, &mode);
        }
        sleep_until(started_at + POLL_INTERVAL).await;
    }
    Ok(())
}

/// Consecutive entries that have not been proposed yet.
struct Batch<'a> {
    leadership: &'a Leadership,
    peer: Peer<'a>,
    epoch: u64,
    first_index: u64,
    entries: Vec<LogEntry>,
    bytes: usize,
    staged: StagedBlocks,
    staged_bytes: u64,
}

async fn propose_page(mut batch: Batch<'_>, page: LogPage) -> Result<(), ReplayError> {
    let leadership = batch.leadership;
    let level = leadership.context.meta_state().level;
    for entry in page.entries {
        let writes = match entry.check_replayable(level) {
            Ok(writes) => writes,
            Err(reason) => {
                batch.flush().await?;
                return Err(ReplayError::UnreadableEntry(reason));
            }
        };
        let bytes = entry.command.len() + ENTRY_OVERHEAD;
        // The start of an upload must be applied before its bytes are stored, or they count as garbage. A commit also
        // needs the batch's blocks.
        let needs_flush = writes.iter().any(|write| match write {
            FileWrite::Stage { upload, .. } => !has_started(leadership, *upload),
            FileWrite::Commit(_) => true,
        });
        let is_full = batch.bytes + bytes > BATCH_BYTES || batch.staged_bytes >= BATCH_STAGED_BYTES;
        if needs_flush || is_full {
            batch.flush().await?;
        }
        for write in writes {
            match write {
                FileWrite::Stage {
                    upload,
                    block,
                    size,
                } => {
                    batch.staged_bytes = batch.staged_bytes.saturating_add(size);
                    batch.staged.entry(upload).or_default().push(block);
                }
                FileWrite::Commit(content) => {
                    let copy = files::copy_content(leadership, batch.peer, content);
                    Box::pin(copy).await.map_err(ReplayError::Files)?;
                }
            }
        }
        batch.bytes += bytes;
        batch.entries.push(entry);
    }
    batch.propose(page.replicated_at).await
}

fn has_started(leadership: &Leadership, upload: UploadId) -> bool {
    matches!(leadership.reader().upload(upload), Ok(Some(_)))
}

impl Batch<'_> {
    async fn flush(&mut self) -> Result<(), ReplayError> {
        if self.entries.is_empty() {
            return Ok(());
        }
        self.propose(None).await
    }

    async fn propose(&mut self, replicated_at: Option<Timestamp>) -> Result<(), ReplayError> {
        let staged = std::mem::take(&mut self.staged);
        let copy = files::copy_staged_blocks(self.leadership, self.peer, staged);
        Box::pin(copy).await.map_err(ReplayError::Files)?;
        let entries = std::mem::take(&mut self.entries);
        let first_index = self.first_index;
        self.first_index += entries.len() as u64;
        self.bytes = 0;
        self.staged_bytes = 0;
        let replay = ChangeSite::Replay {
            epoch: self.epoch,
            first_index,
            entries,
            replicated_at,
        };
        let applied = self.leadership.try_propose(replay).await?;
        applied.map_err(|error| ReplayError::Rejected(first_index, error))
    }
}

/// Waits until the standby has the primary's settings of `revision`, and copies them unless another partition does.
async fn await_settings(
    leadership: &Leadership,
    site: &SiteRecord,
    peer: Peer<'_>,
    revision: u64,
) -> Result<(), ReplayError> {
    if site.copied_revision >= revision {
        return Ok(());
    }
    let context = &leadership.context;
    if leadership.partition().get() != 0 {
        let mut meta = context.meta.clone();
        let copied = meta.wait_for(|meta| {
            let current = meta.site(context.hub.id());
            current.epoch == site.epoch && current.copied_revision >= revision
        });
        if matches!(timeout(COPY_DELAY, copied).await, Ok(Ok(_))) {
            return Ok(());
        }
    }
    let copied = Box::pin(copy_settings(leadership, site, peer)).await;
    copied.map_err(ReplayError::Settings)
}

async fn copy_settings(
    leadership: &Leadership,
    site: &SiteRecord,
    peer: Peer<'_>,
) -> Result<(), String> {
    let called = peer.call(SiteOperation::ReadRecord).await;
    let (response, mut body) = called.map_err(|error| error.to_string())?;
    let SiteResponse::Record { revision } = response else {
        return Err(PeerError::unexpected().to_string());
    };
    let mut reader = HubRecordReader::default();
    let mut record = None;
    while let Some(piece) = next_chunk(&mut body).await? {
        record = reader.push(&piece).map_err(|error| error.to_string())?;
    }
    let record = record.ok_or("the record is incomplete")?;
    let hub = &leadership.context.hub;
    let copied = hub.copy_record(site.epoch, revision, record).await;
    copied.map_err(|error| error.to_string())
}
