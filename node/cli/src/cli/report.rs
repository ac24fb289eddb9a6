//! `roost report`

use std::time::Duration;

use clap::Args;
use clap::builder::PossibleValuesParser;
use roost::output::{Table, one_line, out, outln, pretty_json};
use roost_admin::readings::Report;
use roost_model::DeviceId;
use roost_model::telemetry::Aggregate;
use serde_json::Value;

use super::input;
use super::telemetry::csv::{CsvWriter, DecimalComma};
use super::time::{Bound, step};
use crate::service::{Received, ServiceClient, TargetArgs};

const EXAMPLES: &str = "\
Examples:
  roost report kwh --aggregate increase --by site --step 1month --from 2026-01-01 --time-zone Europe/Berlin
  roost report temperature --aggregate min,avg,max --by device,sensor --since 7d
  roost report power --where \"tags.site = 'north'\" --step 1h --since 1d --csv > power.csv";

/// Longer than the hub works on a report, so that its error is the one that is shown.
const TIMEOUT: Duration = Duration::from_secs(90);

/// Aggregate a measurement by time and by device, sensor or tag
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct ReportArgs {
    /// The measurement's name
    measurement: String,
    /// What to compute, separated by commas; increase is for counters
    #[arg(long, value_name = "NAMES", value_delimiter = ',', default_value = "avg",
        value_parser = PossibleValuesParser::new(Aggregate::ALL.map(Aggregate::name)))]
    aggregate: Vec<String>,
    /// Give each device, sensor or value of a tag its own rows; separated by commas
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    by: Vec<String>,
    /// The length of each step, such as 15m, 1d, 1w, 1month or 1year [default: the whole range]
    #[arg(long, value_name = "DURATION", value_parser = step)]
    step: Option<String>,
    /// Begin on this date (2026-05-01), at this time, or this long ago (7d)
    #[arg(long, visible_alias = "since", value_name = "TIME", value_parser = Bound::parse)]
    from: Option<Bound>,
    /// End before this date or time, or this long ago [default: now]
    #[arg(long, visible_alias = "until", value_name = "TIME", value_parser = Bound::parse)]
    to: Option<Bound>,
    /// The zone of dates and steps, such as Europe/Berlin [default: the offset of --from, or UTC]
    #[arg(long, value_name = "ZONE", allow_hyphen_values = true)]
    time_zone: Option<String>,
    /// A condition on twins, as in a query
    #[arg(long = "where", value_name = "CONDITION")]
    condition: Option<String>,
    /// Only this device; may be repeated
    #[arg(long = "device", value_name = "ID", value_parser = input::device_id)]
    devices: Vec<DeviceId>,
    /// Print CSV
    #[arg(long, conflicts_with = "json")]
    csv: bool,
    /// Print CSV for a spreadsheet, with an apostrophe before values that it would change, such as 007
    #[arg(long, conflicts_with = "json")]
    spreadsheet: bool,
    #[command(flatten)]
    comma: DecimalComma,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    target: TargetArgs,
}

impl ReportArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let [from, to] = [&self.from, &self.to].map(|bound| bound.as_ref().map(Bound::local));
        let given = [
            ("from", &from),
            ("to", &to),
            ("step", &self.step),
            ("timeZone", &self.time_zone),
            ("where", &self.condition),
        ];
        let mut query = vec![("measurement", self.measurement.as_str())];
        query.extend(
            given
                .iter()
                .filter_map(|(name, value)| Some((*name, value.as_deref()?))),
        );
        query.extend(
            self.aggregate
                .iter()
                .map(|name| ("aggregate", name.as_str())),
        );
        query.extend(self.by.iter().map(|name| ("by", name.as_str())));
        query.extend(self.devices.iter().map(|id| ("device", id.as_str())));
        let report: Received<Report> = client
            .get_within(&["readings"], &query, TIMEOUT)
            .await?
            .json()
            .await?;
        if self.json {
            outln!("{}", pretty_json(&report)?);
        } else if self.csv || self.spreadsheet || self.comma.decimal_comma {
            let writer = CsvWriter::new(self.spreadsheet, self.comma);
            writer.header(report.columns().iter().map(String::as_str));
            report
                .rows
                .iter()
                .for_each(|row| writer.row(&report.cells(row)));
        } else if !report.rows.is_empty() {
            let mut table = Table::with_header(
                report
                    .columns()
                    .iter()
                    .map(|it| one_line(it).into_owned())
                    .collect(),
            );
            for row in &report.rows {
                table.push(
                    report
                        .cells(row)
                        .iter()
                        .map(|it| cell(it, report.decimals))
                        .collect(),
                );
            }
            out!("{table}");
        }
        if report.rows.is_empty() {
            eprintln!(
                "no stored message has a reading of {} in this range",
                self.measurement
            );
        }
        report.warnings.iter().for_each(|text| input::warn(text));
        Ok(())
    }
}

fn cell(value: &Value, decimals: Option<u8>) -> String {
    match value {
        Value::Number(number)
            if number.is_f64()
                && let Some(decimals) = decimals =>
        {
            format!(
                "{:.*}",
                usize::from(decimals),
                number.as_f64().unwrap_or_default()
            )
        }
        Value::Bool(true) => "yes".to_owned(),
        Value::Bool(false) => "no".to_owned(),
        Value::String(text) if !text.is_empty() => one_line(text).into_owned(),
        _ => value
            .as_f64()
            .map_or("-".to_owned(), |number| number.to_string()),
    }
}
