//! `/devices/{id}/readings`: the history of a measurement.

use actix_web::HttpResponse;
use actix_web::http::header::CONTENT_TYPE;
use roost_admin::measurement::{Reading, ReadingPage};
use roost_admin::non_empty;
use roost_model::telemetry::{EventQuery, ReadingHistory, spreadsheet_file};
use roost_model::{Generation, Timestamp};
use roost_service::prelude::*;

use super::device_telemetry::{CURSOR_HEADER, IGNORED_HEADER, parameters};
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
        ("from" = Option<String>, Query, description = "Inclusive; ISO 8601 with a zone, or Unix milliseconds"),
        ("to" = Option<String>, Query, description = "Exclusive; written like `from`"),
        ("step" = Option<String>, Query, description = "From `1s` to `366days`; without it, each reading is listed"),
        ("cursor" = Option<String>, Query, description = "From the previous page of the same query")),
    responses(
        (status = 200, content((ReadingPage = "application/json"), (String = "text/csv")),
            headers(("roost-ignored" = u64, description = "With CSV: the value of `invalid`"),
                ("roost-cursor" = String, description = "With CSV: the value of `cursor`"))),
        (status = 404), (status = 409), (status = 429), (status = 503))))]
pub(crate) async fn page(call: Call) -> HandlerResult {
    let is_step = call.query.get("step")?.is_some();
    let page = Box::pin(read(&call, is_step)).await?;
    if !headers::accepts(call.headers(), "text/csv") {
        return respond::large_document(page.readings.len() * ENTRY_BYTES, move || Ok(page)).await;
    }
    let mut response = HttpResponse::Ok();
    response.insert_header((CONTENT_TYPE, "text/csv; charset=utf-8"));
    response.insert_header((IGNORED_HEADER, page.invalid.to_string()));
    if let Some(cursor) = page.cursor {
        response.insert_header((CURSOR_HEADER, cursor));
    }
    let columns = Reading::columns(is_step).iter().copied();
    let csv = offload::always(move || {
        Ok(spreadsheet_file(
            columns,
            page.readings.iter().map(Reading::cells),
        ))
    });
    Ok(response.body(csv.await?))
}

async fn read(call: &Call, is_step: bool) -> Result<ReadingPage, ApiError> {
    let name = call.query.get("measurement")?;
    let measurement = call
        .hub()
        .measurement(name.ok_or_else(|| ApiError::invalid("measurement must be given"))?)?;
    let times = parameters::times(&call.query)?;
    let step = is_step.then(|| parameters::step(&call.query)).transpose()?;
    let mut queries = call.hub().history_queries(&call.device()?).await?;
    let mut generation = Generation::default();
    for query in &mut queries {
        generation = query.include_modules();
        // A reading is never newer than its message, but can be much older.
        query.times = times.start..if measurement.has_times() {
            Timestamp::MAX
        } else {
            times.end
        };
    }
    if let Some(cursor) = call.query.get("cursor")? {
        queries = parameters::resume(queries, cursor).ok_or_else(|| {
            ApiError::invalid(
                "cursor must come from a page with the same device, measurement, from and to",
            )
        })?;
    }
    let mut page = ReadingPage {
        unit: non_empty(&measurement.unit),
        ..ReadingPage::default()
    };
    if let Some((query, older)) = queries.split_first() {
        let empty = ReadingHistory::new(measurement, times, step, generation);
        let (found, scan) = call.hub().history_readings(query, empty).await?;
        let entries = found.entries().map(|(time, sensor, stats)| {
            Reading::new(time.to_iso(), non_empty(sensor), stats, is_step)
        });
        page.readings = entries.collect();
        page.invalid = found.invalid;
        page.cursor = query
            .cursor(&scan)
            .or_else(|| older.iter().find_map(EventQuery::first_cursor));
    }
    Ok(page)
}
