//! `/alarms`: the open alarms, and their acknowledgement.

use roost_admin::alarm::{Alarm, AlarmPage};
use roost_model::alarm::{AlarmFilter, AlarmId, AlarmMutes, AlarmRecord};
use roost_model::{DeviceId, Timestamp};
use roost_service::prelude::*;

use super::filter::Filter;
use super::{document, request};
use crate::audit::Record;
use crate::call::Call;
use crate::error::ApiError;
use crate::respond::{self, HandlerResult};
use crate::route::sorted_page;

/// Lists the open alarms. Roost extension.
///
/// `devicePrefix`, `acknowledged`, `severity` and `latest` imply `order=urgency`, and so does a role that is
/// limited to customers.
#[cfg_attr(test, utoipa::path(get, path = "/alarms", operation_id = "listAlarms",
    params(
        ("rule" = Option<String>, Query, description = "Only the alarms of this rule"),
        ("device" = Option<String>, Query, description = "Only the alarms of this device"),
        ("devicePrefix" = Option<String>, Query, description = "Only those of the devices whose ids begin with this"),
        ("order" = Option<String>, Query, description = "`urgency`: unacknowledged, then critical, then newest first"),
        ("acknowledged" = Option<bool>, Query, description = "Only acknowledged alarms, or only the others"),
        ("severity" = Option<String>, Query, description = "Only `warning` or only `critical`"),
        ("latest" = Option<bool>, Query, description = "Adds `latestValues`, if the caller may read all events"),
        ("max" = Option<u64>, Query, minimum = 1, maximum = 1000, description = "At most this many; 100 by default"),
        ("cursor" = Option<String>, Query, description = "The cursor of the previous page")),
    responses((status = 200, body = AlarmPage), (status = 404), (status = 409), (status = 503))))]
pub(crate) async fn list(call: Call) -> HandlerResult {
    let filter = Filter::parse(&call.query)?;
    let query = &call.query;
    let order = query.get("order")?;
    if let Some(other) = order.filter(|order| !order.eq_ignore_ascii_case("urgency")) {
        return Err(ApiError::unknown_value("order", other, &["urgency"]));
    }
    let severity = query
        .get("severity")?
        .map(request::parse_severity)
        .transpose()?;
    let is_acknowledged = query
        .get("acknowledged")?
        .is_some()
        .then_some(query.flag("acknowledged")?);
    let prefix = filter.device_prefix;
    let is_filtered = severity.is_some() || is_acknowledged.is_some() || !prefix.is_empty();
    if query.flag("latest")? || order.is_some() || is_filtered || call.customers().is_some() {
        let filter = AlarmFilter {
            customers: call.customers().cloned().into(),
            rule: filter.rule.map(str::to_owned),
            device: filter.device,
            severity,
            is_acknowledged,
        };
        return Box::pin(list_by_urgency(&call, filter, prefix)).await;
    }
    let after = filter.position(parse_position)?;
    let device = filter.device.as_ref();
    let read = call
        .hub()
        .open_alarms(filter.rule, device, after, filter.limit);
    let (alarms, last) = read.await?;
    let mut page = AlarmPage {
        cursor: last.map(|last| filter.cursor(&format_position(&last.id()))),
        ..AlarmPage::default()
    };
    let (mutes, now) = (call.hub().alarm_mutes(), call.edge().now());
    page.alarms = alarms
        .into_iter()
        .map(|record| open_alarm(record, &mutes, now))
        .collect();
    respond::document(&page)
}

async fn list_by_urgency(call: &Call, filter: AlarmFilter, device_prefix: &str) -> HandlerResult {
    let range = sorted_page::range(&call.query, "urgency")?;
    let with_latest = call.query.flag("latest")? && call.require_all_events("latest").is_ok();
    let found = call
        .hub()
        .urgent_alarms(filter, device_prefix, range, with_latest)
        .await?;
    let (mutes, now) = (call.hub().alarm_mutes(), call.edge().now());
    let mut page = AlarmPage {
        cursor: sorted_page::cursor(&found, "urgency"),
        total: Some(found.total),
        ..AlarmPage::default()
    };
    for (_, (record, latest)) in found.items {
        let mut alarm = open_alarm(record, &mutes, now);
        if let Some(latest) = latest {
            alarm.latest_time = Some(latest.message_at.to_iso());
            alarm.latest_values = latest.values.to_json().into_iter().collect();
        }
        page.alarms.push(alarm);
    }
    respond::document(&page)
}

fn open_alarm(record: AlarmRecord, mutes: &AlarmMutes, now: Timestamp) -> Alarm {
    let muted_until = mutes.until(&record.id(), now);
    let mut alarm = document::alarm(record);
    alarm.muted_until = muted_until.map(Timestamp::to_iso);
    alarm
}

/// Formats a cursor. An empty sensor is omitted.
fn format_position(id: &AlarmId) -> String {
    let separator = if id.sensor.is_empty() { "" } else { "/" };
    format!("{}/{}{separator}{}", id.device, id.rule, id.sensor)
}

fn parse_position(text: &str) -> Option<AlarmId> {
    let (device, rest) = text.split_once('/')?;
    let (rule, sensor) = rest.split_once('/').unwrap_or((rest, ""));
    Some(AlarmId {
        device: DeviceId::parse(device).ok()?,
        rule: rule.to_owned(),
        sensor: sensor.to_owned(),
    })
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
        (status = 409),
        (status = 412, description = "The open alarm was raised at another time than `since`"),
        (status = 503))))]
pub(crate) async fn acknowledge(call: Call) -> HandlerResult {
    let device = call.device_id()?;
    let rule = call.params.get("name");
    let since = call.query.time("since")?;
    let by = caller_name(&call)?;
    let stored = call
        .hub()
        .acknowledge_alarm(&device, rule, (&by, call.own.get(&device)), since)
        .await?;
    let alarm = open_alarm(stored, &call.hub().alarm_mutes(), call.edge().now());
    Record::set_details(&call.request, &format!("since={}", alarm.since));
    respond::document(&alarm)
}

/// Names a policy or a user. A user's own name comes after the subject, because users can choose it.
pub(super) fn caller_name(call: &Call) -> Result<String, ApiError> {
    let principal = call
        .principal
        .as_ref()
        .ok_or_else(|| ApiError::internal("the request has no caller"))?;
    Ok(match principal.user() {
        None => format!("policy {}", principal.policy),
        Some(user) if user.name.is_empty() => format!("user {}", user.subject),
        Some(user) => format!("user {} ({})", user.subject, user.name),
    })
}
