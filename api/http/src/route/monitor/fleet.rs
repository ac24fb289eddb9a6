//! `/fleet`: the latest values and the open alarms of many devices.

use std::cmp::Reverse;
use std::time::Duration;

use actix_web::HttpResponse;
use actix_web::http::header::CONTENT_TYPE;
use roost_admin::fleet::{FleetDevice, FleetField, FleetPage, FleetValue};
use roost_admin::non_empty;
use roost_model::telemetry::{self, FleetOrder, FleetQuery, SensorRow, spreadsheet_file};
use roost_model::{DeviceId, ErrorCode};
use roost_service::prelude::*;
use tokio::time::{sleep, timeout};

use super::device_telemetry::CURSOR_HEADER;
use crate::call::Call;
use crate::error::ApiError;
use crate::respond::{self, HandlerResult};
use crate::route::sorted_page;
use crate::{headers, offload};

/// How long a request for CSV, which cannot mark a page as incomplete, waits for older messages to be read.
const CSV_TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The approximate size of a value in JSON, with its name and time.
const CELL_BYTES: usize = 128;

/// Lists devices with their latest values and open alarms. It also needs `read-events`. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/fleet/values",
    operation_id = "getFleetValues",
    params(
        ("field" = Option<Vec<String>>, Query, description = "A field, named as in a device's history; up to 16 times"),
        ("measurement" = Option<Vec<String>>, Query, description = "A measurement, with a row for each sensor; counts like `field`"),
        ("where" = Option<String>, Query, description = "A condition on devices, as in a twin query"),
        ("device" = Option<Vec<String>>, Query, description = "Only this device; may be repeated"),
        ("alarms" = Option<bool>, Query, description = "Only devices with an open alarm"),
        ("sort" = Option<String>, Query,
            description = "`deviceId` (the default), `alarms`, `lastMessageTime`, `values.NAME` for a `field`, or `readings.NAME`"),
        ("descending" = Option<bool>, Query, description = "Reverses the order"),
        ("max" = Option<u64>, Query, minimum = 1, maximum = 1000, description = "At most this many; 100 by default"),
        ("cursor" = Option<String>, Query, description = "The cursor of the previous page")),
    responses(
        (status = 200, content((FleetPage = "application/json"), (String = "text/csv")),
            headers(("roost-cursor" = String, description = "With CSV: the value of `cursor`"))),
        (status = 409), (status = 429), (status = 503))))]
pub(crate) async fn values(call: Call) -> HandlerResult {
    call.require_all_events("the table of the fleet")?;
    let (query, order_name) = parse_query(&call)?;
    let measurements = Vec::from_iter(call.query.all("measurement").map(str::to_owned));
    let wants_csv = headers::accepts(call.headers(), "text/csv");
    let found = if wants_csv {
        read_complete(&call, &query, &measurements).await?
    } else {
        call.hub().fleet(query.clone(), &measurements).await?
    };
    let cursor = sorted_page::cursor(&found.rows, &order_name);
    let (rows, names) = (found.rows.items, query.fields);
    if wants_csv {
        let mut response = HttpResponse::Ok();
        if let Some(cursor) = cursor {
            response.insert_header((CURSOR_HEADER, cursor));
        }
        let units = measurements
            .iter()
            .map(|name| Ok(call.hub().measurement(name)?.unit));
        let units = units.collect::<Result<Vec<_>, ApiError>>()?;
        let csv = offload::always(move || {
            Ok(to_csv(
                rows.into_iter().map(|(_, row)| row),
                &names,
                &measurements,
                &units,
            ))
        })
        .await?;
        return Ok(response
            .insert_header((CONTENT_TYPE, "text/csv; charset=utf-8"))
            .body(csv));
    }
    let (total, complete, time) = (
        found.rows.total,
        found.is_complete,
        call.edge().now().to_iso(),
    );
    respond::large_document(
        rows.len() * (names.len() + measurements.len() + 1) * CELL_BYTES,
        move || {
            let devices = rows
                .into_iter()
                .map(|(_, row)| to_document(row, &names, &measurements))
                .collect();
            Ok(FleetPage {
                devices,
                total,
                complete,
                time,
                cursor,
            })
        },
    )
    .await
}

/// Lists the fields in recent messages, the most common first. It also needs `read-events`. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/fleet/fields",
    operation_id = "listFleetFields",
    params(("where" = Option<String>, Query, description = "A condition on devices, as in a twin query")),
    responses((status = 200, body = Vec<FleetField>), (status = 409), (status = 429), (status = 503))))]
pub(crate) async fn fields(call: Call) -> HandlerResult {
    call.require_all_events("the list of fields")?;
    let (mut query, _) = parse_query(&call)?;
    query.lists_fields = true;
    let found = call
        .hub()
        .fleet(query.clone(), &[])
        .await?
        .fields
        .into_iter();
    let varying = call.hub().varying_fields(query).await?;
    let mut listed = Vec::from_iter(found.map(|(name, field)| FleetField {
        varies: varying.contains(&name),
        name,
        devices: field.devices,
        numeric: field.is_numeric,
    }));
    listed.sort_by_key(|field| Reverse(field.devices));
    respond::document(&listed)
}

/// Returns the query, and the name of its order for cursors.
fn parse_query(call: &Call) -> Result<(FleetQuery, String), ApiError> {
    let query = &call.query;
    let names = Vec::from_iter(query.all("field").map(str::to_owned));
    let sort = query.get("sort")?.unwrap_or("deviceId");
    let fields = query.all("field").map(|name| ("values.", name));
    let mut columns = fields.chain(query.all("measurement").map(|name| ("readings.", name)));
    let column = columns.position(|(prefix, name)| sort.strip_prefix(prefix) == Some(name));
    let order = match (sort, column) {
        (_, Some(index)) => FleetOrder::Field(index),
        ("deviceId", _) => FleetOrder::Device,
        ("alarms", _) => FleetOrder::Alarms,
        ("lastMessageTime", _) => FleetOrder::LastMessage,
        _ => {
            let known = [
                "deviceId",
                "alarms",
                "lastMessageTime",
                "values.NAME for a requested field",
                "readings.NAME for a requested measurement",
            ];
            return Err(ApiError::unknown_value("sort", sort, &known));
        }
    };
    let is_descending = query.flag("descending")?;
    let order_name = format!("{sort}/{is_descending}");
    let devices: Result<Vec<_>, _> = query.all("device").map(DeviceId::parse).collect();
    let parsed = FleetQuery {
        fields: names,
        customers: call.customers().cloned().into(),
        condition: query.get("where")?.unwrap_or_default().to_owned(),
        devices: devices.map_err(|error| ApiError::invalid(format!("device: {error}")))?,
        only_with_alarms: query.flag("alarms")?,
        order,
        is_descending,
        range: sorted_page::range(query, &order_name)?,
        lists_fields: false,
    };
    Ok((parsed, order_name))
}

async fn read_complete(
    call: &Call,
    query: &FleetQuery,
    measurements: &[String],
) -> Result<telemetry::FleetPage<SensorRow>, ApiError> {
    let work = Box::pin(async {
        loop {
            let page = call.hub().fleet(query.clone(), measurements).await?;
            if page.is_complete {
                return Ok::<_, ApiError>(page);
            }
            sleep(POLL_INTERVAL).await;
        }
    });
    let result = call
        .caller()
        .until_revoked(timeout(CSV_TIMEOUT, work))
        .await?;
    let text = "the hub has not found all values yet: repeat the request";
    result.map_err(|_| ApiError::new(ErrorCode::ServiceUnavailable, text))?
}

fn to_document(found: SensorRow, fields: &[String], measurements: &[String]) -> FleetDevice {
    let (row, last) = (&found.row, found.row.last_message_at);
    let by_name = |names: &[String], first: usize| {
        let cells = names
            .iter()
            .zip(&row.values[first..])
            .filter_map(|(name, found)| {
                let found = found.as_ref()?;
                let invalid = found.invalid.0.first();
                let cell = FleetValue {
                    invalid_time: invalid.map(|(time, _)| time.to_iso()),
                    invalid_cause: invalid.map(|(_, cause)| cause.clone()),
                    value: serde_json::from_str(&found.json).ok()?,
                    time: found.at.to_iso(),
                    module_id: found
                        .module
                        .as_ref()
                        .map(|module| module.as_str().to_owned()),
                };
                Some((name.clone(), cell))
            });
        cells.collect()
    };
    FleetDevice {
        device_id: row.device.to_string(),
        label: found.label,
        sensor: non_empty(found.sensor),
        last_message_time: (!last.is_never()).then(|| last.to_iso()),
        open_alarms: row.alarms.all,
        critical_alarms: row.alarms.critical,
        unacknowledged_alarms: row.alarms.unacknowledged,
        values: by_name(fields, 0),
        readings: (!measurements.is_empty()).then(|| by_name(measurements, fields.len())),
    }
}

fn to_csv(
    rows: impl Iterator<Item = SensorRow>,
    fields: &[String],
    measurements: &[String],
    units: &[String],
) -> String {
    let headings = FleetDevice::columns(fields, measurements);
    let rows =
        rows.map(|row| to_document(row, fields, measurements).cells(fields, measurements, units));
    spreadsheet_file(headings.iter().map(String::as_str), rows)
}
