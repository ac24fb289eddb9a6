//! The documents of `/measurements`.

use std::time::Duration;

use roost_model::{duration, telemetry as model};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::non_empty;

/// A quantity such as temperature, and where messages have it.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Measurement {
    /// A request may omit it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub name: Option<String>,
    /// Affects only how values are displayed.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub unit: Option<String>,
    /// The number of decimals to display, up to 12.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub decimals: Option<u8>,
    /// A reading below this is invalid.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub min: Option<f64>,
    /// A reading above this is invalid.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub max: Option<f64>,
    /// Up to 32. The first that selects a value reads it. Only a dry run can do without.
    #[serde(default)]
    #[schema(required = true)]
    pub sources: Vec<MeasurementSource>,
    /// A request that omits it changes nothing.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub keep: Option<MeasurementKeep>,
}

/// How long the summaries of a measurement are kept after its events have expired.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
pub struct MeasurementKeep {
    /// From `1day` to `10years`, which is rounded up to whole days. A request with `off` deletes the summaries.
    #[serde(rename = "for")]
    pub period: String,
    /// `1m`, `5m` (the default) or `1h`. It cannot change later.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub step: Option<String>,
}

/// The state of a kept measurement's summaries.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct SummaryStatus {
    /// The approximate size of one copy on disk. The newest summaries may not count yet.
    pub bytes: u64,
    /// The time of the oldest summarized reading; `null` without any.
    pub oldest: Option<String>,
    /// The age of the oldest event that is not summarized, or 0 if there is none. Reports include such events.
    pub lag_seconds: u64,
}

/// The result of erasing a device's summaries.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
pub struct ErasedSummaries {
    /// One for each sensor and step.
    pub erased: u64,
}

/// One place in which messages have a measurement.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct MeasurementSource {
    /// An MQTT filter, which may have `{deviceId}` and `{sensor}`. Without one, all messages match.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub topic: Option<String>,
    /// The name of a field without its topic, such as `{sensor}.Temperature` or `Power[{sensor}]`. Without one, the value is the whole body.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub path: Option<String>,
    /// The path of the sensor's name, in an array item around the value or else in the body.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub sensor: Option<String>,
    /// The path of the reading's time, which is looked up like `sensor`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub time: Option<String>,
    /// The sensors to skip.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub except: Option<Vec<String>>,
    /// Multiplies each value.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub scale: Option<f64>,
    /// Added after scaling.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub offset: Option<f64>,
    /// The last part of each sensor's name, which keeps this source's readings apart from another's.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub name: Option<String>,
    /// A condition such as `$item.ok = true`. Unless it is true, the value is left to later sources.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub when: Option<String>,
    /// An expression such as `$value * $item.amps`, which replaces the value before `scale`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub value: Option<String>,
    /// The zone of times that have no offset, such as `Europe/Berlin`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub time_zone: Option<String>,
}

/// What a definition reads in the last messages of a sample of the devices.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct MeasurementPreview {
    pub sampled_devices: u32,
    /// The sampled devices with a valid reading.
    pub devices: u32,
    /// One for each source of the definition.
    pub sources: Vec<SourcePreview>,
    /// Sources for similar fields that the definition does not read, in the order in which they should be added.
    pub proposals: Vec<SourceProposal>,
    #[serde(default)]
    pub warnings: Vec<PreviewWarning>,
}

/// A reason why a definition may give wrong or missing readings.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct PreviewWarning {
    pub text: String,
    /// The options of `roost measurement set` that would settle it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub options: Option<String>,
    /// Whether proposed sources should not be saved without a person's decision.
    pub blocking: bool,
}

/// What one source reads.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct SourcePreview {
    pub devices: u32,
    /// The first 256 names.
    pub sensors: Vec<String>,
    /// `null` without a valid reading, like `max`.
    pub min: Option<f64>,
    pub max: Option<f64>,
    /// The number of invalid readings.
    pub invalid: u64,
    /// Where the readings' times come from: `own`, `arrival` or `mixed`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub clock: Option<String>,
    /// The paths of some unused members around the values.
    #[serde(default)]
    pub neighbours: Vec<String>,
}

/// A source that could be added.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct SourceProposal {
    pub source: MeasurementSource,
    /// Whether the field has the measurement's name, rather than a similar one.
    pub exact: bool,
    pub devices: u32,
    pub sensors: Vec<String>,
    pub min: Option<f64>,
    pub max: Option<f64>,
}

impl Measurement {
    pub fn new(name: &str, stored: model::Measurement) -> Self {
        Self {
            name: Some(name.to_owned()),
            unit: non_empty(stored.unit),
            decimals: stored.decimals,
            min: stored.min,
            max: stored.max,
            sources: stored.sources.into_iter().map(Into::into).collect(),
            keep: stored.keep.get().map(|it| MeasurementKeep {
                period: duration::to_text(it.period),
                step: Some(duration::to_text(it.step)),
            }),
        }
    }
}

impl MeasurementKeep {
    /// Returns the period, which is zero for `off`, and the step.
    ///
    /// # Errors
    /// Names the field that is invalid.
    pub fn parse(&self) -> Result<(Duration, Option<Duration>), String> {
        let parse =
            |name, text| duration::parse(text).map_err(|error| format!("keep.{name}: {error}"));
        let step = self
            .step
            .as_deref()
            .map(|it| parse("step", it))
            .transpose()?;
        let period = match self.period.trim() {
            "off" => Duration::ZERO,
            text => model::Keep::check(
                parse("for", text)?,
                step.unwrap_or(model::Keep::DEFAULT_STEP),
            )?,
        };
        Ok((period, step))
    }
}

/// Leaves out `keep`, which the hub changes separately.
impl From<Measurement> for model::Measurement {
    fn from(document: Measurement) -> Self {
        Self {
            unit: document.unit.unwrap_or_default(),
            decimals: document.decimals,
            min: document.min,
            max: document.max,
            sources: document.sources.into_iter().map(Into::into).collect(),
            ..Self::default()
        }
    }
}

impl From<model::Source> for MeasurementSource {
    fn from(source: model::Source) -> Self {
        Self {
            topic: non_empty(source.topic),
            path: non_empty(source.path),
            sensor: non_empty(source.sensor),
            time: non_empty(source.time),
            except: Some(source.except).filter(|names| !names.is_empty()),
            scale: source.scale,
            offset: source.offset,
            name: non_empty(source.name),
            when: non_empty(source.when.as_str()),
            value: non_empty(source.value.as_str()),
            time_zone: non_empty(source.time_zone.as_str()),
        }
    }
}

impl From<MeasurementSource> for model::Source {
    fn from(source: MeasurementSource) -> Self {
        Self {
            topic: source.topic.unwrap_or_default(),
            path: source.path.unwrap_or_default(),
            sensor: source.sensor.unwrap_or_default(),
            time: source.time.unwrap_or_default(),
            except: source.except.unwrap_or_default(),
            scale: source.scale,
            offset: source.offset,
            name: source.name.unwrap_or_default(),
            when: source.when.unwrap_or_default().into(),
            value: source.value.unwrap_or_default().into(),
            time_zone: source.time_zone.unwrap_or_default().into(),
        }
    }
}

impl MeasurementPreview {
    pub fn new(preview: model::MeasurementPreview, query: &model::PreviewQuery) -> Self {
        let proposals = preview.proposals(query).into_iter().map(|proposal| {
            let SourcePreview {
                devices,
                sensors,
                min,
                max,
                ..
            } = proposal.summary.into();
            SourceProposal {
                source: proposal.source.into(),
                exact: proposal.is_exact,
                devices,
                sensors,
                min,
                max,
            }
        });
        let warnings = preview
            .warnings(&query.measurement)
            .into_iter()
            .map(|it| PreviewWarning {
                text: it.text,
                options: non_empty(it.options),
                blocking: it.is_blocking,
            });
        Self {
            warnings: warnings.collect(),
            sampled_devices: preview.sampled_devices,
            devices: preview.devices() as u32,
            proposals: proposals.collect(),
            sources: preview.sources.into_iter().map(Into::into).collect(),
        }
    }
}

impl From<model::SourceSummary> for SourcePreview {
    fn from(summary: model::SourceSummary) -> Self {
        let clock = match summary.clocks() {
            (true, false) => "own",
            (false, true) => "arrival",
            (true, true) => "mixed",
            (false, false) => "",
        };
        Self {
            clock: non_empty(clock),
            neighbours: summary.neighbours().map(str::to_owned).collect(),
            devices: summary.devices.len() as u32,
            sensors: Vec::from_iter(summary.sensors),
            min: summary.stats.map(|stats| stats.min),
            max: summary.stats.map(|stats| stats.max),
            invalid: summary.invalid,
        }
    }
}
