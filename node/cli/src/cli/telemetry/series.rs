//! Joins the pages of a series, and prints its points.

use roost::output::{Table, one_line, out};
use roost_admin::telemetry::{SeriesPoint, TelemetrySeries, UnknownField};
use serde_json::Value;

use super::csv::CsvWriter;
use crate::service::Received;
use crate::style;

/// The pages of a series, which arrive newest first.
#[derive(Debug, Default)]
pub(super) struct SeriesPages {
    /// The points as they were received, the newest first.
    points: Vec<Value>,
    ignored: u64,
    /// The fields that are unknown in every page. `None` before the first.
    unknown_fields: Option<Vec<UnknownField>>,
}

impl SeriesPages {
    pub(super) fn add_points(&mut self, page: &Received<TelemetrySeries>) {
        self.points
            .extend(page.list("points").iter().rev().cloned());
    }

    pub(super) fn add_summary(&mut self, page: &TelemetrySeries) {
        self.ignored += page.ignored;
        let older = &page.unknown_fields;
        let fields = self.unknown_fields.get_or_insert_with(|| older.clone());
        fields.retain_mut(|unknown| {
            let same = older.iter().find(|other| other.field == unknown.field);
            if unknown.nearest.is_none() {
                unknown.nearest = same.and_then(|other| other.nearest.clone());
            }
            same.is_some()
        });
    }

    /// Returns the JSON of the whole series. Its other fields are those of the `last` page.
    pub(super) fn into_document(
        self,
        last: &Received<TelemetrySeries>,
    ) -> serde_json::Result<Value> {
        let mut document = serde_json::to_value(last)?;
        document["points"] = Value::Array(self.points.into_iter().rev().collect());
        document["ignored"] = Value::from(self.ignored);
        document["unknownFields"] = serde_json::to_value(self.unknown_fields.unwrap_or_default())?;
        Ok(document)
    }
}

/// Prints points as rows of CSV, or as a table if there is no `writer`.
pub(super) fn print<'a>(
    mut points: impl Iterator<Item = &'a SeriesPoint>,
    aggregates: &[&str],
    writer: Option<CsvWriter>,
) -> anyhow::Result<()> {
    if let Some(writer) = writer {
        return points.try_for_each(|point| writer.point(point, aggregates));
    }
    let header = ["time", "field"].iter().chain(aggregates);
    let mut table = Table::with_header(header.copied().map(str::to_owned).collect());
    for point in points {
        let mut cells = point.cells(aggregates);
        cells[0] = style::event_time(&point.time, &point.time);
        for cell in &mut cells[2..] {
            *cell = style::number(cell);
        }
        let escaped = cells.iter().map(|cell| one_line(cell).into_owned());
        table.push(escaped.collect());
    }
    out!("{table}");
    Ok(())
}
