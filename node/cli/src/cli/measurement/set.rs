//! `roost measurement set`

use anyhow::bail;
use clap::Args;
use reqwest::Method;
use roost::output::{Paint, outln, pretty_json};
use roost_admin::measurement::{Measurement, MeasurementKeep, MeasurementPreview};
use roost_model::telemetry;
use serde_json::{Map, Value, json};

use super::source::SourceArgs;
use super::{preview, summaries};
use crate::cli::input;
use crate::service::{Received, ServiceClient, TargetArgs};

#[derive(Debug, Args)]
#[command(
    after_help = "Without --file, only the given options change. A new measurement without --path or --topic reads the fields with its name, unless their readings would be in doubt."
)]
pub(super) struct SetArgs {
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
    /// Keep summaries for this long after the events have expired, up to 10years; off deletes them
    #[arg(long, value_name = "DURATION")]
    keep: Option<String>,
    /// The step of the summaries, which cannot change later [default: 5m]
    #[arg(long, value_name = "DURATION", requires = "keep", value_parser = ["1m", "5m", "1h"])]
    keep_step: Option<String>,
    /// Change readings that are in use, shorten --keep, or save the sources that were found despite warnings
    #[arg(long)]
    force: bool,
    /// Change the unit although the measurement is in use; nothing is converted
    #[arg(long)]
    relabel: bool,
    /// Save nothing; only show the preview
    #[arg(long)]
    dry_run: bool,
    /// Print the saved definition, or the preview of a dry run, as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    target: TargetArgs,
    #[command(flatten)]
    source: SourceArgs,
}

impl SetArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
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
            (
                "keep",
                json!(self.keep.clone().map(|period| MeasurementKeep {
                    period,
                    step: self.keep_step.clone()
                })),
            ),
        ];
        definition.extend(
            options
                .into_iter()
                .filter(|(_, value)| !value.is_null())
                .map(|(name, value)| (name.to_owned(), value)),
        );
        let mut found = None;
        if self.file.is_none() && etag.is_none() && !self.source.locates_value() {
            found = Some(self.find_sources(&client, &mut definition).await?);
        } else if let Value::Array(sources) = definition.entry("sources").or_insert(json!([])) {
            self.source.apply(sources)?;
        }
        let preview = async {
            match found {
                Some(found) => Ok(found),
                None => self.preview(&client, &definition).await,
            }
        };
        if self.dry_run {
            return self.print_preview(&definition, &preview.await?);
        }
        let flags = [("force", self.force), ("relabel", self.relabel)].into_iter();
        let query =
            Vec::from_iter(flags.filter_map(|(name, is_set)| is_set.then_some((name, "true"))));
        let saved = client
            .send_json_if(Method::PUT, &path, &query, &definition, etag.as_deref())
            .await?;
        let saved: Received<Measurement> = saved.json().await?;
        if self.json {
            outln!("{}", pretty_json(&saved)?);
            return Ok(());
        }
        let kept = saved
            .keep
            .as_ref()
            .map(summaries::describe)
            .unwrap_or_default();
        outln!("{} {}{kept}", Paint::stdout().good("saved"), self.name);
        // A preview needs more rights than saving.
        match preview.await {
            Ok(found) => self.print_preview(&definition, &found)?,
            Err(error) => input::warn(&format!("there is no preview: {error}")),
        }
        Ok(())
    }

    /// Makes a source of each field with the measurement's name, and returns their preview. Fails if there is none, or if their
    /// readings are in doubt.
    async fn find_sources(
        &self,
        client: &ServiceClient,
        definition: &mut Map<String, Value>,
    ) -> anyhow::Result<Received<MeasurementPreview>> {
        let mut found = self.preview(client, definition).await?;
        let exact = found.proposals.iter().filter(|it| it.exact);
        let sources = exact.flat_map(|it| self.source.complete(json!(it.source)));
        let mut sources = Vec::from_iter(sources.take(telemetry::Measurement::MAX_SOURCES));
        definition.insert("sources".to_owned(), json!(sources));
        found = self.preview(client, definition).await?;
        let mut counts = found.sources.iter();
        // An earlier source may have taken all values of a later one.
        sources.retain(|_| {
            counts
                .next()
                .is_some_and(|it| it.devices > 0 || it.invalid > 0)
        });
        if sources.len() < found.sources.len() {
            definition.insert("sources".to_owned(), json!(sources));
            found = self.preview(client, definition).await?;
        }
        let failure = if sources.is_empty() {
            format!(
                "no sampled device has recently sent a number in a field named {}: name the field with --path",
                self.name
            )
        } else if !self.force && found.warnings.iter().any(|it| it.blocking) {
            let options = found
                .warnings
                .iter()
                .filter(|it| it.blocking)
                .find_map(|it| it.options.as_ref());
            let advice = options.map_or("name the source with --path".to_owned(), |it| {
                format!("repeat the command with {it}")
            });
            format!(
                "{} is not saved, because its readings may be wrong: {advice}, or accept them with --force",
                self.name
            )
        } else {
            return Ok(found);
        };
        if self.dry_run {
            return Ok(found);
        }
        self.print_preview(definition, &found)?;
        bail!(failure)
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
        found: &Received<MeasurementPreview>,
    ) -> anyhow::Result<()> {
        if self.json {
            outln!("{}", pretty_json(found)?);
            return Ok(());
        }
        preview::print(&serde_json::from_value(definition.clone().into())?, found)
    }
}
