//! `/devices/{id}/readings`: the history of a measurement.

use actix_web::HttpResponse;
use actix_web::http::header::CONTENT_TYPE;
use roost_admin::non_empty;
use roost_admin::readings::{Aggregates, Reading, ReadingPage};
use roost_model::telemetry::{
    Aggregate, Caveat, EventQuery, GroupKey, ReadingHistory, ReadingQuery, spreadsheet_file,
};
use roost_model::time::Zone;
use roost_model::{Generation, Level};
use roost_service::prelude::*;

use super::device_telemetry::{CURSOR_HEADER, IGNORED_HEADER, parameters};
use super::report;
use crate::call::Call;
use crate::error::ApiError;
use crate::respond::{self, HandlerResult};
use crate::{headers, offload};

/// The approximate size of an entry in JSON.
const ENTRY_BYTES: usize = 128;

/// Reads a measurement in the stored messages of a device and its modules. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/devices/{id}/readings", operation_id = "getDeviceReadings",
    params(
        ("measurement" = String, Query, description = "The measurement's name"),
        ("from" = Option<String>, Query, description = "Inclusive; a date, ISO 8601 with a zone, or Unix milliseconds"),
        ("to" = Option<String>, Query, description = "Exclusive; written like `from`"),
        ("step" = Option<String>, Query, description = "As in a report; without it, each reading is listed"),
        ("aggregate" = Option<String>, Query, description = "With `step`: as in a report; `avg,min,max,count` by default"),
        ("timeZone" = Option<String>, Query, description = "As in a report"),
        ("cursor" = Option<String>, Query, description = "From the previous page of the same query")),
    responses(
        (status = 200, content((ReadingPage = "application/json"), (String = "text/csv")),
            headers(("roost-ignored" = u64, description = "With CSV: the value of `invalid`"),
                ("roost-cursor" = String, description = "With CSV: the value of `cursor`"))),
        (status = 404), (status = 409), (status = 429), (status = 503))))]
pub(crate) async fn page(call: Call) -> HandlerResult {
    let is_step = call.query.get("step")?.is_some();
    let aggregates = report::aggregates(
        &call.query,
        if is_step {
            &Reading::DEFAULT_AGGREGATES
        } else {
            &[]
        },
    )?;
    let (_, query) = report::parse_query(&call, &aggregates)?;
    let is_plain =
        aggregates == Reading::DEFAULT_AGGREGATES && call.query.get("timeZone")?.is_none();
    let unit = non_empty(&query.measurement.unit);
    let mut page = match is_step {
        false if !aggregates.is_empty() => return Err(ApiError::invalid("aggregate needs step")),
        true if call.hub().level() >= Level::V0_8 || !is_plain => {
            Box::pin(read_steps(&call, query, &aggregates)).await?
        }
        _ => Box::pin(read_page(&call, query)).await?,
    };
    page.unit = unit;
    if !headers::accepts(call.headers(), "text/csv") {
        return respond::large_document(page.readings.len() * ENTRY_BYTES, move || Ok(page)).await;
    }
    let mut response = HttpResponse::Ok();
    response.insert_header((CONTENT_TYPE, "text/csv; charset=utf-8"));
    response.insert_header((IGNORED_HEADER, page.invalid.to_string()));
    if let Some(cursor) = page.cursor {
        response.insert_header((CURSOR_HEADER, cursor));
    }
    if let Some(warnings) = headers::encode_warnings(&page.warnings) {
        response.insert_header((headers::WARNINGS, warnings));
    }
    let csv = offload::always(move || {
        let rows = page
            .readings
            .iter()
            .map(|reading| reading.cells(&aggregates));
        Ok(spreadsheet_file(
            Reading::columns(&aggregates).into_iter(),
            rows,
        ))
    });
    Ok(response.body(csv.await?))
}

/// Returns all steps, as a report of the device by sensor.
async fn read_steps(
    call: &Call,
    mut query: ReadingQuery,
    aggregates: &[Aggregate],
) -> Result<ReadingPage, ApiError> {
    if call.query.get("cursor")?.is_some() {
        return Err(ApiError::invalid(
            "cursor has expired: repeat the request without it",
        ));
    }
    (query.devices, query.by) = (vec![call.device()?.device], vec![GroupKey::Sensor]);
    let report = call
        .caller()
        .until_revoked(call.hub().report(query.clone()))
        .await??;
    let (aggregates, now) = (aggregates.to_vec(), call.edge().now());
    offload::always(move || {
        let rows = report
            .rows(&query, now)
            .into_iter()
            .rev()
            .map(|row| Reading {
                sensor: row.group[0].clone(),
                time: if query.steps.zone == Zone::default() {
                    row.time.to_iso()
                } else {
                    query.steps.zone.format(row.time)
                },
                values: Aggregates::new(&row, &aggregates),
                first_time: row.reading_times().map(|[first, _]| first.to_iso()),
                last_time: row.reading_times().map(|[_, last]| last.to_iso()),
                complete: query.has_increase.then_some(row.is_complete),
                ..Reading::default()
            });
        Ok(ReadingPage {
            readings: rows.collect(),
            invalid: report.count(Caveat::InvalidReading) + report.count(Caveat::Conflict),
            warnings: report.warnings(&query),
            ..ReadingPage::default()
        })
    })
    .await
}

/// Returns the readings in the next messages. Until the upgrade to 0.8 is finished, it also serves steps.
async fn read_page(call: &Call, mut selection: ReadingQuery) -> Result<ReadingPage, ApiError> {
    let step = selection
        .steps
        .length
        .map(|_| parameters::step(&call.query))
        .transpose()?;
    selection.times = call.history_range(selection.times).visible();
    let arrivals = call.history_range(selection.arrivals());
    let mut queries = call
        .hub()
        .history_queries(&call.device()?, arrivals)
        .await?;
    let mut generation = Generation::default();
    for query in &mut queries {
        generation = query.include_modules();
    }
    if let Some(cursor) = call.query.get("cursor")? {
        queries = parameters::resume(queries, cursor).ok_or_else(|| {
            ApiError::invalid(
                "cursor must come from a page with the same device, measurement, from and to",
            )
        })?;
    }
    let (mut page, mut retained_from) = (ReadingPage::default(), None);
    let (from, is_kept) = (
        selection.times.start,
        !selection.measurement.keep.is_empty(),
    );
    if let Some((query, older)) = queries.split_first() {
        let empty = ReadingHistory::new(selection.measurement, selection.times, step, generation);
        let (found, scan) = call.hub().history_readings(query, empty).await?;
        let entries = found
            .entries()
            .map(|(time, sensor, origin, stats)| Reading {
                sensor: non_empty(sensor),
                time: time.to_iso(),
                own_time: origin.map(|(time, _)| time.to_iso()),
                source: origin.map(|(_, source)| source),
                value: step.is_none().then_some(stats.min),
                values: step.map(|_| stats.into()).unwrap_or_default(),
                ..Reading::default()
            });
        page.readings = entries.collect();
        page.invalid = found.invalid;
        page.cursor = query
            .cursor(&scan)
            .or_else(|| older.iter().find_map(EventQuery::first_cursor));
        retained_from = scan.retained_from;
    }
    if is_kept
        && page.cursor.is_none()
        && !from.is_never()
        && retained_from.is_none_or(|it| from < it)
    {
        let reach = retained_from.map_or("have all expired".to_owned(), |it| {
            format!("reach back to {}", it.to_iso())
        });
        page.warnings.push(format!(
            "single readings come from events, which {reach}; a step includes the summaries"
        ));
    }
    Ok(page)
}
