//! `/readings`: a measurement's readings from many devices, aggregated by step and group.

use std::ops::Range;

use actix_web::HttpResponse;
use actix_web::http::header::CONTENT_TYPE;
use roost_admin::readings::Report;
use roost_model::query::{QueryText, Source};
use roost_model::telemetry::{Aggregate, GroupKey, ReadingQuery, Steps, spreadsheet_file};
use roost_model::time::Zone;
use roost_model::{DeviceId, Timestamp};
use roost_service::prelude::*;

use super::parameters::parse_by_name;
use crate::call::Call;
use crate::error::ApiError;
use crate::query::Query;
use crate::respond::{self, HandlerResult};
use crate::{headers, offload};

/// Aggregates a measurement's readings. The result is whole, or an error. It also needs `read-events`. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/readings", operation_id = "getReport",
    params(
        ("measurement" = String, Query, description = "The measurement's name"),
        ("aggregate" = Option<String>, Query, description = "Some of `avg,min,max,sum,count,first,last,increase`; `avg` by default"),
        ("step" = Option<String>, Query, description = "From `1s` to `366days`, or `1month` to `1year`; without it, the range is one step"),
        ("from" = Option<String>, Query, description = "Inclusive; a date, ISO 8601 with a zone, or Unix milliseconds"),
        ("to" = Option<String>, Query, description = "Exclusive; written like `from`. Now by default"),
        ("timeZone" = Option<String>, Query, description = "The zone of dates and steps; by default the offset of `from`, or else UTC"),
        ("where" = Option<String>, Query, description = "A condition on devices, as in a twin query"),
        ("device" = Option<Vec<String>>, Query, description = "Only this device; may be repeated"),
        ("by" = Option<String>, Query, description = "Up to 4 of `device`, `sensor` and the names of tags, separated by commas")),
    responses(
        (status = 200, content((Report = "application/json"), (String = "text/csv")),
            headers(("roost-warnings" = String, description = "With CSV: `warnings`, as percent-encoded JSON"))),
        (status = 404), (status = 409), (status = 429), (status = 503))))]
pub(crate) async fn get(call: Call) -> HandlerResult {
    call.require_all_events("a report")?;
    let now = call.edge().now();
    let aggregates = aggregates(&call.query, &[Aggregate::Avg])?;
    let (name, mut query) = parse_query(&call, &aggregates)?;
    let devices: Result<_, _> = call.query.all("device").map(DeviceId::parse).collect();
    query.devices = devices.map_err(|error| ApiError::invalid(format!("device: {error}")))?;
    query.condition = call.query.get("where")?.unwrap_or_default().to_owned();
    query.by = call
        .query
        .all("by")
        .flat_map(|list| list.split(','))
        .map(GroupKey::parse)
        .collect();
    if query.times.end == Timestamp::MAX {
        query.times.end = now.max(query.times.start);
    }
    let found = call
        .caller()
        .until_revoked(Box::pin(call.hub().report(query.clone())))
        .await??;
    let wants_csv = headers::accepts(call.headers(), "text/csv");
    let (body, warnings) = offload::always(move || {
        let mut report = Report::new(&name, &query, &aggregates, &found.rows(&query, now));
        report.warnings = found.warnings(&query);
        report
            .warnings
            .extend(QueryText::Condition(&query.condition, Source::Devices).stored_warnings());
        let body = if wants_csv {
            let rows = report.rows.iter().map(|row| report.cells(row));
            spreadsheet_file(report.columns().iter().map(String::as_str), rows).into_bytes()
        } else {
            serde_json::to_vec(&report).map_err(ApiError::internal)?
        };
        Ok((body, report.warnings))
    })
    .await?;
    if !wants_csv {
        return Ok(respond::json(body));
    }
    let mut response = HttpResponse::Ok();
    if let Some(warnings) = headers::encode_warnings(&warnings) {
        response.insert_header((headers::WARNINGS, warnings));
    }
    Ok(response
        .insert_header((CONTENT_TYPE, "text/csv; charset=utf-8"))
        .body(body))
}

/// Returns the measurement's name, and a query with the request's measurement, times and steps.
pub(super) fn parse_query(
    call: &Call,
    aggregates: &[Aggregate],
) -> Result<(String, ReadingQuery), ApiError> {
    let parameters = &call.query;
    let invalid = |name: &str, error: String| ApiError::invalid(format!("{name} {error}"));
    let name = parameters
        .get("measurement")?
        .ok_or_else(|| ApiError::invalid("measurement must be given"))?;
    let zone = match parameters.get("timeZone")? {
        Some(name) => name.parse().map_err(|error| invalid("timeZone", error))?,
        None => parameters
            .get("from")?
            .and_then(Zone::of_time)
            .unwrap_or_default(),
    };
    let times = parse_times(parameters, &zone)?;
    let length = parameters.get("step")?.map(str::parse).transpose();
    let query = ReadingQuery {
        measurement: call.hub().measurement(name)?,
        times,
        steps: Steps {
            length: length.map_err(|error| invalid("step", error))?,
            zone,
        },
        customers: call.customers().cloned().into(),
        has_increase: aggregates.contains(&Aggregate::Increase),
        ..ReadingQuery::default()
    };
    Ok((name.to_owned(), query))
}

/// Returns the range between the parameters `from` and `to`.
pub(super) fn parse_times(parameters: &Query, zone: &Zone) -> Result<Range<Timestamp>, ApiError> {
    let bound = |name| {
        let time = parameters
            .get(name)?
            .map(|text| zone.parse_bound(text))
            .transpose();
        time.map_err(|error| ApiError::invalid(format!("{name} {error}")))
    };
    let times = bound("from")?.unwrap_or(Timestamp::NEVER)..bound("to")?.unwrap_or(Timestamp::MAX);
    if times.start > times.end {
        return Err(ApiError::invalid("from must not be after to"));
    }
    Ok(times)
}

/// Returns the distinct aggregates that a request names, or else `default`.
pub(super) fn aggregates(query: &Query, default: &[Aggregate]) -> Result<Vec<Aggregate>, ApiError> {
    let mut all = Vec::new();
    for given in query.all("aggregate").flat_map(|list| list.split(',')) {
        let aggregate = parse_by_name("aggregate", given.trim(), &Aggregate::ALL, |it| {
            it.name().to_owned()
        })?;
        if !all.contains(&aggregate) {
            all.push(aggregate);
        }
    }
    Ok(if all.is_empty() {
        default.to_vec()
    } else {
        all
    })
}
