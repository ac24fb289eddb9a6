//! `/alarms`: the open alarms, and their acknowledgement.

use roost_admin::alarm::{Alarm, AlarmPage};
use roost_edge::Principal;
use roost_model::DeviceId;

use super::document;
use super::filter::{self, Filter};
use crate::audit::Record;
use crate::call::Call;
use crate::error::ApiError;
use crate::respond::{self, HandlerResult};

/// Lists the open alarms. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/alarms", operation_id = "listAlarms",
    params(
        ("rule" = Option<String>, Query, description = "Only the alarms of this rule"),
        ("device" = Option<String>, Query, description = "Only the alarms of this device"),
        ("max" = Option<u64>, Query, minimum = 1, maximum = 1000, description = "At most this many; 100 by default"),
        ("cursor" = Option<String>, Query, description = "The cursor of the previous page")),
    responses((status = 200, body = AlarmPage), (status = 404), (status = 503))))]
pub(crate) async fn list(call: Call) -> HandlerResult {
    let filter = Filter::parse(&call.query)?;
    let after = filter.position(|text| {
        let (device, rule) = text.rsplit_once('/')?;
        Some((DeviceId::parse(device).ok()?, rule.to_owned()))
    })?;
    let device = filter.device.as_ref();
    let read = call
        .hub()
        .open_alarms(filter.rule, device, after, filter.limit);
    let (alarms, last) = read.await?;
    let mut page = AlarmPage::default();
    page.cursor = last.map(|last| filter.cursor(&format!("{}/{}", last.device, last.rule)));
    page.alarms = alarms.into_iter().map(document::alarm).collect();
    respond::document(&page)
}

/// Records that the caller has seen an open alarm. Roost extension.
///
/// The alarm stays open. If it is already acknowledged, the first acknowledgement stays.
#[cfg_attr(test, utoipa::path(post, path = "/alarms/rules/{name}/devices/{id}/acknowledge",
    operation_id = "acknowledgeAlarm",
    params(("since" = Option<String>, Query, description = "Only if the open alarm was raised at this time")),
    responses(
        (status = 200, body = Alarm),
        (status = 404, description = "The device has no open alarm of this rule"),
        (status = 409, description = "The cluster's upgrade is not finished"),
        (status = 412, description = "The open alarm was raised at another time than `since`"),
        (status = 503))))]
pub(crate) async fn acknowledge(call: Call) -> HandlerResult {
    let device = call.device_id()?;
    let rule = call.params.get("name");
    let since = filter::time(&call.query, "since")?;
    let by = call.principal.as_ref().map(display_name);
    let by = by.ok_or_else(|| ApiError::internal("an acknowledgement has no caller"))?;
    let stored = call
        .hub()
        .acknowledge_alarm(&device, rule, &by, since)
        .await?;
    let alarm: Alarm = document::alarm(stored);
    Record::set_details(&call.request, &format!("since={}", alarm.since));
    respond::document(&alarm)
}

/// Names a policy or a user. A user's own name comes after the subject, because users can choose it.
fn display_name(principal: &Principal) -> String {
    match principal.user() {
        None => format!("policy {}", principal.policy),
        Some(user) if user.name.is_empty() => format!("user {}", user.subject),
        Some(user) => format!("user {} ({})", user.subject, user.name),
    }
}
