//! `roost events`

use std::fmt::Write as _;

use anyhow::Context as _;
use clap::{Args, ValueEnum};
use roost::output::{Paint, json, one_line, outln};
use roost_admin::monitor::{Operation, StreamPosition};
use roost_model::{DeviceId, Timestamp};
use serde::Deserialize;

use crate::cli::input::device_id;
use crate::cli::time;
use crate::service::{Follower, Received, ServiceClient, TargetArgs};
use crate::style;

const PATH: &[&str] = &["admin", "events"];

const EXAMPLES: &str = "\
Examples:
  roost events                                  the last 50 operations of all nodes
  roost events --device lamp-7 --follow         one device's operations, then new ones live
  roost events --level error --since 10m        what the hub has refused lately
  roost events --category Administrative --since 30d --json
  roost events --text 10.0.3.7

Each node keeps its last 10,000 records in memory. Operators' changes are kept for 90 days.";

/// Print the feed of operations: connections, refusals, requests and operators' changes
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct EventsArgs {
    /// Only this device and its modules; may be repeated
    #[arg(long, value_name = "ID", value_parser = device_id)]
    device: Vec<DeviceId>,

    /// Only this category, such as Connections, DeviceTelemetry or Administrative; may be repeated
    #[arg(long, value_name = "NAME")]
    category: Vec<String>,

    /// Only this level and higher ones
    #[arg(long, value_enum, ignore_case = true)]
    level: Option<Level>,

    /// Only records that contain this text, ignoring case: an address, an error code, a tracking id
    #[arg(long)]
    text: Option<String>,

    /// Print this many of the newest records
    #[arg(long, value_name = "NUMBER", default_value_t = 50, value_parser = clap::value_parser!(u16).range(0..=1000))]
    last: u16,

    /// Print all records since this time (2026-05-01T10:00:00Z) or within this duration (10m)
    #[arg(long, value_name = "TIME", value_parser = since, conflicts_with = "last")]
    since: Option<Timestamp>,

    /// Keep printing new records until Ctrl-C
    #[arg(long, short)]
    follow: bool,

    /// Print each record as one line of JSON
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    target: TargetArgs,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Level {
    Information,
    Warning,
    Error,
}

/// A page whose records keep their original JSON.
#[derive(Debug, Deserialize)]
struct Page {
    operations: Vec<Received<Operation>>,
    #[serde(flatten)]
    position: StreamPosition,
}

impl EventsArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        if !self.follow {
            return self.print_pages(&client).await;
        }
        tokio::select! {
            result = self.print_stream(client) => result,
            _ = tokio::signal::ctrl_c() => Ok(()),
        }
    }

    fn query(&self) -> Vec<(&'static str, String)> {
        let devices = self.device.iter().map(|id| ("device", id.to_string()));
        let mut query: Vec<_> = devices.collect();
        query.extend(self.category.iter().map(|name| ("category", name.clone())));
        query.extend(self.level.map(|level| ("level", format!("{level:?}"))));
        query.extend(self.text.clone().map(|text| ("text", text)));
        match (self.since, self.last) {
            (Some(time), _) => query.extend([("from", time.to_iso()), ("max", "1000".to_owned())]),
            (None, 0) => {}
            (None, count) => query.push(("last", count.to_string())),
        }
        query
    }

    async fn print_pages(&self, client: &ServiceClient) -> anyhow::Result<()> {
        let query = self.query();
        let mut last = StreamPosition::default();
        let mut remaining = self.since.map_or(usize::from(self.last), |_| usize::MAX);
        loop {
            let mut pairs: Vec<_> = query
                .iter()
                .map(|(name, value)| (*name, value.as_str()))
                .collect();
            if !last.cursor.is_empty() {
                pairs.push(("cursor", last.cursor.as_str()));
            }
            let page: Page = client.get(PATH, &pairs).await?.json().await?;
            for operation in page.operations.iter().take(remaining) {
                self.print(operation)?;
            }
            remaining = remaining.saturating_sub(page.operations.len());
            print_gaps(&last, &page.position);
            if !page.position.more || remaining == 0 {
                return Ok(());
            }
            last = page.position;
        }
    }

    async fn print_stream(&self, client: ServiceClient) -> anyhow::Result<()> {
        let mut follower = Follower::new(client, PATH, self.query(), None);
        follower.open().await?;
        let mut last = StreamPosition::default();
        loop {
            let event = follower.next().await?;
            let unreadable = "the hub sent a record that cannot be read";
            if event.name == "position" {
                let position = serde_json::from_str(&event.data).context(unreadable)?;
                print_gaps(&last, &position);
                last = position;
            } else {
                self.print(&serde_json::from_str(&event.data).context(unreadable)?)?;
            }
        }
    }

    fn print(&self, operation: &Received<Operation>) -> anyhow::Result<()> {
        if self.json {
            outln!("{}", json(operation)?)
        } else {
            outln!("{}", line(operation, Paint::stdout()))
        }
        Ok(())
    }
}

/// Like [`time::time_or_utc`], but `0` is a duration.
fn since(text: &str) -> Result<Timestamp, String> {
    time::time_or_utc(if text == "0" { "0s" } else { text })
}

/// Reports dropped records and unavailable sources on standard error.
fn print_gaps(previous: &StreamPosition, current: &StreamPosition) {
    if current.skipped > 0 {
        eprintln!(
            "up to {} could be read",
            style::count(
                current.skipped,
                "record was dropped before it",
                "records were dropped before they"
            )
        );
    }
    for source in current
        .unavailable
        .iter()
        .filter(|name| !previous.unavailable.contains(name))
    {
        eprintln!(
            "{} is unreachable: its records are missing",
            one_line(source)
        );
    }
}

/// Formats an operation as one line: time, level, node, category, name, identity, error and details.
fn line(operation: &Operation, paint: Paint) -> String {
    let time = operation
        .time
        .get(..23)
        .unwrap_or(&operation.time)
        .replacen('T', " ", 1);
    let level = format!("{:<11}", one_line(&operation.level));
    let level = match operation.level.as_str() {
        "Information" => paint.faint(level),
        "Error" => paint.bad(level),
        _ => paint.strong(level),
    };
    let category = one_line(&operation.category);
    let name = one_line(&operation.operation);
    let time = paint.faint(style::event_time(&operation.time, &time));
    let mut text = format!(
        "{time}  {level}  node {}  {category}  {name}",
        operation.node
    );
    // Writing to a String can't fail.
    if let Some(device) = &operation.device_id {
        let module = operation
            .module_id
            .as_ref()
            .map(|module| format!("/{module}"));
        let identity = format!("{device}{}", module.unwrap_or_default());
        let _ = write!(text, "  {}", paint.name(one_line(&identity)));
    }
    let code = operation.code.map(|code| code.to_string());
    let reason_parts: Vec<&str> = code
        .iter()
        .chain(&operation.reason)
        .map(String::as_str)
        .collect();
    if !reason_parts.is_empty() {
        let _ = write!(text, "  {}", one_line(&reason_parts.join(" ")));
    }
    for (name, value) in detail_fields(operation) {
        let _ = write!(
            text,
            "  {}{}",
            paint.faint(format!("{}=", one_line(name))),
            one_line(&value)
        );
    }
    text
}

fn detail_fields(operation: &Operation) -> impl Iterator<Item = (&str, String)> {
    // Piped audit records keep the fields that earlier releases print.
    let duration_ms = operation
        .duration_ms
        .filter(|_| operation.category != "Administrative" || style::is_terminal());
    let fields = [
        ("protocol", operation.protocol.clone()),
        ("peer", operation.peer.clone()),
        ("durationMs", duration_ms.map(|ms| ms.to_string())),
        ("trackingId", operation.tracking_id.clone()),
        (
            "suppressed",
            (operation.suppressed > 0).then(|| operation.suppressed.to_string()),
        ),
    ];
    let properties = operation
        .properties
        .iter()
        .map(|(name, value)| (name.as_str(), value.clone()));
    properties.chain(
        fields
            .into_iter()
            .filter_map(|(name, value)| Some((name, value?))),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_with_untrusted_text_stays_on_one_line() {
        let operation = Operation {
            time: "2026-05-01T10:00:00.1230000Z".to_owned(),
            category: "Connections".to_owned(),
            operation: "deviceConnect".to_owned(),
            level: "Error".to_owned(),
            node: 2,
            device_id: Some("lamp\n7".to_owned()),
            peer: Some("10.0.3.7:50122".to_owned()),
            code: Some(401_003),
            reason: Some("wrong \u{1b}[2Jkey".to_owned()),
            ..Operation::default()
        };
        assert_eq!(
            line(&operation, Paint::never()),
            "2026-05-01 10:00:00.123  Error        node 2  Connections  deviceConnect  lamp\\n7  \
             401003 wrong \\u{1b}[2Jkey  peer=10.0.3.7:50122"
        );
    }
}
