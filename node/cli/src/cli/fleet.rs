//! `roost fleet`

use std::time::Duration;

use anyhow::ensure;
use clap::Args;
use roost::output::{Table, one_line, out, outln, pretty_json, value_text};
use roost_admin::fleet::{FleetDevice, FleetField, FleetPage};
use roost_admin::measurement::Measurement;
use roost_model::duration::to_rough_text;
use roost_model::telemetry::{self, FleetOrder, FleetQuery};
use roost_model::{DeviceId, Timestamp};
use serde_json::Value;
use tokio::time::{Instant, sleep};

use super::input;
use super::telemetry::csv::{CsvWriter, DecimalComma};
use crate::service::{ServiceClient, TargetArgs};

const EXAMPLES: &str = "\
Examples:
  roost fleet                                            the most common fields
  roost fleet --measurement temperature --sort temperature --descending --max 3
  roost fleet --field temperature --where \"tags.site = 'lyon'\"
  roost fleet --field 'tele/{deviceId}/SENSOR.t' --alarms
  roost fleet --all --csv > fleet.csv
  roost fleet --list-fields";

/// The number of fields that are shown without `--field`.
const DEFAULT_FIELDS: usize = 4;
/// How long the hub may take to read older messages for one page.
const PAGE_TIMEOUT: Duration = Duration::from_secs(300);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Show the latest values and the open alarms of many devices
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct FleetArgs {
    /// A field to show, named as in --list-fields; may be repeated [default: the most common ones]
    #[arg(long = "field", value_name = "NAME")]
    fields: Vec<String>,
    /// A measurement to show, with a row for each sensor; may be repeated
    #[arg(long = "measurement", value_name = "NAME")]
    measurements: Vec<String>,
    /// A condition on twins, as in a query
    #[arg(long = "where", value_name = "CONDITION")]
    condition: Option<String>,
    /// Only devices with an open alarm
    #[arg(long)]
    alarms: bool,
    /// Sort by a measurement, a field, deviceId, alarms or lastMessageTime
    #[arg(long, value_name = "NAME", default_value = "deviceId")]
    sort: String,
    /// Put the highest values first
    #[arg(long)]
    descending: bool,
    /// Print at most this many devices; up to 1000
    #[arg(long, value_name = "NUMBER", default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=1000))]
    max: u32,
    /// Print all devices
    #[arg(long, conflicts_with = "max")]
    all: bool,
    /// List the fields that a sample of the devices has sent recently
    #[arg(long, conflicts_with_all = ["fields", "measurements", "alarms", "sort", "descending", "max", "all", "csv"])]
    list_fields: bool,
    /// Print CSV
    #[arg(long, conflicts_with = "json")]
    csv: bool,
    /// With --csv: keep a spreadsheet from changing values such as 007, and mark the file as UTF-8
    #[arg(long, requires = "csv")]
    spreadsheet: bool,
    #[command(flatten)]
    comma: DecimalComma,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    target: TargetArgs,
}

impl FleetArgs {
    pub(super) async fn execute(mut self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        if self.fields.is_empty() && self.measurements.is_empty() {
            let response = client.get(&["fleet", "fields"], &self.filter()).await?;
            let known: Vec<FleetField> = response.json().await?;
            if self.list_fields {
                return self.print_fields(known);
            }
            let names = known.into_iter().map(|field| field.name);
            self.fields.extend(names.take(DEFAULT_FIELDS));
        }
        let order = self.resolve_order();
        let page = self.read(&client, order).await?;
        let mut definitions = Vec::<telemetry::Measurement>::new();
        for name in &self.measurements {
            let found: Measurement = client
                .get(&["measurements", name], &[])
                .await?
                .json()
                .await?;
            definitions.push(found.into());
        }
        if self.json {
            outln!("{}", pretty_json(&page.devices)?);
        } else if self.csv || self.comma.decimal_comma {
            self.print_csv(&page.devices, &definitions);
        } else {
            out!("{}", self.table(&page, &definitions));
        }
        for name in &self.fields {
            if !page.devices.is_empty()
                && !page
                    .devices
                    .iter()
                    .any(|device| device.values.contains_key(name))
            {
                input::warn(&format!(
                    "no listed device has a recent value of {name}; --list-fields shows the names"
                ));
            }
        }
        if page.cursor.is_some() {
            eprintln!(
                "{} of {} {} are listed; --all shows the rest",
                page.devices.len(),
                page.total,
                if self.measurements.is_empty() {
                    "devices"
                } else {
                    "rows"
                }
            );
        }
        Ok(())
    }

    fn filter(&self) -> Vec<(&str, &str)> {
        Vec::from_iter(self.condition.as_deref().map(|text| ("where", text)))
    }

    /// Parses `--sort`, and adds its field to the columns if that is missing.
    fn resolve_order(&mut self) -> FleetOrder {
        let name = match self.sort.as_str() {
            "deviceId" => return FleetOrder::Device,
            "alarms" => return FleetOrder::Alarms,
            "lastMessageTime" => return FleetOrder::LastMessage,
            name => name,
        };
        let measurement = name.strip_prefix("readings.").unwrap_or(name);
        if let Some(index) = self.measurements.iter().position(|it| it == measurement) {
            return FleetOrder::Field(self.fields.len() + index);
        }
        let position = |name: &str| self.fields.iter().position(|field| field == name);
        if let Some(index) = position(name).or_else(|| position(name.strip_prefix("values.")?)) {
            return FleetOrder::Field(index);
        }
        self.fields.push(name.to_owned());
        FleetOrder::Field(self.fields.len() - 1)
    }

    async fn read(&self, client: &ServiceClient, order: FleetOrder) -> anyhow::Result<FleetPage> {
        let sort = match order {
            FleetOrder::Field(index) => match self.fields.get(index) {
                Some(name) => format!("values.{name}"),
                None => format!("readings.{}", self.measurements[index - self.fields.len()]),
            },
            _ => self.sort.clone(),
        };
        let max = if self.all {
            FleetQuery::MAX_ROWS.to_string()
        } else {
            self.max.to_string()
        };
        let mut query = self.filter();
        query.push(("max", max.as_str()));
        query.extend(self.fields.iter().map(|name| ("field", name.as_str())));
        query.extend(
            self.measurements
                .iter()
                .map(|name| ("measurement", name.as_str())),
        );
        query.extend(self.alarms.then_some(("alarms", "true")));
        if !self.all {
            query.push(("sort", sort.as_str()));
            query.extend(self.descending.then_some(("descending", "true")));
            return complete_page(client, &query).await;
        }
        // Pages in any order but that of ids would repeat or skip a device whose value changes.
        let mut page = complete_page(client, &query).await?;
        let mut devices = std::mem::take(&mut page.devices);
        while let Some(cursor) = page.cursor.take() {
            let mut next = vec![("cursor", cursor.as_str())];
            next.extend_from_slice(&query);
            page = complete_page(client, &next).await?;
            devices.append(&mut page.devices);
        }
        devices.sort_by_cached_key(|device| self.sort_key(device, order));
        Ok(FleetPage { devices, ..page })
    }

    /// Returns the key by which the hub would sort a device.
    fn sort_key(&self, device: &FleetDevice, order: FleetOrder) -> Option<Vec<u8>> {
        let value = match order {
            FleetOrder::Device => Value::Null,
            FleetOrder::Alarms => Value::from(
                (u64::from(device.critical_alarms) << 24) + u64::from(device.open_alarms),
            ),
            FleetOrder::LastMessage => {
                let time = device.last_message_time.as_deref().unwrap_or_default();
                Value::from(Timestamp::parse_iso(time).unwrap_or(Timestamp::NEVER).0)
            }
            FleetOrder::Field(index) => {
                let latest = device
                    .latest(&self.fields, &self.measurements)
                    .nth(index)
                    .flatten();
                latest.map_or(Value::Null, |latest| latest.value.clone())
            }
        };
        let query = FleetQuery {
            order,
            is_descending: self.descending,
            ..FleetQuery::default()
        };
        let sensor = device.sensor.as_deref().unwrap_or_default();
        Some(query.sort_key(&value, &DeviceId::parse(&device.device_id).ok()?, sensor))
    }

    fn table(&self, page: &FleetPage, definitions: &[telemetry::Measurement]) -> Table {
        let age = |time: &str| match (Timestamp::parse_iso(&page.time), Timestamp::parse_iso(time))
        {
            (Ok(now), Ok(time)) => format!("{} ago", to_rough_text(now.since(time))),
            _ => "never".to_owned(),
        };
        let mut header = Vec::from(["device", "alarms", "last message"].map(str::to_owned));
        header.extend(self.fields.iter().chain(&self.measurements).cloned());
        let has_sensors = page.devices.iter().any(|device| device.sensor.is_some());
        if has_sensors {
            header.insert(1, "sensor".to_owned());
        }
        let mut table = Table::with_header(header);
        for device in &page.devices {
            let alarms = match (device.open_alarms, device.critical_alarms) {
                (open, 0) => open.to_string(),
                (open, critical) => format!("{open} ({critical} critical)"),
            };
            let last_message = age(device.last_message_time.as_deref().unwrap_or_default());
            let mut row = vec![device.device_id.clone(), alarms, last_message];
            if has_sensors {
                row.insert(
                    1,
                    one_line(device.sensor.as_deref().unwrap_or("-")).into_owned(),
                );
            }
            let formats = self
                .fields
                .iter()
                .map(|_| None)
                .chain(definitions.iter().map(Some));
            for (latest, definition) in device.latest(&self.fields, &self.measurements).zip(formats)
            {
                row.push(latest.map_or("-".to_owned(), |latest| {
                    let text = match definition.zip(latest.value.as_f64()) {
                        Some((definition, value)) => definition.format(value),
                        None if latest.value.is_null() => "null".to_owned(),
                        None => value_text(&latest.value),
                    };
                    let invalid = latest
                        .invalid_time
                        .as_deref()
                        .map(|time| format!("; invalid {}", age(time)));
                    format!(
                        "{text} ({}{})",
                        age(&latest.time),
                        invalid.unwrap_or_default()
                    )
                }));
            }
            table.push(row);
        }
        table
    }

    fn print_csv(&self, devices: &[FleetDevice], definitions: &[telemetry::Measurement]) {
        let writer = CsvWriter::new(self.spreadsheet, self.comma);
        let units = Vec::from_iter(definitions.iter().map(|it| it.unit.clone()));
        let header = FleetDevice::columns(&self.fields, &self.measurements);
        writer.header(header.iter().map(String::as_str));
        for device in devices {
            writer.row(&device.cells(&self.fields, &self.measurements, &units));
        }
    }

    fn print_fields(&self, fields: Vec<FleetField>) -> anyhow::Result<()> {
        if self.json {
            outln!("{}", pretty_json(&fields)?);
            return Ok(());
        }
        let mut table = Table::new(["field", "sampled devices", "numeric"]);
        for field in fields {
            let numeric = if field.numeric { "yes" } else { "no" };
            table.row([field.name, field.devices.to_string(), numeric.to_owned()]);
        }
        out!("{table}");
        Ok(())
    }
}

/// Repeats a request until the hub has read the older messages that it needs.
async fn complete_page(
    client: &ServiceClient,
    query: &[(&str, &str)],
) -> anyhow::Result<FleetPage> {
    let deadline = Instant::now() + PAGE_TIMEOUT;
    loop {
        let page: FleetPage = client
            .get(&["fleet", "values"], query)
            .await?
            .json()
            .await?;
        if page.complete {
            return Ok(page);
        }
        ensure!(
            Instant::now() < deadline,
            "the hub is still reading older messages; repeat the command to continue"
        );
        sleep(POLL_INTERVAL).await;
    }
}
