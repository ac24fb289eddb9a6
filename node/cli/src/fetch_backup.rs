//! Fetches a backup from a running hub, part by part.
//!
//! After a broken connection, events resume where they stopped, and files resume at the start of the current file. A
//! partition's rows start over, because they must come from one snapshot.

mod events;

use std::ops::Range;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::{Buf as _, Bytes, BytesMut};
use reqwest::Response;
use roost::archive::RangeWriter;
use roost::backup::{Backup, Contents, Frame, Kind, Output, PartialBackup};
use roost::output::Bar;
use roost_admin::slot::ZSTD_CHUNKS_HEADER;
use roost_cluster::rpc::MAX_PAYLOAD;
use roost_model::file::FileContent;
use roost_model::{ByteSize, Level, PartitionId, SequenceNumber};
use roost_partition::compression::decompress;
use roost_partition::{PartitionBackup, page};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::service::{ServiceClient, ServiceError, leave_node, next_chunk};

/// A connection that is silent for this long is dead.
const IDLE_TIMEOUT: Duration = Duration::from_secs(20);
/// How long to retry without progress.
const RETRY_TIMEOUT: Duration = Duration::from_secs(60);
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// The burst with which a rate-limited backup may catch up after a delay.
const MAX_BURST: Duration = Duration::from_millis(50);
/// The batch size for files. It is limited because the file ids are in the request URL.
pub(crate) const FILES_PER_REQUEST: usize = 64;
/// How many times a file is requested, each time from another node, before it is left out.
pub(crate) const FILE_ATTEMPTS: u32 = 3;
/// How long a hold lasts unless it is renewed. During a hold, nodes keep the data of deleted files for the backup.
const HOLD_DURATION: Duration = Duration::from_secs(90);
const HOLD_RENEWAL_INTERVAL: Duration = Duration::from_secs(15);
const NO_PARTITION: PartitionId = PartitionId(0);

/// The scope and the rate limit of a backup.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Options {
    pub(crate) events: bool,
    pub(crate) files: bool,
    /// Whether the backup must have all the state needed to replay the log on top of it, as a continuous backup does.
    /// Without `events`, the caller copies the events and their index.
    pub(crate) exact: bool,
    /// The maximum bytes per second.
    pub(crate) rate: Option<ByteSize>,
}

/// What a backup's destination has already.
#[derive(Debug, Default)]
pub(crate) struct Destination<'a> {
    /// The incomplete backup of a killed command.
    pub(crate) partial: Option<PartialBackup>,
    /// Takes the events in place of the output.
    pub(crate) ranges: Option<&'a mut RangeWriter>,
}

struct Fetch<'a> {
    client: &'a ServiceClient,
    output: &'a Output,
    destination: Destination<'a>,
    contents: Contents,
    needs_event_index: bool,
    exact: bool,
    rate: Option<ByteSize>,
    /// The earliest time at which the rate limit allows the next chunk.
    due: Instant,
    bytes: u64,
    bar: Bar,
    /// The files of the current request.
    batch: Vec<FileContent>,
    /// The events of the current request.
    events: Range<SequenceNumber>,
}

/// The length-prefixed chunks of a response from a backup route.
pub(crate) struct Chunks {
    /// The level of the sending cluster.
    pub(crate) level: Level,
    response: Response,
    buffered: Bytes,
}

/// A response ended before its end marker.
#[derive(Debug, thiserror::Error)]
#[error("the hub's response was truncated; check its log for the cause")]
struct Truncated;

/// Writes a complete backup. Returns its summary and its size before compression.
///
/// # Errors
/// The hub refuses or remains unreachable, or the output fails.
pub(crate) async fn fetch(
    client: &ServiceClient,
    output: &Output,
    options: Options,
) -> anyhow::Result<(Backup, u64)> {
    Box::pin(fetch_to(client, output, options, Destination::default())).await
}

/// Like [`fetch`], but fetches only the events that `destination` lacks.
///
/// # Errors
/// As [`fetch`].
pub(crate) async fn fetch_to<'a>(
    client: &'a ServiceClient,
    output: &'a Output,
    options: Options,
    destination: Destination<'a>,
) -> anyhow::Result<(Backup, u64)> {
    let mut fetch = Fetch {
        client,
        output,
        destination,
        contents: Contents::default(),
        needs_event_index: options.events,
        exact: options.exact,
        rate: options.rate,
        due: Instant::now(),
        bytes: 0,
        bar: Bar::bytes(None),
        batch: Vec::new(),
        events: SequenceNumber::FIRST..SequenceNumber::FIRST,
    };
    fetch.part(Kind::Hub, NO_PARTITION).await?;
    let partitions = (0..)
        .map(PartitionId)
        .take(fetch.contents.partitions().len());
    if options.files {
        with_files_held(client, Box::pin(fetch.rows_and_files(true))).await?;
    } else {
        fetch.rows_and_files(false).await?;
    }
    if options.events {
        let events: u64 = fetch
            .contents
            .partitions()
            .iter()
            .map(PartitionBackup::event_bytes)
            .sum();
        fetch.bar = Bar::bytes(Some(fetch.bytes + events));
        for id in partitions {
            fetch.bar.say(&format!("events of partition {id}"));
            Box::pin(fetch.copy_events(id))
                .await
                .with_context(|| format!("cannot back up partition {id}"))?;
        }
    }
    fetch.part(Kind::Hub, NO_PARTITION).await?;
    let backup = std::mem::take(&mut fetch.contents).finish()?;
    ensure!(
        !options.exact
            || !options.events
            || backup.partitions.iter().all(PartitionBackup::is_exact),
        "events required for replay expired during the backup"
    );
    fetch.store(Kind::End, NO_PARTITION, Bytes::new()).await?;
    Ok((backup, fetch.bytes))
}

/// Asks the nodes to keep the data of files that are deleted or replaced while `work` runs. Errors are ignored: a
/// file that is gone by the time it is read is reported as missing.
async fn with_files_held<T>(client: &ServiceClient, work: impl Future<Output = T>) -> T {
    let id = rand::random::<u64>().to_string();
    let hold = async |duration: Duration| {
        let query = [
            ("id", id.as_str()),
            ("seconds", &duration.as_secs().to_string()),
        ];
        let request = client.upload(&["admin", "backup", "hold"], &query, Vec::new().into());
        let _ = timeout(HOLD_RENEWAL_INTERVAL, request).await;
    };
    hold(HOLD_DURATION).await;
    let mut work = std::pin::pin!(work);
    loop {
        let renew = async {
            sleep(HOLD_RENEWAL_INTERVAL).await;
            hold(HOLD_DURATION).await;
        };
        tokio::select! {
            result = &mut work => {
                hold(Duration::ZERO).await;
                return result;
            }
            () = renew => {}
        }
    }
}

impl Fetch<'_> {
    async fn rows_and_files(&mut self, with_files: bool) -> anyhow::Result<()> {
        let partitions = (0..)
            .map(PartitionId)
            .take(self.contents.partitions().len());
        for id in partitions.clone() {
            self.bar.say(&format!("devices of partition {id}"));
            let rows = self.part(Kind::Rows, id).await;
            rows.with_context(|| format!("cannot back up partition {id}"))?;
        }
        for id in partitions.filter(|_| with_files) {
            let requested = Vec::from_iter(
                self.contents
                    .partition(id)?
                    .files()
                    .missing()
                    .iter()
                    .copied(),
            );
            for batch in requested.chunks(FILES_PER_REQUEST) {
                self.bar.say(&format!("files of partition {id}"));
                self.batch = batch.to_vec();
                let files = self.part(Kind::Files, id).await;
                files.with_context(|| format!("cannot back up the files of partition {id}"))?;
            }
        }
        let mut partitions = self.contents.partitions().iter();
        let lacks_files = partitions.any(|partition| !partition.files().missing().is_empty());
        if lacks_files && let Some(reason) = self.contents.unreadable.take() {
            self.bar
                .note(&format!("some files cannot be read: {reason}"));
        }
        Ok(())
    }

    async fn part(&mut self, kind: Kind, id: PartitionId) -> anyhow::Result<()> {
        let mut failing_since = None;
        loop {
            let before = self.bytes;
            let Err(error) = self.attempt(kind, id).await else {
                return Ok(());
            };
            let is_transient = match error.downcast_ref::<ServiceError>() {
                // Do not retry if the hub was never reached: a wrong host name is more likely than an outage.
                Some(error) if error.is_unreachable() => self.bytes > 0,
                _ => is_transient(&error),
            };
            let has_read = self.bytes > before;
            if has_read && matches!(kind, Kind::Events | Kind::Files) {
                failing_since = None;
            }
            if is_transient && failing_since.is_none() {
                self.bar.note(&format!("{error}; retrying for a minute"));
            }
            if !is_transient
                || failing_since.get_or_insert_with(Instant::now).elapsed() > RETRY_TIMEOUT
            {
                if is_transient && kind == Kind::Events {
                    return Err(error.context(format!(
                        "cannot read the events of partition {id}; `roost cluster status` shows whether they are damaged"
                    )));
                }
                return Err(error);
            }
            if has_read && kind == Kind::Rows {
                self.store(Kind::Discard, id, Bytes::new()).await?;
            }
            sleep(RETRY_DELAY).await;
        }
    }

    async fn attempt(&mut self, kind: Kind, id: PartitionId) -> anyhow::Result<()> {
        for _ in 0..FILE_ATTEMPTS {
            let mut chunks = Chunks::open(self.request(kind, id)).await?;
            while let Some(piece) = chunks.next().await? {
                self.store(kind, id, piece).await?;
            }
            let missing = match kind {
                Kind::Files => self.contents.partition(id)?.files().missing(),
                _ => break,
            };
            let is_complete = !self.batch.iter().any(|content| missing.contains(content));
            if is_complete || !chunks.leave_node() {
                break;
            }
        }
        Ok(())
    }

    async fn request(&mut self, kind: Kind, id: PartitionId) -> anyhow::Result<Response> {
        let number = id.to_string();
        Ok(match kind {
            Kind::Rows => {
                let mut query = Vec::from_iter(self.exact.then_some(("exact", "true")));
                query.extend((!self.needs_event_index).then_some(("noEventIndex", "true")));
                let path = ["admin", "backup", "partitions", &number, "rows"];
                self.client.download(&path, &query).await?
            }
            Kind::Files => {
                let missing = self.contents.partition(id)?.files().missing();
                let requested = self
                    .batch
                    .iter()
                    .filter(|content| missing.contains(content));
                request_files(self.client, id, requested).await?
            }
            Kind::Events => {
                let missing = self.contents.partition(id)?.missing_events();
                let start = missing.start.max(self.events.start);
                events::request(self.client, id, start..self.events.end).await?
            }
            _ => request_record(self.client).await?,
        })
    }

    async fn store(
        &mut self,
        kind: Kind,
        partition: PartitionId,
        payload: Bytes,
    ) -> anyhow::Result<()> {
        let length = match kind {
            Kind::Events => page::unpacked_len(&payload),
            _ => payload.len(),
        };
        let frame = Frame {
            kind,
            partition,
            payload,
        };
        self.contents.add(frame.clone())?;
        match &mut self.destination.ranges {
            Some(ranges) if kind == Kind::Events => Box::pin(ranges.push(frame)).await?,
            _ => self.output.write(frame).await?,
        }
        self.bytes += length as u64;
        self.bar.set_position(self.bytes);
        if let Some(rate) = self.rate {
            let delay = Duration::from_secs_f64(length as f64 / rate.bytes().max(1) as f64);
            self.due = self.due.max(Instant::now() - MAX_BURST) + delay;
            sleep_until(self.due).await;
        }
        Ok(())
    }
}

impl Chunks {
    pub(crate) async fn open<E: Into<anyhow::Error>>(
        request: impl Future<Output = Result<Response, E>>,
    ) -> anyhow::Result<Self> {
        let response = timeout(IDLE_TIMEOUT, Box::pin(request)).await;
        let response = response.map_err(|_| Truncated)?.map_err(Into::into)?;
        let header = response.headers().get(roost_http::LEVEL_HEADER);
        let level = header.and_then(|value| value.to_str().ok()?.parse().ok());
        let level = level.context(
            "the response has no level; if the node runs a release before 0.7, use the command of that release",
        )?;
        Ok(Self {
            level: Level(level),
            response,
            buffered: Bytes::new(),
        })
    }

    /// Sends the next request to another node than the one that sent these chunks. Returns whether there is one.
    pub(crate) fn leave_node(&self) -> bool {
        leave_node(&self.response)
    }

    /// Returns the next chunk, or `None` at the end marker.
    pub(crate) async fn next(&mut self) -> anyhow::Result<Option<Bytes>> {
        let (response, buffered) = (&mut self.response, &mut self.buffered);
        let is_compressed = response.headers().contains_key(ZSTD_CHUNKS_HEADER.0);
        let length = read_exact(response, buffered, size_of::<u32>())
            .await?
            .get_u32_le();
        match length as usize {
            0 => {
                // Reads the end of the body, so that the connection can be reused.
                let _ = timeout(RETRY_DELAY, response.chunk()).await;
                Ok(None)
            }
            length @ ..=MAX_PAYLOAD => {
                let chunk = read_exact(response, buffered, length).await?;
                if !is_compressed {
                    return Ok(Some(chunk));
                }
                decompress(&chunk)
                    .map(Some)
                    .context("the hub's response is damaged")
            }
            _ => bail!("the response is not part of a backup; is this the hub's HTTPS port?"),
        }
    }
}

/// Returns whether a request for a part of a backup may succeed if it is repeated.
pub(crate) fn is_transient(error: &anyhow::Error) -> bool {
    match error.downcast_ref::<ServiceError>() {
        Some(error) => error.is_transient(),
        None => error.is::<Truncated>(),
    }
}

/// Requests the hub's record, with its lineage and origin.
pub(crate) async fn request_record(client: &ServiceClient) -> Result<Response, ServiceError> {
    let path = ["admin", "backup", "record"];
    let query = [("lineage", "true"), ("origin", "true")];
    client.download(&path, &query).await
}

/// Requests the bytes of at most [`FILES_PER_REQUEST`] files.
pub(crate) async fn request_files(
    client: &ServiceClient,
    id: PartitionId,
    requested: impl Iterator<Item = &FileContent>,
) -> Result<Response, ServiceError> {
    let encoded = URL_SAFE_NO_PAD.encode(Vec::from_iter(requested.flat_map(FileContent::to_bytes)));
    let number = id.to_string();
    let path = ["admin", "backup", "partitions", &number, "files"];
    client.download(&path, &[("contents", &encoded)]).await
}

/// Reads exactly `length` bytes of the body, and keeps any excess in `buffered`.
async fn read_exact(
    response: &mut Response,
    buffered: &mut Bytes,
    length: usize,
) -> Result<Bytes, Truncated> {
    let mut bytes = BytesMut::with_capacity(length);
    while bytes.len() < length {
        if buffered.is_empty() {
            let Ok(Some(chunk)) = next_chunk(response, IDLE_TIMEOUT).await else {
                leave_node(response);
                return Err(Truncated);
            };
            *buffered = chunk;
        }
        bytes.extend_from_slice(&buffered.split_to(buffered.len().min(length - bytes.len())));
    }
    Ok(bytes.freeze())
}
