//! Acknowledges, clears or adds a note to many open alarms at once.

use std::collections::BTreeSet;

use roost_admin::alarm::{AlarmActionRequest, AlarmActionResult, AlarmReference, SkippedAlarm};
use roost_admin::non_empty;
use roost_model::Timestamp;
use roost_model::alarm::{AlarmAction, AlarmId};
use roost_service::prelude::*;

use super::open::caller_name;
use super::request::{parse_device, parse_time};
use crate::audit::{ChangedItem, Effect, Record};
use crate::call::Call;
use crate::error::ApiError;
use crate::respond::{self, HandlerResult};

/// The maximum number of skipped alarms that an audit record names.
const MAX_AUDITED_REFUSALS: usize = 10;

/// Records that the caller has seen open alarms. Roost extension.
#[cfg_attr(test, utoipa::path(post, path = "/alarms/acknowledge",
    operation_id = "acknowledgeAlarms",
    request_body = AlarmActionRequest,
    responses((status = 200, body = AlarmActionResult), (status = 409), (status = 503))))]
pub(crate) async fn acknowledge(call: Call) -> HandlerResult {
    apply(call, AlarmAction::Acknowledge).await
}

/// Clears open alarms, except those on the silence of a whole device. Roost extension.
#[cfg_attr(test, utoipa::path(post, path = "/alarms/clear",
    operation_id = "clearAlarms",
    extensions(("x-variant-of" = json!("acknowledgeAlarms")))))]
pub(crate) async fn clear(call: Call) -> HandlerResult {
    apply(call, AlarmAction::Clear).await
}

/// Adds a note to open alarms. Roost extension.
#[cfg_attr(test, utoipa::path(post, path = "/alarms/notes",
    operation_id = "addAlarmNote",
    extensions(("x-variant-of" = json!("acknowledgeAlarms")))))]
pub(crate) async fn add_note(call: Call) -> HandlerResult {
    apply(call, AlarmAction::Note).await
}

async fn apply(mut call: Call, action: AlarmAction) -> HandlerResult {
    let request: AlarmActionRequest = call.json().await?;
    let note = request.note.unwrap_or_default();
    let alarms = request
        .alarms
        .into_iter()
        .map(parse_reference)
        .collect::<Result<Vec<_>, _>>()?;
    let mut changed = BTreeSet::new();
    for (id, _) in &alarms {
        if !changed.insert(id.clone()) {
            return Err(ApiError::invalid(format!(
                "the alarm {} is listed twice",
                display_name(id)
            )));
        }
    }
    let by = caller_name(&call)?;
    let mut details = Vec::new();
    if !note.is_empty() {
        details.push(format!("note={note:?}"));
        Record::set_details(&call.request, &details[0]);
    }
    audit_alarms(&call, &changed);
    let refusals = call
        .hub()
        .handle_alarms(alarms, action, (&by, call.customers()), &note)
        .await?;
    if !refusals.is_empty() {
        let first = refusals.iter().take(MAX_AUDITED_REFUSALS);
        details
            .extend(first.map(|(id, refusal)| format!("skipped {}: {refusal}", display_name(id))));
        Record::set_details(&call.request, &details.join("; "));
    }
    let mut skipped = Vec::new();
    for (id, refusal) in refusals {
        changed.remove(&id);
        skipped.push(SkippedAlarm {
            device_id: id.device.to_string(),
            sensor: non_empty(&id.sensor),
            rule: id.rule,
            reason: refusal.to_string(),
        });
    }
    audit_alarms(&call, &changed);
    Record::set_counts(&call.request, changed.len(), skipped.len());
    respond::document(&AlarmActionResult {
        done: changed.len() as u64,
        skipped,
    })
}

fn parse_reference(alarm: AlarmReference) -> Result<(AlarmId, Option<Timestamp>), ApiError> {
    let since = alarm.since.map(|text| parse_time("since", &text));
    let id = AlarmId {
        device: parse_device("deviceId", &alarm.device_id)?,
        rule: alarm.rule,
        sensor: alarm.sensor.unwrap_or_default(),
    };
    Ok((id, since.transpose()?))
}

fn audit_alarms(call: &Call, alarms: &BTreeSet<AlarmId>) {
    let items = alarms.iter().map(|id| ChangedItem {
        effect: Effect::Updated,
        id: display_name(id),
    });
    Record::set_items(&call.request, items.collect());
}

/// Returns a quoted name, because a sensor's may contain spaces.
fn display_name(id: &AlarmId) -> String {
    let name = format!("{}/{:.64}/{:.256}", id.device, id.rule, id.sensor);
    format!("{:?}", name.trim_end_matches('/'))
}
