//! `/measurements/{name}/summaries`: what is stored for a kept measurement.

use roost_admin::measurement::{ErasedSummaries, SummaryStatus};
use roost_model::time::Zone;
use roost_model::{DeviceId, Timestamp};
use roost_service::prelude::*;

use super::report::parse_times;
use crate::audit::Record;
use crate::call::Call;
use crate::error::ApiError;
use crate::respond::{self, HandlerResult};

/// Reads the size and the progress of a kept measurement's summaries. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/measurements/{name}/summaries", operation_id = "getSummaryStatus",
    responses((status = 200, body = SummaryStatus), (status = 404), (status = 503))))]
pub(crate) async fn status(call: Call) -> HandlerResult {
    let status = Box::pin(call.hub().summary_status(call.params.get("name"))).await?;
    let now = call.edge().now();
    respond::document(&SummaryStatus {
        bytes: status.bytes,
        oldest: status.oldest.map(Timestamp::to_iso),
        lag_seconds: status
            .pending_since
            .map_or(0, |it| now.since(it).as_secs().max(1)),
    })
}

/// Erases a device's summaries, also after its deletion. Its events stay until they expire. Roost extension.
#[cfg_attr(test, utoipa::path(delete, path = "/measurements/{name}/summaries", operation_id = "forgetSummaries",
    params(
        ("device" = String, Query, description = "The device's id"),
        ("from" = Option<String>, Query, description = "Inclusive; a date in UTC, ISO 8601 with a zone, or Unix milliseconds"),
        ("to" = Option<String>, Query, description = "Exclusive; written like `from`")),
    responses((status = 200, body = ErasedSummaries), (status = 404), (status = 409), (status = 503))))]
pub(crate) async fn forget(call: Call) -> HandlerResult {
    let device = call
        .query
        .get("device")?
        .ok_or_else(|| ApiError::invalid("device must be given"))?;
    let device =
        DeviceId::parse(device).map_err(|error| ApiError::invalid(format!("device: {error}")))?;
    let times = parse_times(&call.query, &Zone::default())?;
    let bound = |name| {
        call.query
            .get(name)
            .map(|it| it.map(|time| format!(" {name} {time}")).unwrap_or_default())
    };
    Record::set_details(
        &call.request,
        &format!("{device}{}{}", bound("from")?, bound("to")?),
    );
    let erased = Box::pin(
        call.hub()
            .forget_summaries(call.params.get("name"), device, times),
    )
    .await?;
    respond::document(&ErasedSummaries { erased })
}
