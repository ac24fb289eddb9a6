//! The devices that a rule cannot judge, and those that met it before it was saved.

use roost_admin::alarm::{RaisedAlarms, UnjudgedDevice, UnjudgedPage};
use roost_admin::non_empty;
use roost_service::prelude::*;

use crate::audit::Record;
use crate::call::Call;
use crate::respond::{self, HandlerResult};
use crate::route::sorted_page;

/// Lists the devices that a rule cannot judge, those with a fault first. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/alarms/rules/{name}/unjudged",
    operation_id = "listUnjudgedDevices",
    params(
        ("max" = Option<u64>, Query, minimum = 1, maximum = 1000, description = "At most this many; 100 by default"),
        ("cursor" = Option<String>, Query, description = "The cursor of the previous page")),
    responses((status = 200, body = UnjudgedPage), (status = 404), (status = 409), (status = 503))))]
pub(crate) async fn unjudged(call: Call) -> HandlerResult {
    let rule = call.params.get("name");
    let range = sorted_page::range(&call.query, rule)?;
    let page = call.hub().unjudged_devices(rule, range).await?;
    let cursor = sorted_page::cursor(&page, rule);
    let devices = page.items.into_iter().map(|(_, found)| UnjudgedDevice {
        device_id: found.device.to_string(),
        sensor: non_empty(&found.sensor),
        cause: found.fault.kind.name().to_owned(),
        time: (!found.at.is_never()).then(|| found.at.to_iso()),
        detail: found.fault.text,
    });
    respond::document(&UnjudgedPage {
        devices: devices.collect(),
        total: page.total,
        cursor,
    })
}

/// Raises alarms for the devices whose last message is older than a rule, and meets it. Roost extension.
#[cfg_attr(test, utoipa::path(post, path = "/alarms/rules/{name}/raise",
    operation_id = "raiseExistingAlarms",
    responses((status = 200, body = RaisedAlarms), (status = 404), (status = 409), (status = 503))))]
pub(crate) async fn raise(call: Call) -> HandlerResult {
    let work = Box::pin(call.hub().raise_existing_alarms(call.params.get("name")));
    let devices = call.caller().until_revoked(work).await??;
    Record::set_details(&call.request, &format!("devices={devices}"));
    respond::document(&RaisedAlarms { devices })
}
