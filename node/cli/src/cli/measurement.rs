//! `roost measurement`

use anyhow::ensure;
use clap::{Args, Subcommand};
use reqwest::Method;
use roost::output::{Paint, Table, one_line, out, outln, pretty_json};
use roost_admin::measurement::{Measurement, MeasurementPreview, MeasurementSource};
use roost_model::telemetry;
use serde_json::{Map, Value, json};

use super::confirm::Confirm;
use super::input;
use crate::service::{Received, ServiceClient, TargetArgs};

const EXAMPLES: &str = "\
Examples:
  roost measurement set temperature --unit °C --decimals 1 --min -55 --max 125
  roost measurement set temperature --dry-run       what it reads, and what it could read
  roost measurement show temperature > temperature.json
  roost measurement set temperature --file temperature.json";

/// The number of a source's sensors that a preview names.
const SHOWN_SENSORS: usize = 3;

/// Define a quantity such as temperature once, for all the ways in which devices send it
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct MeasurementArgs {
    #[command(subcommand)]
    command: MeasurementCommand,
}

#[derive(Debug, Subcommand)]
enum MeasurementCommand {
    /// Create or change a measurement, and show what it reads
    Set(Box<SetArgs>),
    /// List the measurements
    List {
        /// Print JSON
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        target: TargetArgs,
    },
    /// Print a measurement as JSON, which `set --file` accepts
    Show {
        /// The measurement's name
        name: String,
        #[command(flatten)]
        target: TargetArgs,
    },
    /// Delete a measurement; stored events stay
    Delete {
        /// The measurement's name
        name: String,
        #[command(flatten)]
        confirm: Confirm,
        #[command(flatten)]
        target: TargetArgs,
    },
}

#[derive(Debug, Args)]
#[command(
    after_help = "Without --file, only the given options change. A new measurement then reads all fields with its name."
)]
struct SetArgs {
    /// The measurement's name
    name: String,
    /// The whole definition as JSON, or a file with it; - is standard input
    #[arg(long, value_name = "FILE")]
    file: Option<String>,
    /// Propose the fields that contain this [default: the name's first four letters]
    #[arg(long, value_name = "TEXT")]
    like: Option<String>,
    /// The unit to display
    #[arg(long)]
    unit: Option<String>,
    /// The number of decimals to display
    #[arg(long, value_name = "NUMBER")]
    decimals: Option<u8>,
    /// A reading below this is invalid
    #[arg(long, value_name = "NUMBER", allow_negative_numbers = true)]
    min: Option<serde_json::Number>,
    /// A reading above this is invalid
    #[arg(long, value_name = "NUMBER", allow_negative_numbers = true)]
    max: Option<serde_json::Number>,
    /// Save nothing; only show the preview
    #[arg(long)]
    dry_run: bool,
    /// Print the saved definition, or the preview of a dry run, as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    target: TargetArgs,
}

impl MeasurementArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        match self.command {
            MeasurementCommand::Set(args) => args.execute().await?,
            MeasurementCommand::List { json, target } => {
                let client = ServiceClient::new(&target.resolve()?)?;
                let all: Received<Vec<Measurement>> =
                    client.get(&["measurements"], &[]).await?.json().await?;
                if json {
                    outln!("{}", pretty_json(&all)?);
                    return Ok(());
                }
                let mut table = Table::new(["measurement", "unit", "min", "max", "sources"]);
                for it in all.iter().cloned() {
                    let sources = it.sources.len().to_string();
                    table.row([
                        it.name.unwrap_or_default(),
                        it.unit.unwrap_or_default(),
                        number(it.min),
                        number(it.max),
                        sources,
                    ]);
                }
                out!("{table}");
            }
            MeasurementCommand::Show { name, target } => {
                let client = ServiceClient::new(&target.resolve()?)?;
                let found: Received<Measurement> = client
                    .get(&["measurements", &name], &[])
                    .await?
                    .json()
                    .await?;
                outln!("{}", pretty_json(&found)?);
            }
            MeasurementCommand::Delete {
                name,
                confirm,
                target,
            } => {
                let client = ServiceClient::new(&target.resolve()?)?;
                confirm.ask_to_delete(&client, "measurement", &[&name])?;
                client.delete(&["measurements", &name]).await?;
                outln!("{} {name}", Paint::stdout().good("deleted"));
            }
        }
        Ok(())
    }
}

impl SetArgs {
    async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let path = ["measurements", self.name.as_str()];
        let (mut definition, etag) = self.base_definition(&client).await?;
        // The file may be a copy of another measurement.
        definition.remove("name");
        let options = [
            ("unit", json!(self.unit)),
            ("decimals", json!(self.decimals)),
            ("min", json!(self.min)),
            ("max", json!(self.max)),
        ];
        definition.extend(
            options
                .into_iter()
                .filter(|(_, value)| !value.is_null())
                .map(|(name, value)| (name.to_owned(), value)),
        );
        if self.file.is_none() && etag.is_none() {
            let found = self.preview(&client, &definition).await?;
            let exact = found.proposals.iter().filter(|it| it.exact);
            let sources = Vec::from_iter(
                exact
                    .map(|it| &it.source)
                    .take(telemetry::Measurement::MAX_SOURCES),
            );
            if sources.is_empty() && !self.dry_run {
                self.print_preview(&definition, &found)?;
            }
            ensure!(
                !sources.is_empty() || self.dry_run,
                "no sampled device has recently sent a field named {}: give the sources with --file",
                self.name
            );
            definition.insert("sources".to_owned(), json!(sources));
        }
        if self.dry_run {
            return self.print_preview(&definition, &self.preview(&client, &definition).await?);
        }
        let saved = client
            .send_json_if(Method::PUT, &path, &definition, etag.as_deref())
            .await?;
        let saved: Received<Measurement> = saved.json().await?;
        if self.json {
            outln!("{}", pretty_json(&saved)?);
            return Ok(());
        }
        outln!("{} {}", Paint::stdout().good("saved"), self.name);
        // A preview needs more rights than saving.
        match self.preview(&client, &definition).await {
            Ok(found) => self.print_preview(&definition, &found)?,
            Err(error) => input::warn(&format!("there is no preview: {error}")),
        }
        Ok(())
    }

    /// Returns the file, or else the stored definition with its ETag, or else an empty definition.
    async fn base_definition(
        &self,
        client: &ServiceClient,
    ) -> anyhow::Result<(Map<String, Value>, Option<String>)> {
        if let Some(file) = &self.file {
            let fields = serde_json::from_str(input::json("--file", file)?.get());
            return Ok((
                fields
                    .map_err(|_| anyhow::anyhow!("--file must have a JSON object with sources"))?,
                None,
            ));
        }
        match client.get(&["measurements", &self.name], &[]).await {
            Ok(response) => {
                let etag = response.header("etag").map(str::to_owned);
                Ok((response.json().await?, etag))
            }
            Err(error) if error.is_not_found() => Ok((Map::new(), None)),
            Err(error) => Err(error.into()),
        }
    }

    async fn preview(
        &self,
        client: &ServiceClient,
        definition: &Map<String, Value>,
    ) -> anyhow::Result<Received<MeasurementPreview>> {
        let mut query = vec![("dryRun", "true")];
        query.extend(self.like.as_deref().map(|like| ("like", like)));
        let path = ["measurements", &self.name];
        let response = client.send_json_with_query(Method::PUT, &path, &query, definition);
        Ok(response.await?.json().await?)
    }

    fn print_preview(
        &self,
        definition: &Map<String, Value>,
        preview: &Received<MeasurementPreview>,
    ) -> anyhow::Result<()> {
        if self.json {
            outln!("{}", pretty_json(preview)?);
            return Ok(());
        }
        let definition: Measurement = serde_json::from_value(definition.clone().into())?;
        let format = telemetry::Measurement::from(definition.clone());
        let number =
            |value: Option<f64>| value.map_or("-".to_owned(), |value| format.format(value));
        outln!(
            "{} of {} sampled devices have readings",
            preview.devices,
            preview.sampled_devices
        );
        if !definition.sources.is_empty() {
            let mut table = Table::new(["source", "devices", "min", "max", "invalid", "sensors"]);
            for (source, it) in definition.sources.iter().zip(&preview.sources) {
                table.row([
                    describe(source),
                    it.devices.to_string(),
                    number(it.min),
                    number(it.max),
                    it.invalid.to_string(),
                    sensors(&it.sensors),
                ]);
            }
            out!("{table}");
        }
        if !preview.proposals.is_empty() {
            let mut table = Table::new([
                "not read; add to sources",
                "devices",
                "min",
                "max",
                "sensors",
            ]);
            for it in &preview.proposals {
                table.row([
                    one_line(&serde_json::to_string(&it.source)?).into_owned(),
                    it.devices.to_string(),
                    number(it.min),
                    number(it.max),
                    sensors(&it.sensors),
                ]);
            }
            out!("\n{table}");
        }
        Ok(())
    }
}

fn describe(source: &MeasurementSource) -> String {
    let name = telemetry::Source::from(source.clone()).field_name();
    let per = source.sensor.as_ref().map(|path| format!(" per {path}"));
    one_line(
        &(if name.is_empty() {
            "the body".to_owned()
        } else {
            name
        } + &per.unwrap_or_default()),
    )
    .into_owned()
}

fn number(value: Option<f64>) -> String {
    value.map_or("-".to_owned(), |value| value.to_string())
}

fn sensors(names: &[String]) -> String {
    let mut shown = Vec::from_iter(
        names
            .iter()
            .take(SHOWN_SENSORS)
            .map(|name| one_line(name).into_owned()),
    );
    shown.extend(
        (names.len() > SHOWN_SENSORS).then(|| format!("and {} more", names.len() - SHOWN_SENSORS)),
    );
    shown.join(", ")
}
