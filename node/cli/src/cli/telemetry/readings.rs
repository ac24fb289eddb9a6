//! `roost telemetry --measurement`

use std::collections::{BTreeMap, BTreeSet};

use roost::output::{Table, json, one_line, out, outln, value_text};
use roost_admin::measurement::Measurement;
use roost_admin::readings::{Aggregates, Reading, ReadingPage};
use roost_model::telemetry::{self, Aggregate, ReadingStats};
use serde_json::Value;

use super::{DEFAULT_LAST, TelemetryArgs};
use crate::cli::input;
use crate::service::ServiceClient;
use crate::style;

impl TelemetryArgs {
    pub(super) async fn print_readings(
        &self,
        client: &ServiceClient,
        name: &str,
    ) -> anyhow::Result<()> {
        let named = |name: &String| Aggregate::ALL.into_iter().find(|it| it.name() == name);
        let mut aggregates = Vec::from_iter(self.aggregate.iter().filter_map(named));
        if aggregates.is_empty() && self.step.is_some() {
            aggregates.extend(Reading::DEFAULT_AGGREGATES);
        }
        let columns = || {
            ["deviceId"]
                .into_iter()
                .chain(Reading::columns(&aggregates))
        };
        let writer = self.csv_writer();
        let mut rows = Vec::new();
        for (index, device) in [&self.identity.device]
            .into_iter()
            .chain(&self.other_devices)
            .enumerate()
        {
            let readings = self.read_readings(client, device.as_str(), name).await?;
            if let Some(writer) = writer.filter(|_| index == 0) {
                writer.header(columns());
            }
            for reading in readings {
                let cells = [
                    vec![Value::from(device.as_str())],
                    reading.cells(&aggregates),
                ]
                .concat();
                if let Some(writer) = writer {
                    writer.row(&cells);
                } else if self.json {
                    let mut line = serde_json::to_value(&reading)?;
                    line["deviceId"] = device.as_str().into();
                    outln!("{}", json(&line)?);
                } else {
                    rows.push(cells);
                }
            }
        }
        if !rows.is_empty() {
            let definition: Measurement = client
                .get(&["measurements", name], &[])
                .await?
                .json()
                .await?;
            let definition = telemetry::Measurement::from(definition);
            let mut table = Table::with_header(
                columns()
                    .map(|it| it.replace("deviceId", "device"))
                    .collect(),
            );
            for cells in rows {
                table.push(Vec::from_iter(columns().zip(&cells).map(
                    |(column, cell)| match (column, cell) {
                        ("time", Value::String(time)) => style::event_time(time, time),
                        (_, Value::String(text)) => one_line(text).into_owned(),
                        ("count" | "complete", _) => value_text(cell),
                        _ => definition.format(cell.as_f64().unwrap_or_default()),
                    },
                )));
            }
            out!("{table}");
        }
        Ok(())
    }

    /// Returns a device's readings, oldest first.
    async fn read_readings(
        &self,
        client: &ServiceClient,
        device: &str,
        name: &str,
    ) -> anyhow::Result<Vec<Reading>> {
        let step = &self.step;
        let default = (self.from.is_none() && step.is_none()).then_some(DEFAULT_LAST);
        let limit = self
            .last
            .map(|count| count as usize)
            .or(default)
            .unwrap_or(usize::MAX);
        let (mut readings, mut invalid, mut cursor) = (Vec::new(), 0, None::<String>);
        let mut pages = 0;
        loop {
            pages += 1;
            let mut query = vec![("measurement", name)];
            query.extend(step.as_deref().map(|step| ("step", step)));
            query.extend(
                self.aggregate
                    .iter()
                    .map(|name| ("aggregate", name.as_str())),
            );
            query.extend(self.time_zone.as_deref().map(|zone| ("timeZone", zone)));
            query.extend(cursor.as_deref().map(|cursor| ("cursor", cursor)));
            let page: ReadingPage = self
                .get_path(client, &["devices", device, "readings"], &query)
                .await?;
            readings.extend(page.readings);
            page.warnings.iter().for_each(|text| input::warn(text));
            invalid += if step.is_none() || page.warnings.is_empty() {
                page.invalid
            } else {
                0
            };
            cursor = page.cursor;
            if cursor.is_none() || readings.len() >= limit {
                break;
            }
        }
        if invalid > 0 {
            eprintln!("invalid readings of {device}: {invalid}");
        } else if readings.is_empty() {
            eprintln!("no stored message of {device} has a reading of {name} in this range");
        }
        if step.is_some() && pages > 1 {
            return Ok(merge_steps(readings));
        }
        readings.reverse();
        // Of a repeated reading, the first to arrive of the first source stays.
        readings.sort_by_key(|it| it.source);
        let mut seen = BTreeSet::new();
        readings.retain(|it| {
            it.own_time
                .as_ref()
                .is_none_or(|time| seen.insert((it.sensor.clone(), time.clone())))
        });
        if step.is_none() {
            readings.sort_by(|left, right| left.time.cmp(&right.time));
        }
        Ok(readings.split_off(readings.len().saturating_sub(limit)))
    }
}

/// Merges the steps that recur on several pages, as they do until the upgrade to 0.8 is finished, and sorts them.
fn merge_steps(readings: Vec<Reading>) -> Vec<Reading> {
    let mut steps = BTreeMap::<_, ReadingStats>::new();
    for it in readings {
        let Aggregates {
            avg,
            min,
            max,
            count,
            ..
        } = it.values;
        let [avg, min, max] = [avg, min, max].map(Option::unwrap_or_default);
        let stats = ReadingStats::new(avg, min, max, count.unwrap_or(1));
        steps
            .entry((it.time, it.sensor))
            .and_modify(|sum| sum.merge(stats))
            .or_insert(stats);
    }
    Vec::from_iter(steps.into_iter().map(|((time, sensor), stats)| Reading {
        time,
        sensor,
        values: stats.into(),
        ..Reading::default()
    }))
}
