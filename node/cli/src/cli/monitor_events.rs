//! `roost monitor-events`
//!
//! The node normally merges and filters the partitions. If it cannot, this command reads each partition separately.
//! Events reach the printer through one bounded queue, so a slow terminal slows the readers down.

mod merged;
mod partition;
mod range;
pub(super) mod render;

use anyhow::bail;
use clap::Args;
use roost::output::{Paint, json, out};
use roost_model::event::EventKind;
use roost_model::{DeviceId, Timestamp};
use serde::Deserialize;
use serde_json::Value;
use tokio::sync::mpsc;

use self::partition::{PartitionReader, Start};
use self::range::RangeEnd;
use self::render::Renderer;
use crate::cli::input::device_id;
use crate::cli::time::time;
use crate::service::{Follower, ServiceClient, TargetArgs};

/// The maximum number of events queued for printing.
const QUEUE_CAPACITY: usize = 256;
/// A node's limits on the device and text filters.
const MAX_SERVER_DEVICES: usize = 100;
const MAX_SERVER_TEXT_BYTES: usize = 256;

const EXAMPLES: &str = "\
Examples:
  roost monitor-events                           what devices send from now on
  roost monitor-events --from earliest           all stored events, then new ones
  roost monitor-events --device thermostat-1 --device thermostat-2
  roost monitor-events --source Telemetry --text overheated
  roost monitor-events --since 2h --until 1h     a range; exits at its end
  roost monitor-events --last 10 --follow
  roost monitor-events --json | jq .bodyText
  roost monitor-events --from earliest --count 100 --json > first-hundred.jsonl

Events of one device come in order; events of different partitions come as they arrive.";

/// Print the events that devices send, live or in a range of time
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct MonitorEventsArgs {
    /// Where to begin: earliest, latest, a time (2026-05-01T10:00:00Z) or a duration before now (10m). By default latest,
    /// or earliest with --until
    #[arg(long, value_parser = start, allow_negative_numbers = true)]
    from: Option<StartAt>,

    /// Print the events since this time or within this duration, and exit
    #[arg(long, value_name = "TIME", value_parser = time, allow_negative_numbers = true, conflicts_with = "from")]
    since: Option<Timestamp>,

    /// Exit after the last event before this time
    #[arg(long, visible_alias = "to", value_name = "TIME", value_parser = time, allow_negative_numbers = true)]
    until: Option<Timestamp>,

    /// Print this many of the newest events, and exit. Without --device, only the last 5,000 of each partition are searched
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u16).range(1..=1000),
        conflicts_with_all = ["from", "since", "until"])]
    last: Option<u16>,

    /// With --since or --last, keep printing new events until Ctrl-C
    #[arg(long, short, conflicts_with = "until")]
    follow: bool,

    /// Only events of this device; may be repeated
    #[arg(long, value_name = "ID", value_parser = device_id)]
    device: Vec<DeviceId>,

    /// Only this partition; may be repeated
    #[arg(long, value_name = "NUMBER")]
    partition: Vec<u16>,

    /// Only events of this source, such as Telemetry or twinChangeEvents; may be repeated
    #[arg(long, value_name = "NAME", value_parser = source)]
    source: Vec<EventKind>,

    /// Only events whose body, or an application property as name=value, contains this text, ignoring case
    #[arg(long)]
    text: Option<String>,

    /// Print each event as one line of JSON
    #[arg(long)]
    json: bool,

    /// Show system properties too
    #[arg(long, short)]
    verbose: bool,

    /// Exit after this many events
    #[arg(long, value_name = "NUMBER")]
    count: Option<u64>,

    #[command(flatten)]
    target: TargetArgs,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum StartAt {
    Earliest,
    Latest,
    Time(Timestamp),
}

/// The fields of `GET /messages/events` that this command uses.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct EventStream {
    partitions: Vec<Partition>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Partition {
    partition: u16,
    /// -1 before the first event.
    last_enqueued_sequence_number: i64,
}

impl MonitorEventsArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let stream: EventStream = client
            .get(&["messages", "events"], &[])
            .await?
            .json()
            .await?;
        let partition_ids: Vec<u16> = stream.partitions.iter().map(|p| p.partition).collect();
        if let Some(unknown) = self
            .partition
            .iter()
            .find(|number| !partition_ids.contains(number))
        {
            bail!(
                "there is no partition {unknown}; the hub has {}",
                partition_ids.len()
            );
        }
        if self.is_range() {
            return self.print_range(&client).await;
        }
        let starts = self.start_positions(&stream);
        if !self.json {
            eprintln!("{}", Paint::stderr().faint(self.notice(starts.len())));
        }
        let (sender, receiver) = mpsc::channel(QUEUE_CAPACITY);
        tokio::select! {
            printed = self.print(receiver) => printed,
            failed = self.read(&client, starts, &sender) => failed,
            _ = tokio::signal::ctrl_c() => Ok(()),
        }
    }

    fn start_at(&self) -> StartAt {
        let default = if self.until.is_some() {
            StartAt::Earliest
        } else {
            StartAt::Latest
        };
        self.since
            .map(StartAt::Time)
            .or(self.from)
            .unwrap_or(default)
    }

    fn is_range(&self) -> bool {
        matches!(self.start_at(), StartAt::Time(_)) || self.until.is_some() || self.last.is_some()
    }

    async fn print_range(&self, client: &ServiceClient) -> anyhow::Result<()> {
        let start = match (self.last, self.start_at()) {
            (Some(count), _) => ("last", count.to_string()),
            (None, StartAt::Earliest) => ("from", "earliest".to_owned()),
            (None, StartAt::Latest) => ("from", "latest".to_owned()),
            (None, StartAt::Time(time)) if self.until.is_some_and(|until| until < time) => {
                bail!("--until must not be before the start of the range, {time}")
            }
            (None, StartAt::Time(time)) => ("from", range::from_parameter(time)),
        };
        let end = match self.until {
            Some(time) => RangeEnd::Before(time),
            None if self.follow || self.from.is_some() => RangeEnd::Never,
            None => RangeEnd::Stored,
        };
        let query = self.query(start);
        let (sender, receiver) = mpsc::channel(QUEUE_CAPACITY);
        // The printer ends once the sender is dropped and the queue is empty.
        let reading = async move { range::read(client, &query, end, &sender).await };
        tokio::select! {
            printed = self.print(receiver) => printed,
            Err(error) = reading => Err(error),
            _ = tokio::signal::ctrl_c() => Ok(()),
        }
    }

    /// Returns each selected partition's start position. `latest` is resolved here, so that events that arrive while a
    /// stream is being opened are not missed.
    fn start_positions(&self, stream: &EventStream) -> Vec<(u16, Start)> {
        let is_selected = |entry: &&Partition| {
            self.partition.is_empty() || self.partition.contains(&entry.partition)
        };
        let start = |entry: &Partition| match (
            self.start_at(),
            u64::try_from(entry.last_enqueued_sequence_number),
        ) {
            (StartAt::Latest, Ok(last)) => (entry.partition, Start::After(last)),
            _ => (entry.partition, Start::Earliest),
        };
        stream
            .partitions
            .iter()
            .filter(is_selected)
            .map(start)
            .collect()
    }

    /// Reads events, and returns only if reading fails permanently.
    async fn read(
        &self,
        client: &ServiceClient,
        mut starts: Vec<(u16, Start)>,
        events: &mpsc::Sender<Value>,
    ) -> anyhow::Result<()> {
        let cursor = (self.start_at() == StartAt::Latest).then(|| merged::cursor(&starts));
        let follower = Follower::new(
            client.clone(),
            merged::PATH,
            self.query(("from", "earliest".to_owned())),
            cursor,
        );
        merged::follow(follower, &mut starts, events).await?;
        let mut readers = tokio::task::JoinSet::new();
        for (partition, start) in starts {
            readers.spawn(
                PartitionReader::new(client.clone(), partition, start, events.clone()).run(),
            );
        }
        first_failure(&mut readers).await
    }

    /// Returns the filters as query parameters. [`Self::matches_filters`] also applies them locally, because the node
    /// cannot always do so.
    fn query(&self, start: (&'static str, String)) -> Vec<(&'static str, String)> {
        let mut query = vec![start];
        query.extend(
            self.partition
                .iter()
                .map(|number| ("partition", number.to_string())),
        );
        query.extend(
            self.source
                .iter()
                .map(|source| ("source", source.name().to_owned())),
        );
        if self.device.len() <= MAX_SERVER_DEVICES {
            query.extend(self.device.iter().map(|id| ("device", id.to_string())));
        }
        let text = self
            .text
            .clone()
            .filter(|text| text.len() <= MAX_SERVER_TEXT_BYTES);
        query.extend(text.map(|text| ("text", text)));
        query
    }

    fn notice(&self, partitions: usize) -> String {
        let from = if self.start_at() == StartAt::Latest {
            "now on"
        } else {
            "the oldest event on"
        };
        let partitions = crate::style::count(partitions, "partition", "partitions");
        format!("reading {partitions} from {from}; Ctrl-C ends")
    }

    async fn print(&self, mut events: mpsc::Receiver<Value>) -> anyhow::Result<()> {
        let renderer = Renderer::new(Paint::stdout(), self.verbose).with_date(self.is_range());
        let last = self.last.filter(|_| !self.follow).map(u64::from);
        let limit = self.count.into_iter().chain(last).min();
        let mut left = limit.map_or(usize::MAX, |it| it as usize);
        let is_json = self.json;
        while left > 0 {
            let mut batch = Vec::new();
            if events.recv_many(&mut batch, QUEUE_CAPACITY).await == 0 {
                break;
            }
            batch.retain(|event| self.matches_filters(event));
            batch.truncate(left);
            left -= batch.len();
            // The readers go on while another thread formats and writes.
            let printing = tokio::task::spawn_blocking(move || {
                let texts = batch.iter().map(|event| match is_json {
                    true => Ok(json(event)? + "\n"),
                    false => Ok(renderer.render(event)),
                });
                texts
                    .collect::<serde_json::Result<String>>()
                    .map(|text| out!("{text}"))
            });
            printing.await??;
        }
        Ok(())
    }

    fn matches_filters(&self, event: &Value) -> bool {
        let is_device = |id: &DeviceId| id.as_str() == render::device_of(event);
        let is_source = |kind: &EventKind| kind.name() == render::source_of(event);
        let contains = |text: &String| render::searchable(event).contains(&text.to_lowercase());
        (self.device.is_empty() || self.device.iter().any(is_device))
            && (self.source.is_empty() || self.source.iter().any(is_source))
            && self.text.as_ref().is_none_or(contains)
    }
}

fn source(text: &str) -> Result<EventKind, String> {
    let mut sources = EventKind::ALL.iter().copied();
    sources
        .find(|source| source.name().eq_ignore_ascii_case(text))
        .ok_or_else(|| {
            let names: Vec<_> = EventKind::ALL.iter().map(|source| source.name()).collect();
            format!("must be one of {}", names.join(", "))
        })
}

fn start(text: &str) -> Result<StartAt, String> {
    match text {
        "earliest" => Ok(StartAt::Earliest),
        "latest" => Ok(StartAt::Latest),
        _ => time(text)
            .map(StartAt::Time)
            .map_err(|error| format!("{error}; earliest and latest are also accepted")),
    }
}

/// Resolves when a reader fails permanently; readers don't end otherwise.
async fn first_failure(readers: &mut tokio::task::JoinSet<anyhow::Error>) -> anyhow::Result<()> {
    match readers.join_next().await {
        Some(Ok(error)) => Err(error),
        Some(Err(error)) => Err(error.into()),
        None => std::future::pending().await,
    }
}
