//! Fetches the primary's log of one partition, and proposes it at the standby.
//!
//! An entry is proposed only after the settings and the files that it depends on have been stored, so the replicated
//! time covers those too.

use std::io;
use std::time::Duration;

use futures::StreamExt as _;
use roost_cluster::HubRecordReader;
use roost_files::WriteError;
use roost_model::Timestamp;
use roost_model::document::SiteRecord;
use roost_model::file::FileContent;
use roost_partition::{EntryCommand, LogEntry, LogPage, SiteCommand};
use tokio::time::{Instant, sleep_until, timeout};

use crate::ask::site::{Peer, PeerError, next_chunk};
use crate::leader::Leadership;
use crate::wire::error::HubError;
use crate::wire::site::{SiteOperation, SiteResponse, file};

/// The shortest time between two reads of a standby that has caught up. Each read costs the primary two read barriers.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// A proposal holds this many bytes of entries, or one larger entry.
const BATCH_BYTES: usize = 512 << 10;
/// The bytes that an entry needs beside its command.
const ENTRY_OVERHEAD: usize = 32;
/// How long the other partitions leave the copying of new settings to the first.
const COPY_DELAY: Duration = Duration::from_millis(1500);

/// Replays the next page after the entry `applied`.
pub(super) async fn replay_page(
    leadership: &Leadership,
    site: &SiteRecord,
    applied: Option<u64>,
) -> Result<(), String> {
    let started_at = Instant::now();
    let peer = Peer::of(&leadership.context, site).map_err(|error| error.to_string())?;
    let read = SiteOperation::ReadLog {
        partition: leadership.partition(),
        from: applied.map(|index| index + 1),
    };
    let (response, _) = peer.call(read).await.map_err(|error| error.to_string())?;
    let SiteResponse::Page { from, page } = response else {
        return Err(PeerError::unexpected().to_string());
    };
    await_settings(leadership, site, peer, page.revision).await?;
    let has_caught_up = page.replicated_at.is_some();
    let batch = Batch {
        leadership,
        epoch: site.epoch,
        first_index: from,
        entries: Vec::new(),
        bytes: 0,
    };
    propose_page(batch, peer, page).await?;
    if has_caught_up {
        sleep_until(started_at + POLL_INTERVAL).await;
    }
    Ok(())
}

/// Consecutive entries that have not been proposed yet.
struct Batch<'a> {
    leadership: &'a Leadership,
    epoch: u64,
    first_index: u64,
    entries: Vec<LogEntry>,
    bytes: usize,
}

async fn propose_page(mut batch: Batch<'_>, peer: Peer<'_>, page: LogPage) -> Result<(), String> {
    let leadership = batch.leadership;
    let level = leadership.context.meta_state().level;
    for entry in page.entries {
        let files = match entry.check_replayable(level) {
            Ok(files) => files,
            Err(reason) => {
                batch.flush().await?;
                return Err(reason);
            }
        };
        let bytes = entry.command.len() + ENTRY_OVERHEAD;
        // The start of an upload must be applied before its content is stored, or the content counts as garbage.
        if !files.is_empty() || batch.bytes + bytes > BATCH_BYTES {
            batch.flush().await?;
        }
        for content in files {
            Box::pin(copy_file(leadership, peer, content)).await?;
        }
        batch.bytes += bytes;
        batch.entries.push(entry);
    }
    batch.propose(page.replicated_at).await
}

impl Batch<'_> {
    async fn flush(&mut self) -> Result<(), String> {
        if self.entries.is_empty() {
            return Ok(());
        }
        self.propose(None).await
    }

    async fn propose(&mut self, replicated_at: Option<Timestamp>) -> Result<(), String> {
        let entries = std::mem::take(&mut self.entries);
        let first_index = self.first_index;
        self.first_index += entries.len() as u64;
        self.bytes = 0;
        let replay = EntryCommand::Site(Box::new(SiteCommand::Replay {
            epoch: self.epoch,
            first_index,
            entries,
            replicated_at,
        }));
        match self.leadership.try_propose(replay).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) => Err(format!("the entries from {first_index} were not accepted")),
            Err(refused) => Err(HubError::from(refused).to_string()),
        }
    }
}

/// Stores a file's content on a quorum of the standby's replicas.
async fn copy_file(
    leadership: &Leadership,
    peer: Peer<'_>,
    content: FileContent,
) -> Result<(), String> {
    let context = &leadership.context;
    let partition = leadership.partition();
    let upload = content.upload;
    let failed = |reason: String| format!("cannot copy the file of upload {upload}: {reason}");
    let store = context.files.store();
    let store = store.map_err(|error| failed(error.to_string()))?;
    let read = SiteOperation::ReadFile { partition, content };
    let called = peer.call(read).await;
    let (SiteResponse::File, body) = called.map_err(|error| failed(error.to_string()))? else {
        return Err(PeerError::unexpected().to_string());
    };
    match store
        .import(partition, content, file::decode(body).boxed())
        .await
    {
        // Waiting would stop the whole partition. If the file still exists, health reports it as lost here too.
        Err(WriteError::Body(error)) if error.kind() == io::ErrorKind::NotFound => {
            let hub = context.hub.label();
            tracing::warn!(hub, %partition, %upload, "the primary has lost the content of a file, so the standby lacks it too");
            Ok(())
        }
        imported => imported.map_err(|error| failed(error.to_string())),
    }
}

/// Waits until the standby has the primary's settings of `revision`, and copies them unless another partition does.
async fn await_settings(
    leadership: &Leadership,
    site: &SiteRecord,
    peer: Peer<'_>,
    revision: u64,
) -> Result<(), String> {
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
    copied.map_err(|reason| format!("cannot copy the settings: {reason}"))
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
