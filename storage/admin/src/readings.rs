//! The documents of `/readings`, and of a device's readings.

use std::collections::BTreeMap;

use roost_model::telemetry::{self as model, Aggregate, GroupKey, ReadingQuery};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use utoipa::ToSchema;

use crate::non_empty;

/// The readings of a measurement, aggregated by step and group.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    pub measurement: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub unit: Option<String>,
    /// The number of decimals to display.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub decimals: Option<u8>,
    pub time_zone: String,
    /// The names in each row's `group`.
    pub by: Vec<String>,
    /// The names of each row's values.
    pub aggregates: Vec<String>,
    /// Ordered by time and group. A step without readings has no row, unless a counter has risen during it.
    pub rows: Vec<ReportRow>,
    /// What the rows leave out.
    pub warnings: Vec<String>,
}

/// One step of one group.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReportRow {
    /// The start of the step, with the offset of the report's zone. Without `step` and `from`, that of the first reading.
    pub time: String,
    /// `null` for a tag that the devices lack, and for a device's only sensor.
    pub group: BTreeMap<String, Option<String>>,
    #[serde(flatten)]
    pub values: Aggregates,
    /// The number of sensors that have contributed.
    pub sensors: u32,
    /// With `increase`: how often a counter has begun again.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub resets: Option<u32>,
    /// False if the step has not ended, is cut by the range, or has expired events, bad times or readings of deleted
    /// devices. With `increase`, also if a counter was reset, has jumped, or lacks a reading before or after the step.
    pub complete: bool,
}

/// The requested aggregates. In a step without readings, only `count` and `increase` are present.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[schema(as = ReadingAggregates)]
pub struct Aggregates {
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub avg: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub min: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub max: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub sum: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub count: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub first: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub last: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub increase: Option<f64>,
}

/// A page of a device's readings. Pages follow the arrival of messages.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReadingPage {
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub unit: Option<String>,
    /// Newest first.
    pub readings: Vec<Reading>,
    /// The number of invalid readings, which are not listed.
    pub invalid: u64,
    /// What the readings or their aggregates leave out.
    #[serde(default)]
    pub warnings: Vec<String>,
    /// Continues with earlier messages; `null` at their end.
    pub cursor: Option<String>,
}

/// A reading, or with `step` the aggregates of a sensor's readings in one step.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Reading {
    /// Absent for a device's only sensor.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub sensor: Option<String>,
    /// The reading's own time, or else that of its arrival. With `step`, the start of the step, in its zone.
    pub time: String,
    /// The time by the sensor's clock. Readings with the same sensor and `ownTime` repeat each other.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub own_time: Option<String>,
    /// With `ownTime`: the position of its source. Of repeats, the lowest counts, and then the one on the last page.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub source: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub value: Option<f64>,
    #[serde(flatten)]
    pub values: Aggregates,
    /// With `step`: the time of its first reading.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub first_time: Option<String>,
    /// With `step`: the time of its last reading.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub last_time: Option<String>,
    /// With `increase`: as in a report.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub complete: Option<bool>,
}

impl Report {
    pub fn new(
        name: &str,
        query: &ReadingQuery,
        aggregates: &[Aggregate],
        rows: &[model::ReportRow<'_>],
    ) -> Self {
        let by = Vec::from_iter(query.by.iter().map(GroupKey::name).map(str::to_owned));
        let rows = rows.iter().map(|row| ReportRow {
            time: query.steps.zone.format(match row.reading_times() {
                Some([first, _]) if row.time.is_never() => first,
                _ => row.time,
            }),
            group: by.iter().cloned().zip(row.group.iter().cloned()).collect(),
            values: Aggregates::new(row, aggregates),
            sensors: row.sensors(),
            resets: query.has_increase.then(|| row.resets()),
            complete: row.is_complete,
        });
        Self {
            measurement: name.to_owned(),
            unit: non_empty(&query.measurement.unit),
            decimals: query.measurement.decimals,
            time_zone: query.steps.zone.as_str().to_owned(),
            aggregates: aggregates.iter().map(|it| it.name().to_owned()).collect(),
            rows: rows.collect(),
            by,
            warnings: Vec::new(),
        }
    }

    /// Returns the distinct names of the [cells](Report::cells).
    pub fn columns(&self) -> Vec<String> {
        let values = self.aggregates.iter().map(|name| match &self.unit {
            Some(unit) if name != "count" => format!("{name} ({unit})"),
            _ => name.clone(),
        });
        let resets = self
            .aggregates
            .iter()
            .any(|it| it == "increase")
            .then_some("resets");
        let others = [Some("sensors"), resets, Some("complete")]
            .into_iter()
            .flatten();
        let after = Vec::from_iter(values.chain(others.map(str::to_owned)));
        let groups = self.by.iter().map(|name| {
            if name == "time" || after.contains(name) {
                format!("tags.{name}")
            } else {
                name.clone()
            }
        });
        [vec!["time".to_owned()], groups.collect(), after].concat()
    }

    pub fn cells(&self, row: &ReportRow) -> Vec<Value> {
        let mut cells = vec![json!(row.time)];
        cells.extend(
            self.by
                .iter()
                .map(|name| json!(row.group.get(name).cloned().flatten().unwrap_or_default())),
        );
        cells.extend(self.aggregates.iter().map(|name| row.values.cell(name)));
        cells.push(row.sensors.into());
        cells.extend(row.resets.map(Value::from));
        cells.push(row.complete.into());
        cells
    }
}

impl Aggregates {
    pub fn new(row: &model::ReportRow<'_>, wanted: &[Aggregate]) -> Self {
        let [avg, min, max, sum, count, first, last, increase] =
            Aggregate::ALL.map(|it| wanted.contains(&it).then(|| row.value(it)).flatten());
        Self {
            avg,
            min,
            max,
            sum,
            count: count.map(|it| it as u64),
            first,
            last,
            increase,
        }
    }

    /// Returns the value with this name, or an empty string.
    fn cell(&self, name: &str) -> Value {
        let value = match name {
            "avg" => self.avg,
            "min" => self.min,
            "max" => self.max,
            "sum" => self.sum,
            "first" => self.first,
            "last" => self.last,
            "increase" => self.increase,
            _ => return self.count.map_or(json!(""), Value::from),
        };
        value.map_or(json!(""), Value::from)
    }
}

impl From<model::ReadingStats> for Aggregates {
    fn from(stats: model::ReadingStats) -> Self {
        Self {
            avg: Some(stats.mean()),
            min: Some(stats.min),
            max: Some(stats.max),
            count: Some(stats.count),
            ..Self::default()
        }
    }
}

impl Reading {
    /// The aggregates of a request that names none.
    pub const DEFAULT_AGGREGATES: [Aggregate; 4] = [
        Aggregate::Avg,
        Aggregate::Min,
        Aggregate::Max,
        Aggregate::Count,
    ];

    /// Returns the names of the [cells](Reading::cells) with these aggregates. Single readings have none.
    pub fn columns(aggregates: &[Aggregate]) -> Vec<&'static str> {
        let mut columns = vec!["sensor", "time"];
        columns.extend(aggregates.iter().map(|it| it.name()));
        columns.extend(aggregates.is_empty().then_some("value"));
        columns.extend(
            aggregates
                .contains(&Aggregate::Increase)
                .then_some("complete"),
        );
        columns
    }

    pub fn cells(&self, aggregates: &[Aggregate]) -> Vec<Value> {
        let mut cells = vec![
            json!(self.sensor.as_deref().unwrap_or_default()),
            json!(self.time),
        ];
        cells.extend(aggregates.iter().map(|it| self.values.cell(it.name())));
        cells.extend(
            self.value
                .map(Value::from)
                .into_iter()
                .chain(self.complete.map(Value::from)),
        );
        cells
    }
}
