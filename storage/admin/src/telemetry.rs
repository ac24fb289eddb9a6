//! The documents of the routes under `/devices/{id}/telemetry`.

use std::collections::BTreeMap;

use roost_model::Timestamp;
use roost_model::telemetry::{ExactIntegers, LatestValues, Series, csv_cell};
use serde::{Deserialize, Serialize};
use serde_json::{Number, Value};
use utoipa::ToSchema;

/// The names of the aggregates of a series.
pub const AGGREGATES: &[&str] = &["avg", "min", "max", "sum", "count", "last"];

/// Events of one device or module.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TelemetryPage<E> {
    pub events: Vec<E>,
    #[serde(flatten)]
    pub position: TelemetryPosition,
}

/// Where a page of telemetry ends.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct TelemetryPosition {
    /// Pass it as `cursor`, with the same query, for the next page. Null after the last page; an earlier page may be
    /// short or empty.
    pub cursor: Option<String>,
    /// The time of the oldest event that the device's partition retains.
    pub retained_from: Option<String>,
}

/// The newest value of each field among the last 100 messages.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct LatestTelemetry {
    pub fields: BTreeMap<String, LatestField>,
    /// The number of messages without fields, such as binary ones.
    pub ignored: u64,
    /// Whether fields may be missing: there are more than 256, or the query's budget was exhausted.
    pub truncated: bool,
}

/// The newest value of a field.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct LatestField {
    /// A number, boolean, string or null. A string is shortened to 1,024 bytes.
    pub value: Value,
    /// When its message was enqueued.
    pub time: String,
}

/// Downsampled values of some fields.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct TelemetrySeries {
    /// Oldest first. A step without values has no point.
    pub points: Vec<SeriesPoint>,
    /// The number of unreadable bodies, and of values that are not numbers, decimal strings or booleans.
    pub ignored: u64,
    /// The time of the oldest event that the device's partition retains.
    pub retained_from: Option<String>,
    pub unknown_fields: Vec<UnknownField>,
    /// With `paged`: pass it as `cursor`, with the same query, for the earlier points. Absent on the last page.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cursor: Option<String>,
}

/// The requested aggregates of one field in one step. `min`, `max` and `last` keep the digits of a 64-bit integer.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(from = "PointJson", into = "PointJson")]
pub struct SeriesPoint {
    /// The start of the step.
    pub time: String,
    pub field: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub avg: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max: Option<f64>,
    /// Null if it overflows.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sum: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub count: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last: Option<f64>,
    #[serde(skip)]
    exact: ExactIntegers,
}

/// A [`SeriesPoint`] as it is serialized.
#[derive(Serialize, Deserialize)]
struct PointJson {
    time: String,
    field: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    avg: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    min: Option<Number>,
    #[serde(skip_serializing_if = "Option::is_none")]
    max: Option<Number>,
    #[serde(skip_serializing_if = "Option::is_none")]
    sum: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    count: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    last: Option<Number>,
}

/// A requested field that no message in the range has.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct UnknownField {
    pub field: String,
    /// The most similar field that a message has.
    pub nearest: Option<String>,
}

impl<E> TelemetryPage<E> {
    pub fn new(events: Vec<E>, cursor: Option<String>, retained_from: Option<Timestamp>) -> Self {
        let retained_from = retained_from.map(Timestamp::to_iso);
        Self {
            events,
            position: TelemetryPosition {
                cursor,
                retained_from,
            },
        }
    }
}

impl From<&LatestValues> for LatestTelemetry {
    fn from(latest: &LatestValues) -> Self {
        let fields = latest.fields().map(|(name, time, value)| {
            (
                name.to_owned(),
                LatestField {
                    value,
                    time: time.to_iso(),
                },
            )
        });
        Self {
            fields: fields.collect(),
            ignored: latest.ignored,
            truncated: latest.is_truncated,
        }
    }
}

impl TelemetrySeries {
    /// Builds the document. `aggregates` is a subset of [`AGGREGATES`].
    pub fn new(series: &Series, aggregates: &[&str], retained_from: Option<Timestamp>) -> Self {
        let points = series.points().map(|(time, field, point)| SeriesPoint {
            time: time.to_iso(),
            field: field.to_owned(),
            avg: aggregates.contains(&"avg").then(|| point.average()),
            min: aggregates.contains(&"min").then_some(point.min),
            max: aggregates.contains(&"max").then_some(point.max),
            sum: aggregates.contains(&"sum").then_some(point.sum),
            count: aggregates.contains(&"count").then_some(point.count),
            last: aggregates.contains(&"last").then_some(point.last),
            exact: series.exact_integers(time, field),
        });
        let unknown = series
            .unknown_fields()
            .into_iter()
            .map(|(field, nearest)| UnknownField {
                field: field.to_owned(),
                nearest: nearest.map(str::to_owned),
            });
        Self {
            points: points.collect(),
            ignored: series.ignored,
            retained_from: retained_from.map(Timestamp::to_iso),
            unknown_fields: unknown.collect(),
            cursor: None,
        }
    }

    /// Returns the points as CSV, with a column for each of `aggregates`.
    pub fn to_csv(&self, aggregates: &[&str]) -> String {
        let mut csv = format!("time,field,{}\n", aggregates.join(","));
        for point in &self.points {
            let cells: Vec<_> = point
                .cells(aggregates)
                .iter()
                .map(|cell| csv_cell(cell))
                .collect();
            csv.push_str(&cells.join(","));
            csv.push('\n');
        }
        csv
    }
}

impl From<SeriesPoint> for PointJson {
    fn from(point: SeriesPoint) -> Self {
        let number = |rounded: Option<f64>, exact: Option<i128>| {
            let rounded = rounded?;
            let exact = exact.filter(|exact| *exact as f64 == rounded);
            exact.map_or_else(|| Number::from_f64(rounded), Number::from_i128)
        };
        Self {
            time: point.time,
            field: point.field,
            avg: point.avg,
            min: number(point.min, point.exact.min),
            max: number(point.max, point.exact.max),
            sum: point.sum,
            count: point.count,
            last: number(point.last, point.exact.last),
        }
    }
}

impl From<PointJson> for SeriesPoint {
    fn from(json: PointJson) -> Self {
        let rounded = |number: &Option<Number>| number.as_ref()?.as_f64();
        let exact = |number: &Option<Number>| number.as_ref()?.as_i128();
        Self {
            time: json.time,
            field: json.field,
            avg: json.avg,
            min: rounded(&json.min),
            max: rounded(&json.max),
            sum: json.sum,
            count: json.count,
            last: rounded(&json.last),
            exact: ExactIntegers {
                min: exact(&json.min),
                max: exact(&json.max),
                last: exact(&json.last),
            },
        }
    }
}

impl SeriesPoint {
    /// Returns the time, the field and `aggregates` as unescaped text.
    pub fn cells(&self, aggregates: &[&str]) -> Vec<String> {
        let json = serde_json::to_value(self).unwrap_or_default();
        let mut cells = vec![self.time.clone(), self.field.clone()];
        cells.extend(aggregates.iter().map(|name| {
            json[*name]
                .as_number()
                .map(ToString::to_string)
                .unwrap_or_default()
        }));
        cells
    }
}
