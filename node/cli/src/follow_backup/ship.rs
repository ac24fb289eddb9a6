//! Polls every partition's log, and writes it to the archive in objects called *segments*. Nothing is polled while a
//! segment is being stored.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use bytes::Bytes;
use futures::future::try_join_all;
use reqwest::StatusCode;
use roost::archive::{LogWriter, SecondWriter, format_time};
use roost::backup::Kind;
use roost::output::reasons;
use roost_cluster::{HubRecord, HubRecordReader};
use roost_model::PartitionId;
use roost_model::file::{FileContent, FilePiece};
use roost_partition::{LogEntry, LogPage};
use serde_json::Value;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::session::{Backoff, Session, log, status_of};
use crate::fetch_backup::{
    Chunks, FILE_ATTEMPTS, FILES_PER_REQUEST, request_files, request_record,
};
use crate::service::ServiceClient;

/// The longest time between polls. It bounds the delay in noticing a change to the hub's record (its settings).
const MAX_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// An idle hub gets a segment after this many intervals, and at least once a minute.
const IDLE_INTERVALS: u32 = 12;
const MAX_IDLE_TIME: Duration = Duration::from_secs(60);
const COUNT_TIMEOUT: Duration = Duration::from_secs(3);
const CONCURRENT_PAGES: usize = 8;
/// An unreadable file is requested again after this delay, which doubles up to the maximum. Retries then stop, because
/// a file whose commit was refused never becomes readable.
const MIN_FILE_DELAY: Duration = Duration::from_secs(4);
const MAX_FILE_DELAY: Duration = Duration::from_secs(2048);
/// The maximum number of batches awaiting a retry. Any other unreadable files wait for the next full backup.
const MAX_FILE_RETRIES: usize = 4096;

struct Shipper<'a> {
    session: &'a Session<'a>,
    writer: LogWriter,
    /// The revision of the last hub record that was fetched.
    revision: Option<u64>,
    /// Whether the buffered segment contains changes to the hub, rather than only bookkeeping entries.
    has_changes: bool,
    /// Whether the hub has changed since its devices were counted.
    needs_count: bool,
    file_retries: Vec<FileRetry>,
}

/// A batch of files that no node could read.
struct FileRetry {
    partition: PartitionId,
    missing: BTreeSet<FileContent>,
    failed_at: Instant,
    delay: Duration,
}

/// Ships the log until the backup is stopped or needs a new session.
///
/// # Errors
/// The archive has another writer.
pub(super) async fn run(session: &Session<'_>, positions: &[u64]) -> anyhow::Result<()> {
    let mut backoff = Backoff::default();
    let writer = loop {
        match session.writer.resume(positions).await {
            Ok(writer) => break writer,
            Err(error) => backoff.wait(&error).await,
        }
    };
    if writer.follows_gap() {
        log("gap: the archive cannot be continued from the hub's log; a new base follows");
    }
    let mut shipper = Shipper {
        session,
        writer,
        revision: None,
        has_changes: false,
        needs_count: true,
        file_retries: Vec::new(),
    };
    match shipper.ship().await {
        // The last write of a killed backup process may reach the store after this process has listed the archive.
        Err(error) if error.is::<SecondWriter>() && session.stored().segment == 0 => {
            log("the archive has grown since it was listed; resuming after its new end");
        }
        ended => ended?,
    }
    if session.stop.is_cancelled()
        && let Err(error) = session.advance_slot().await
    {
        log(reasons(&error));
    }
    if session.stop.is_cancelled()
        && let Err(error) = shipper.writer.mark_end().await
    {
        log(reasons(&error));
    }
    if let Some(time) = session.stored().restorable_time() {
        log(format!("restorable up to {}", format_time(time)));
    }
    Ok(())
}

/// Returns the hub's canonical name. The client may have connected under an alias.
pub(super) async fn hub_name(client: &ServiceClient) -> anyhow::Result<String> {
    let hub = hub_record(client).await?;
    Ok(hub.definition.settings.configuration.name.to_string())
}

pub(crate) async fn hub_record(client: &ServiceClient) -> anyhow::Result<HubRecord> {
    decode_record(&fetch_record(client).await?)
}

fn decode_record(pieces: &[Bytes]) -> anyhow::Result<HubRecord> {
    let mut reader = HubRecordReader::default();
    for piece in pieces {
        if let Some(hub) = reader.push(piece)? {
            return Ok(hub);
        }
    }
    bail!("the hub's record is incomplete")
}

async fn fetch_record(client: &ServiceClient) -> anyhow::Result<Vec<Bytes>> {
    let mut chunks = Chunks::open(request_record(client)).await?;
    let mut pieces = Vec::new();
    while let Some(piece) = chunks.next().await? {
        pieces.push(piece);
    }
    Ok(pieces)
}

impl Shipper<'_> {
    async fn ship(&mut self) -> anyhow::Result<()> {
        let session = self.session;
        let mut backoff = Backoff::default();
        let mut flushed_at = Instant::now();
        loop {
            let started = Instant::now();
            let is_stopping = session.stop.is_cancelled();
            let polled = self.poll().await;
            let is_slot_gone = match &polled {
                Err(error) if error.is::<SecondWriter>() => return polled.map(drop),
                Err(error) => matches!(
                    status_of(error),
                    Some(StatusCode::NOT_FOUND | StatusCode::PRECONDITION_FAILED)
                ),
                Ok(_) => false,
            };
            let has_unstored_data = self.has_changes || self.writer.time() > session.stored().time;
            if has_unstored_data
                && (is_stopping || is_slot_gone || self.is_due(started - flushed_at))
            {
                self.flush().await?;
                flushed_at = started;
            }
            match polled {
                Err(error) if is_stopping || is_slot_gone => {
                    log(reasons(&error));
                    return Ok(());
                }
                Err(error) => {
                    session.stop.run_until_cancelled(backoff.wait(&error)).await;
                }
                Ok(false) => {}
                Ok(true) if is_stopping => return Ok(()),
                Ok(true) => {
                    backoff.reset("reading the log again");
                    let next = started + session.options.interval.min(MAX_POLL_INTERVAL);
                    session.stop.run_until_cancelled(sleep_until(next)).await;
                }
            }
        }
    }

    fn is_due(&self, elapsed: Duration) -> bool {
        let stored = self.session.stored();
        let interval = self.session.options.interval;
        let reaches_base = stored
            .base
            .is_some_and(|ended| stored.time < ended && ended <= self.writer.time());
        let is_idle_for_long = elapsed >= (interval * IDLE_INTERVALS).min(MAX_IDLE_TIME);
        stored.segment == 0
            || reaches_base
            || (elapsed >= interval && (self.has_changes || is_idle_for_long))
    }

    /// Buffers one page of each partition. Returns whether all have caught up.
    async fn poll(&mut self) -> anyhow::Result<bool> {
        let ids = Vec::from_iter((0..).map(PartitionId).take(self.writer.positions().len()));
        let mut has_caught_up = true;
        for ids in ids.chunks(CONCURRENT_PAGES) {
            let pages = try_join_all(ids.iter().map(|&id| self.fetch_page(id))).await;
            let pages = pages.context("cannot read the log")?;
            for (&id, page) in ids.iter().zip(pages) {
                has_caught_up &= page.replicated_at.is_some();
                self.add_page(id, &page).await?;
            }
        }
        self.retry_files().await?;
        if has_caught_up && self.needs_count {
            self.count_devices().await;
        }
        Ok(has_caught_up)
    }

    /// Records the number of devices, by which a restore notices an empty hub. After a failure, the last number stays
    /// until the next poll.
    async fn count_devices(&mut self) {
        let client = self.session.client;
        let count = async {
            let response = client.get(&["statistics", "devices"], &[]).await.ok()?;
            response.json::<Value>().await.ok()?["totalDeviceCount"].as_u64()
        };
        if let Ok(Some(count)) = timeout(COUNT_TIMEOUT, count).await {
            self.writer.set_devices(count);
            self.needs_count = false;
        }
    }

    /// Requests one batch of unreadable files again, if one is due.
    async fn retry_files(&mut self) -> anyhow::Result<()> {
        let is_due = |retry: &FileRetry| retry.failed_at.elapsed() >= retry.delay;
        let Some(index) = self.file_retries.iter().position(is_due) else {
            return Ok(());
        };
        let mut retry = self.file_retries.remove(index);
        let count = retry.missing.len();
        let added = self
            .add_files(retry.partition, &mut retry.missing, false)
            .await;
        self.has_changes |= retry.missing.len() < count;
        self.retry_later(retry.partition, retry.missing, retry.delay * 2);
        added
    }

    fn retry_later(
        &mut self,
        partition: PartitionId,
        missing: BTreeSet<FileContent>,
        delay: Duration,
    ) {
        if !missing.is_empty()
            && delay <= MAX_FILE_DELAY
            && self.file_retries.len() < MAX_FILE_RETRIES
        {
            self.file_retries.push(FileRetry {
                partition,
                missing,
                failed_at: Instant::now(),
                delay,
            });
        }
    }

    /// Returns a partition's next page.
    async fn fetch_page(&self, id: PartitionId) -> anyhow::Result<LogPage> {
        let number = id.to_string();
        let from = (self.writer.positions()[usize::from(id.get())] + 1).to_string();
        let path = ["admin", "backup", "partitions", &number, "log"];
        let mut query = vec![
            ("slot", self.session.options.slot.as_str()),
            ("timeline", self.session.writer.timeline.as_str()),
            ("from", from.as_str()),
        ];
        let previous = self.writer.last_command(id);
        let previous = previous.map(|digest| [digest.index, digest.hash].map(|it| it.to_string()));
        if let Some([index, hash]) = &previous {
            query.extend([("previous", index.as_str()), ("hash", hash.as_str())]);
        }
        let mut chunks = Chunks::open(self.session.client.download(&path, &query)).await?;
        let page = chunks.next().await?.context("the response has no page")?;
        ensure!(
            chunks.next().await?.is_none(),
            "the response has several pages"
        );
        Ok(LogPage::decode(&page)?)
    }

    async fn add_page(&mut self, id: PartitionId, page: &LogPage) -> anyhow::Result<()> {
        if self.revision < Some(page.revision) {
            let record = fetch_record(self.session.client).await?;
            if let Ok(hub) = decode_record(&record) {
                let name = &hub.definition.settings.configuration.name;
                self.writer.set_hub_name(name.to_string());
            }
            for piece in record {
                self.writer.push(Kind::Hub, PartitionId(0), piece);
            }
            self.revision = Some(page.revision);
            self.has_changes = true;
        }
        for batch in page.files.chunks(FILES_PER_REQUEST) {
            let mut missing = BTreeSet::from_iter(batch.iter().copied());
            for attempt in 1..=FILE_ATTEMPTS {
                self.add_files(id, &mut missing, attempt == FILE_ATTEMPTS)
                    .await?;
                if missing.is_empty() || attempt == FILE_ATTEMPTS {
                    break;
                }
                sleep(Backoff::MIN * attempt).await;
            }
            self.retry_later(id, missing, MIN_FILE_DELAY);
        }
        self.writer.push_page(id, page)?;
        if !page.entries.iter().all(LogEntry::is_bookkeeping) {
            self.has_changes = true;
            self.needs_count = true;
        }
        self.flush_if_full().await
    }

    /// Ships files, and removes the complete ones from `missing`.
    async fn add_files(
        &mut self,
        id: PartitionId,
        missing: &mut BTreeSet<FileContent>,
        records_failures: bool,
    ) -> anyhow::Result<()> {
        let mut chunks =
            Chunks::open(request_files(self.session.client, id, missing.iter())).await?;
        let mut current = None;
        while let Some(chunk) = chunks.next().await? {
            match FilePiece::decode(chunk.clone()).context("a piece of a file is malformed")? {
                FilePiece::Begin(content) => current = Some(content),
                FilePiece::Bytes(_) => {}
                FilePiece::End => missing.retain(|content| Some(*content) != current),
                FilePiece::Unreadable(reason) if records_failures => {
                    log(format!(
                        "a file of partition {id} is left out for now, because no node could read it: {reason}"
                    ));
                }
                FilePiece::Unreadable(_) => continue,
            }
            self.writer.push(Kind::Files, id, chunk);
            self.flush_if_full().await?;
        }
        if !missing.is_empty() {
            // The node may be cut off from the replicas that have the files.
            chunks.leave_node();
        }
        Ok(())
    }

    async fn flush_if_full(&mut self) -> anyhow::Result<()> {
        if self.writer.is_full() {
            self.flush().await?;
        }
        Ok(())
    }

    /// Stores the buffered segment, retrying until it succeeds or another writer is detected.
    async fn flush(&mut self) -> anyhow::Result<()> {
        let mut backoff = Backoff::default();
        if let Some(number) = self.session.stored().base_number {
            self.writer.set_newest_base(number);
        }
        let segment = loop {
            match self.writer.flush().await {
                Err(error) if !error.is::<SecondWriter>() => backoff.wait(&error).await,
                stored => break stored?,
            }
        };
        backoff.reset("writing to the archive again");
        self.has_changes = false;
        self.session.progress.send_modify(|progress| {
            progress.segment = segment;
            progress.positions = self.writer.positions().to_vec();
            progress.time = self.writer.time();
        });
        Ok(())
    }
}
