//! `roost telemetry`

pub(super) mod csv;
mod readings;
mod series;

use std::time::Duration;

use clap::Args;
use clap::builder::PossibleValuesParser;
use roost::output::{Paint, Table, json, one_line, out, outln, pretty_json, value_text};
use roost_admin::telemetry::{LatestTelemetry, TelemetryPage, TelemetrySeries};
use roost_model::telemetry::Aggregate;
use roost_model::{DeviceId, ErrorCode, Timestamp};
use serde::de::DeserializeOwned;
use serde_json::Value;

use self::csv::{CsvWriter, DecimalComma, MessageTable};
use self::series::SeriesPages;
use super::identity::IdentityArgs;
use super::input::device_id;
use super::monitor_events::render::Renderer;
use super::time::{Bound, step};
use crate::service::{Received, ServiceClient, TargetArgs};
use crate::style;

const DEFAULT_LAST: usize = 20;
const PAGE_EVENTS: usize = 1000;
/// Throttled requests are retried, because a long export can exceed the hub's query rate limit.
const MAX_THROTTLED_RETRIES: usize = 10;
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

const EXAMPLES: &str = "\
Examples:
  roost telemetry thermostat-1                    its last 20 messages
  roost telemetry thermostat-1 --since 1h --csv > last-hour.csv
  roost telemetry thermostat-1 --since 1h --spreadsheet --field-columns > last-hour.csv
  roost telemetry thermostat-1 --from 2026-05-01T22:00:00Z --to 2026-05-02T06:00:00Z
  roost telemetry thermostat-1 --latest
  roost telemetry tank-1 tank-2 --measurement temperature --since 7d --step 1h --csv
  roost telemetry meter-1 --measurement kwh --since 30d --step 1d --aggregate last,increase
  roost telemetry thermostat-1 --field temperature --step 5m --aggregate avg,min,max
  roost telemetry thermostat-1 --field temperature --since 30d --newest-first
  roost telemetry thermostat-1 --field '[n=temp].v'

Messages are printed oldest first, with the time at which the hub stored them.";

/// Print what a device has sent: its messages, latest values or a series
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct TelemetryArgs {
    #[command(flatten)]
    identity: IdentityArgs,

    /// With --measurement: more devices
    #[arg(value_name = "DEVICE", value_parser = device_id, requires = "measurement")]
    other_devices: Vec<DeviceId>,

    /// Print the readings of this measurement, including those of modules; the last 20 unless --from or --step is given
    #[arg(long, value_name = "NAME", group = "values", conflicts_with_all = ["module", "latest", "field_columns", "newest_first"])]
    measurement: Option<String>,

    /// Begin at this time (2026-05-01T10:00:00Z), or this long ago (1h)
    #[arg(long, visible_alias = "since", value_name = "TIME", value_parser = Bound::parse, allow_negative_numbers = true)]
    from: Option<Bound>,

    /// End before this time, or this long ago
    #[arg(long, visible_alias = "until", value_name = "TIME", value_parser = Bound::parse, allow_negative_numbers = true)]
    to: Option<Bound>,

    /// Only this many of the newest messages; 20 unless the range has a start
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u32).range(1..=100_000))]
    last: Option<u32>,

    /// Print the newest value of each field in the last 100 messages
    #[arg(long, conflicts_with_all = ["from", "to", "last", "field", "step", "aggregate"])]
    latest: bool,

    /// Print a series of this field, such as `env.temp`, `[n=temp].v` or `readings[*].t`; may be repeated
    #[arg(long, value_name = "PATH", group = "values", conflicts_with = "last")]
    field: Vec<String>,

    /// The length of each step of the series; with --field, 1m by default
    #[arg(long, value_name = "DURATION", value_parser = step, requires = "values", conflicts_with = "last")]
    step: Option<String>,

    /// With --measurement: the zone of dates and steps, such as Europe/Berlin [default: the offset of --from, or UTC]
    #[arg(
        long,
        value_name = "ZONE",
        allow_hyphen_values = true,
        requires = "measurement"
    )]
    time_zone: Option<String>,

    /// The aggregates to compute for each step, separated by commas; with --field, avg by default
    #[arg(long, value_name = "NAMES", value_delimiter = ',', requires = "values", conflicts_with = "last",
        value_parser = PossibleValuesParser::new(Aggregate::ALL.map(Aggregate::name)))]
    aggregate: Vec<String>,

    /// Print the series from its newest step to its oldest, while it is being read
    #[arg(long, requires = "field", conflicts_with_all = ["json", "last", "latest"])]
    newest_first: bool,

    /// Print JSON; one line for each message
    #[arg(long)]
    json: bool,

    /// Print CSV
    #[arg(long, conflicts_with = "json")]
    csv: bool,

    /// Print CSV for a spreadsheet, with an apostrophe before values that it would change, such as 007
    #[arg(long, conflicts_with = "json")]
    spreadsheet: bool,

    /// Print CSV with a column for each field of the messages
    #[arg(long, conflicts_with_all = ["json", "latest", "field"])]
    field_columns: bool,

    #[command(flatten)]
    comma: DecimalComma,

    #[command(flatten)]
    target: TargetArgs,
}

impl TelemetryArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        if let Some(measurement) = &self.measurement {
            self.print_readings(&client, measurement).await
        } else if self.latest {
            self.print_latest(&client).await
        } else if self.field.is_empty() {
            self.print_messages(&client).await
        } else {
            self.print_series(&client).await
        }
    }

    fn csv_writer(&self) -> Option<CsvWriter> {
        (self.csv || self.spreadsheet || self.field_columns || self.comma.decimal_comma)
            .then(|| CsvWriter::new(self.spreadsheet, self.comma))
    }

    /// Reads a route under the identity's telemetry, for the requested range.
    async fn get<T: DeserializeOwned>(
        &self,
        client: &ServiceClient,
        suffix: &[&str],
        query: &[(&str, &str)],
    ) -> anyhow::Result<T> {
        let mut path = vec!["devices", self.identity.device.as_str()];
        if let Some(module) = &self.identity.module {
            path.extend(["modules", module.as_str()]);
        }
        path.push("telemetry");
        path.extend(suffix);
        self.get_path(client, &path, query).await
    }

    async fn get_path<T: DeserializeOwned>(
        &self,
        client: &ServiceClient,
        path: &[&str],
        query: &[(&str, &str)],
    ) -> anyhow::Result<T> {
        let [from, to] = [&self.from, &self.to].map(|bound| {
            let bound = bound.as_ref()?;
            Some(if self.measurement.is_some() {
                bound.local()
            } else {
                bound.exact()
            })
        });
        let mut query = query.to_vec();
        query.extend(from.as_deref().map(|time| ("from", time)));
        query.extend(to.as_deref().map(|time| ("to", time)));
        let mut response = client.get(path, &query).await;
        for _ in 0..MAX_THROTTLED_RETRIES {
            if !matches!(&response, Err(error) if error.is(ErrorCode::ThrottlingException)) {
                break;
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
            response = client.get(path, &query).await;
        }
        Ok(response?.json().await?)
    }

    async fn print_messages(&self, client: &ServiceClient) -> anyhow::Result<()> {
        let default = self.from.is_none().then_some(DEFAULT_LAST);
        let last = self.last.map(|count| count as usize).or(default);
        let order = if last.is_some() { "desc" } else { "asc" };
        let limit = last.unwrap_or(usize::MAX);
        let mut table = self
            .csv_writer()
            .map(|writer| MessageTable::new(writer, self.field_columns));
        let mut newest = Vec::new();
        let mut count = 0;
        let mut cursor: Option<String> = None;
        loop {
            let max = PAGE_EVENTS.min(limit - count).to_string();
            let mut query = vec![("order", order), ("max", max.as_str())];
            query.extend(cursor.as_deref().map(|cursor| ("cursor", cursor)));
            query.extend(self.field_columns.then_some(("fields", "true")));
            let page: TelemetryPage<Value> = self.get(client, &[], &query).await?;
            if cursor.is_none() {
                self.note_retention(page.position.retained_from.as_deref());
            }
            count += page.events.len();
            if last.is_some() {
                newest.extend(page.events);
            } else {
                for event in &page.events {
                    self.print_message(event, table.as_mut())?;
                }
            }
            cursor = page.position.cursor;
            if cursor.is_none() || count >= limit {
                break;
            }
        }
        if count == 0 {
            eprintln!("no stored message of {} matches", self.identity.identity());
        }
        for event in newest.iter().rev() {
            self.print_message(event, table.as_mut())?;
        }
        if let Some(table) = table {
            table.finish();
        }
        Ok(())
    }

    fn print_message(&self, event: &Value, table: Option<&mut MessageTable>) -> anyhow::Result<()> {
        if self.json {
            outln!("{}", json(event)?);
        } else if let Some(table) = table {
            table.add(event)?;
        } else {
            out!(
                "{}",
                Renderer::new(Paint::stdout(), false)
                    .with_date(true)
                    .render(event)
            );
        }
        Ok(())
    }

    async fn print_latest(&self, client: &ServiceClient) -> anyhow::Result<()> {
        let latest: Received<LatestTelemetry> = self.get(client, &["latest"], &[]).await?;
        if self.json {
            outln!("{}", pretty_json(&latest)?);
            return Ok(());
        }
        if let Some(writer) = self.csv_writer() {
            writer.header(["field", "value", "time"]);
            for (name, field) in &latest.fields {
                writer.row(&[
                    name.as_str().into(),
                    field.value.clone(),
                    field.time.as_str().into(),
                ]);
            }
        } else {
            let mut table = Table::new(["field", "value", "time"]);
            for (name, field) in &latest.fields {
                table.row([
                    one_line(name).into_owned(),
                    value_text(&field.value),
                    style::event_time(&field.time, &field.time),
                ]);
            }
            out!("{table}");
        }
        if latest.ignored > 0 {
            eprintln!(
                "messages without fields: {} (binary, a bare value without a topic, or too large)",
                latest.ignored
            );
        }
        if latest.truncated {
            eprintln!(
                "fields may be missing: there are more than 256, or the query reached a limit of history.*"
            );
        }
        Ok(())
    }

    async fn print_series(&self, client: &ServiceClient) -> anyhow::Result<()> {
        let mut aggregates: Vec<&str> = self.aggregate.iter().map(String::as_str).collect();
        if aggregates.is_empty() {
            aggregates.push("avg");
        }
        let mut query: Vec<_> = self
            .field
            .iter()
            .map(|name| ("field", name.as_str()))
            .collect();
        query.extend(aggregates.iter().map(|name| ("aggregate", *name)));
        query.extend(self.step.as_deref().map(|step| ("step", step)));
        query.push(("paged", "true"));
        let writer = self.csv_writer();
        let mut page: Received<TelemetrySeries> = self.get(client, &["series"], &query).await?;
        if let Some(writer) = writer {
            writer.header(["time", "field"].iter().chain(&aggregates).copied());
        }
        let mut pages = SeriesPages::default();
        loop {
            if !self.newest_first {
                pages.add_points(&page);
            } else if !page.points.is_empty() {
                series::print(page.points.iter().rev(), &aggregates, writer)?;
            }
            pages.add_summary(&page);
            let Some(cursor) = page.cursor.clone() else {
                break;
            };
            let mut next = query.clone();
            next.push(("cursor", cursor.as_str()));
            page = self.get(client, &["series"], &next).await?;
        }
        let document = pages.into_document(&page)?;
        if self.json {
            outln!("{}", pretty_json(&document)?);
            return Ok(());
        }
        let series: TelemetrySeries = serde_json::from_value(document)?;
        if !self.newest_first {
            series::print(series.points.iter(), &aggregates, writer)?;
        }
        self.note_retention(series.retained_from.as_deref());
        if series.ignored > 0 {
            eprintln!(
                "unreadable messages and values that are not numbers: {}",
                series.ignored
            );
        }
        for unknown in &series.unknown_fields {
            let hint = unknown
                .nearest
                .as_deref()
                .map(|name| format!(", did you mean {}?", one_line(name)));
            eprintln!(
                "no message in the range has the field {}{}",
                one_line(&unknown.field),
                hint.unwrap_or_default()
            );
        }
        Ok(())
    }

    /// Reports on standard error if the range begins before the stored events.
    fn note_retention(&self, retained_from: Option<&str>) {
        if let Some(oldest) = retained_from.and_then(|time| Timestamp::parse_iso(time).ok())
            && self.from.as_ref().is_some_and(|from| from.time < oldest)
        {
            eprintln!("the stored events begin at {}", style::time(oldest));
        }
    }
}
