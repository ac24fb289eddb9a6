//! Says where a definition would give wrong or missing readings, and how to settle that.

use super::clock::Clock;
use super::findings::Finding;
use super::pattern::EACH_POSITION;
use super::preview::{MeasurementPreview, SourceSummary};
use super::{Measurement, Source};
use crate::telemetry::fields::MAX_LISTED_POSITIONS;

/// A doubt about a definition.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PreviewWarning {
    pub text: String,
    /// The options of `roost measurement set` that would settle it. May be empty.
    pub options: String,
    /// Whether sources that the hub has found itself are not saved with it.
    pub is_blocking: bool,
}

impl MeasurementPreview {
    /// Returns the warnings about the definition that was tried.
    pub fn warnings(&self, measurement: &Measurement) -> Vec<PreviewWarning> {
        let mut all = self.doubts(measurement);
        let sources = measurement.sources.iter().zip(&self.sources);
        let idle = sources.filter(|(_, it)| it.stats.is_none() && self.sampled_devices > 0);
        let idle = idle.map(|(it, _)| {
            format!(
                "{} has no valid reading in the sampled messages",
                name_of(it)
            )
        });
        let unreadable = self.unreadable.0.iter().map(|(count, example)| {
            format!("sampled messages that cannot be read: {count}, such as one of {example}")
        });
        all.extend(idle.chain(unreadable).map(|text| PreviewWarning {
            text,
            ..PreviewWarning::default()
        }));
        all
    }

    /// Returns those warnings that are about the readings which the definition does give.
    pub fn doubts(&self, measurement: &Measurement) -> Vec<PreviewWarning> {
        let has_numbers = self.sources.iter().any(|it| it.has(&Finding::Number));
        let mut all = Vec::new();
        for (source, summary) in measurement.sources.iter().zip(&self.sources) {
            let mut warn = |is_blocking, text: &str, options: &str| {
                let (text, options) = (format!("{} {text}", name_of(source)), options.to_owned());
                all.push(PreviewWarning {
                    text,
                    options,
                    is_blocking,
                });
            };
            if has_numbers && summary.has(&Finding::Switch) {
                warn(
                    true,
                    "has switches, which count as 0 and 1 among the numbers",
                    "--when 'is_number($value)'",
                );
            }
            check_sensors(source, summary, &mut warn);
            check_times(source, summary, &mut warn);
            check_unit(&measurement.unit, source, summary, &mut warn);
        }
        all
    }
}

type Warn<'w> = dyn FnMut(bool, &str, &str) + 'w;

fn name_of(source: &Source) -> String {
    match source.field_name() {
        name if name.is_empty() => "the body".to_owned(),
        name => format!("{name:.128}"),
    }
}

fn check_sensors(source: &Source, summary: &SourceSummary, warn: &mut Warn<'_>) {
    if summary.has(&Finding::Conflict) {
        warn(
            true,
            "is ignored where an earlier source has another value for the same sensor and time",
            "--name NAME",
        );
    }
    let shares_times = summary.has(&Finding::SharedTime);
    if let Some((is_id, values, member)) = summary.recurring() {
        let text = format!(
            "comes with {values} values of {member}; if those are sensors, their readings are mixed"
        );
        warn(
            is_id || shares_times,
            &text,
            &format!("--sensor {}", quoted(member)),
        );
    } else if shares_times {
        let path = source.path.replace("[*]", EACH_POSITION);
        let options = if path == source.path {
            String::new()
        } else {
            format!("--path {}", quoted(&path))
        };
        warn(
            true,
            "has different values for one sensor and time",
            &options,
        );
    }
}

fn check_times(source: &Source, summary: &SourceSummary, warn: &mut Warn<'_>) {
    let has = |clock| summary.has(&Finding::Clock(clock));
    let has_times = has(Clock::Own) || has(Clock::WithoutZone) || has(Clock::Relative);
    let (time, quantity) = (&source.time, if has_times { "some" } else { "all" });
    let unused = summary.findings.0.iter().find_map(|finding| match finding {
        Finding::UnusedTime(path) => Some(path),
        _ => None,
    });
    let has_positions = source.path.contains(EACH_POSITION);
    let as_series = format!(
        "--path {} --time ",
        quoted(&source.path.replace(EACH_POSITION, "[*]"))
    );
    if let Some(path) = unused.filter(|_| has_times) {
        // `--time` would only move the doubt to the other readings.
        let text = format!(
            "has its time in {time} or in {path}: that needs two sources, of which the first has a when such as is_defined($item.{time})"
        );
        warn(true, &text, "");
    } else if let Some(path) = unused {
        let start = if has_positions { &as_series } else { "--time " };
        warn(
            true,
            &format!("gets the time of arrival, although {path} has a time"),
            &(start.to_owned() + &quoted(path)),
        );
    } else if has_positions && summary.sensors.len() > MAX_LISTED_POSITIONS {
        warn(
            true,
            "has a sensor for each position of a long array, which may be a series",
            &(as_series + "MEMBER"),
        );
    }
    if has(Clock::Missing) {
        warn(
            !has_times,
            &format!("lacks {time} in {quantity} readings, which get the time of arrival"),
            "",
        );
    }
    if has(Clock::Unusable) {
        warn(
            !has_times,
            &format!(
                "has no usable time in {time} for {quantity} readings, which get the time of arrival"
            ),
            "",
        );
    }
    if has(Clock::WithoutZone) {
        warn(
            true,
            &format!("has times without a zone in {time}, which are read as UTC"),
            "--time-zone ZONE",
        );
    } else if summary.has(&Finding::ClockAhead) {
        warn(
            false,
            &format!("has times in the future in {time}, which are moved back"),
            "",
        );
    }
}

fn check_unit(unit: &str, source: &Source, summary: &SourceSummary, warn: &mut Warn<'_>) {
    let found = Vec::from_iter(
        summary
            .findings
            .0
            .iter()
            .filter_map(|finding| match finding {
                Finding::Unit { member, value } => Some((member, value)),
                _ => None,
            }),
    );
    let Some((member, first)) = found.first() else {
        return;
    };
    let is_converted =
        source.scale.is_some() || source.offset.is_some() || source.value.get().is_some();
    let expected = if unit.is_empty() || is_converted {
        first
    } else {
        unit
    };
    let (same, others): (Vec<_>, Vec<_>) = found
        .iter()
        .partition(|(_, value)| is_same_unit(value, expected));
    if let Some((_, other)) = others.first() {
        let root = if member.contains('.') || !source.path.contains('[') {
            "$body"
        } else {
            "$item"
        };
        let options = same.first().map(|(_, value)| {
            format!("--when {}", quoted(&format!("{root}.{member} = {value:?}")))
        });
        let text = format!(
            "is in {other:.32} by {member}, not in {expected:.32}; a source with when and value can convert it"
        );
        warn(true, &text, &options.unwrap_or_default());
    }
}

/// Ignores case and the sign of degrees, and knows SenML's `Cel` and `%RH`.
fn is_same_unit(left: &str, right: &str) -> bool {
    let normalize = |unit: &str| match unit
        .to_lowercase()
        .replace(['°', ' '], "")
        .trim_start_matches("deg")
    {
        "cel" | "celsius" | "℃" => "c".to_owned(),
        "%rh" => "%".to_owned(),
        other => other.to_owned(),
    };
    normalize(left) == normalize(right)
}

/// Quotes a word for a shell, if it needs that.
fn quoted(word: &str) -> String {
    if word
        .chars()
        .all(|it| it.is_alphanumeric() || "._-".contains(it))
    {
        word.to_owned()
    } else {
        format!("'{}'", word.replace('\'', r"'\''"))
    }
}
