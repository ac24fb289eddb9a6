//! `/devices/{id}/telemetry`: the stored telemetry of a device or module.

pub(super) mod parameters;
mod series_page;

use actix_web::HttpResponse;
use actix_web::http::header;
use roost_admin::telemetry::{LatestTelemetry, TelemetryPage, TelemetrySeries};
use roost_model::body::decoded_size;
use roost_model::{Identity, Timestamp};
use roost_service::prelude::*;

use self::parameters::{PageParameters, SeriesParameters};
use crate::call::Call;
use crate::dto::EventDocument;
use crate::error::ApiError;
use crate::respond::{self, HandlerResult};
use crate::{headers, offload};

/// The approximate size of an event in JSON, without its record.
const EVENT_OVERHEAD_BYTES: usize = 256;
/// What listing an event's fields costs, compared with only encoding it.
const FIELDS_COST_FACTOR: usize = 16;
/// The headers that tell why a CSV file lacks points.
pub(super) const IGNORED_HEADER: &str = "roost-ignored";
const UNKNOWN_FIELDS_HEADER: &str = "roost-unknown-fields";
pub(super) const CURSOR_HEADER: &str = "roost-cursor";

/// Events of one device or module.
#[cfg(test)]
#[derive(Debug, serde::Serialize, utoipa::ToSchema)]
#[schema(as = TelemetryPage)]
pub(crate) struct PageSchema {
    events: Vec<EventDocument>,
    #[serde(flatten)]
    position: roost_admin::telemetry::TelemetryPosition,
}

#[cfg(test)]
#[derive(Debug, serde::Serialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
struct PageQuery {
    /// Inclusive; ISO 8601 with a zone, or Unix milliseconds
    from: Option<String>,
    /// Exclusive; written like `from`
    to: Option<String>,
    /// `desc` (the default) or `asc`
    order: Option<String>,
    /// At most this many events, 1 to 1,000; 100 by default
    max: Option<u64>,
    /// `Telemetry` by default; may be repeated
    source: Option<Vec<String>>,
    /// From the previous page of the same query
    cursor: Option<String>,
    /// Whether each event lists its `fields`
    fields: Option<bool>,
}

#[cfg(test)]
#[derive(Debug, serde::Serialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
struct SeriesQuery {
    /// A path such as `env.temp`, `[n=temp].v` or `readings[*].t`; up to 16 times
    field: Vec<String>,
    /// Inclusive; ISO 8601 with a zone, or Unix milliseconds
    from: Option<String>,
    /// Exclusive; written like `from`
    to: Option<String>,
    /// From `1s` to `366days`; `1m` by default
    step: Option<String>,
    /// Some of `avg,min,max,sum,count,last`; `avg` by default
    aggregate: Option<String>,
    /// Whether to return only the newest steps and a `cursor`, so that no range is too long
    paged: Option<bool>,
    /// From the previous page of the same query
    cursor: Option<String>,
}

/// Reads a device's stored events. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/devices/{id}/telemetry", operation_id = "getDeviceTelemetry",
    params(PageQuery),
    responses((status = 200, body = PageSchema), (status = 404), (status = 429), (status = 503))))]
pub(crate) async fn device_page(call: Call) -> HandlerResult {
    page(&call, &call.device()?).await
}

/// Reads a module's stored events. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/devices/{id}/modules/{mid}/telemetry", operation_id = "getModuleTelemetry",
    extensions(("x-variant-of" = json!("getDeviceTelemetry")))))]
pub(crate) async fn module_page(call: Call) -> HandlerResult {
    page(&call, &call.module()?).await
}

/// Reads the newest value of each field in a device's last 100 messages. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/devices/{id}/telemetry/latest", operation_id = "getDeviceLatestTelemetry",
    responses((status = 200, body = LatestTelemetry), (status = 404), (status = 429), (status = 503))))]
pub(crate) async fn device_latest(call: Call) -> HandlerResult {
    latest(&call, &call.device()?).await
}

/// Reads the newest value of each field in a module's last 100 messages. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/devices/{id}/modules/{mid}/telemetry/latest",
    operation_id = "getModuleLatestTelemetry",
    extensions(("x-variant-of" = json!("getDeviceLatestTelemetry")))))]
pub(crate) async fn module_latest(call: Call) -> HandlerResult {
    latest(&call, &call.module()?).await
}

/// Aggregates fields of a device's messages in steps of equal length. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/devices/{id}/telemetry/series", operation_id = "getDeviceTelemetrySeries",
    params(SeriesQuery),
    responses(
        (status = 200, content((TelemetrySeries = "application/json"), (String = "text/csv")),
            headers(("roost-ignored" = u64, description = "With CSV: the value of `ignored`"),
                ("roost-cursor" = String, description = "With CSV: the value of `cursor`"),
                ("roost-unknown-fields" = u64, description = "With CSV: the number of `unknownFields`"))),
        (status = 404), (status = 429), (status = 503))))]
pub(crate) async fn device_series(call: Call) -> HandlerResult {
    series(&call, &call.device()?).await
}

/// Aggregates fields of a module's messages in steps of equal length. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/devices/{id}/modules/{mid}/telemetry/series",
    operation_id = "getModuleTelemetrySeries",
    extensions(("x-variant-of" = json!("getDeviceTelemetrySeries")))))]
pub(crate) async fn module_series(call: Call) -> HandlerResult {
    series(&call, &call.module()?).await
}

async fn page(call: &Call, identity: &Identity) -> HandlerResult {
    let parameters = PageParameters::parse(&call.query)?;
    let limit = parameters.limit;
    let with_fields = call.query.flag("fields")?;
    let times = call.history_range(parameters.times.clone());
    let queries = parameters.apply(call.hub().history_queries(identity, times).await?)?;
    let mut events = Vec::new();
    let mut cursor = None;
    let mut retained_from = None;
    for query in &queries {
        if events.len() >= limit {
            cursor = query.first_cursor();
            break;
        }
        let (found, scan) = call
            .hub()
            .history_page(query, limit - events.len(), None)
            .await?;
        events.extend(found.into_iter().map(|event| (query.partition, event)));
        retained_from = scan.retained_from.into_iter().chain(retained_from).min();
        cursor = query.cursor(&scan);
        if cursor.is_some() {
            break;
        }
    }
    let bytes: usize = events
        .iter()
        .map(|(_, event)| decoded_size(&event.record) + EVENT_OVERHEAD_BYTES)
        .sum();
    let decoders = call.hub().context.definitions().decoders.clone();
    let factor = if with_fields { FIELDS_COST_FACTOR } else { 1 };
    respond::large_document(bytes * factor, move || {
        let documents: Result<Vec<_>, _> = events
            .iter()
            .map(|(partition, event)| {
                if with_fields {
                    EventDocument::with_fields(*partition, event, &decoders)
                } else {
                    EventDocument::new(*partition, event)
                }
            })
            .collect();
        let documents = documents.map_err(ApiError::internal)?;
        Ok(TelemetryPage::new(documents, cursor, retained_from))
    })
    .await
}

async fn latest(call: &Call, identity: &Identity) -> HandlerResult {
    let times = call.history_range(Timestamp::NEVER..Timestamp::MAX);
    let values = call.hub().history_latest(identity, times).await?;
    respond::document(&LatestTelemetry::from(&values))
}

async fn series(call: &Call, identity: &Identity) -> HandlerResult {
    let SeriesParameters {
        times,
        empty,
        aggregates,
        page_events,
    } = SeriesParameters::parse(&call.query, call.edge().now())?;
    let times = call.history_range(times);
    let (series, scan, cursor) = if let Some(max_events) = page_events {
        Box::pin(series_page::read(call, identity, times, empty, max_events)).await?
    } else {
        let (series, scan) = call.hub().history_series(identity, times, empty).await?;
        (series, scan, None)
    };
    let wants_csv = headers::accepts(call.headers(), "text/csv");
    // Always offload: even for an empty series, suggesting similar field names takes time.
    let (body, ignored, unknown_fields, cursor) = offload::always(move || {
        let mut document = TelemetrySeries::new(&series, &aggregates, scan.retained_from);
        document.cursor = cursor;
        let body = if wants_csv {
            Ok(document.to_csv(&aggregates).into_bytes())
        } else {
            serde_json::to_vec(&document).map_err(ApiError::internal)
        };
        let unknown_fields = document.unknown_fields.len();
        body.map(|body| (body, document.ignored, unknown_fields, document.cursor))
    })
    .await?;
    if wants_csv {
        let mut response = HttpResponse::Ok();
        if let Some(cursor) = cursor {
            response.insert_header((CURSOR_HEADER, cursor));
        }
        Ok(response
            .insert_header((header::CONTENT_TYPE, "text/csv; charset=utf-8"))
            .insert_header((IGNORED_HEADER, ignored.to_string()))
            .insert_header((UNKNOWN_FIELDS_HEADER, unknown_fields.to_string()))
            .body(body))
    } else {
        Ok(respond::json(body))
    }
}
