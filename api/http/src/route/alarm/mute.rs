//! `/alarms/mutes`: the times during which alarms are raised without their events.

use std::collections::BTreeSet;
use std::time::Duration;

use roost_actors::{HubClient, HubError};
use roost_admin::alarm::{AlarmMute, AlarmMuteRequest, MuteWindow};
use roost_admin::non_empty;
use roost_model::alarm::{Acknowledgement, AlarmMute as StoredMute};
use roost_model::codec::Extension;
use roost_model::customer::Customers;
use roost_model::job::Window;
use roost_model::nearest::{Reach, nearest};
use roost_model::telemetry::FleetQuery;
use roost_model::{Action, Timestamp};
use roost_service::prelude::*;
use tokio::time::timeout;

use super::open::caller_name;
use super::request::{parse_device, parse_duration, parse_time};
use crate::audit::{ChangedItem, Effect, Record};
use crate::call::Call;
use crate::error::{ApiError, Code};
use crate::respond::{self, HandlerResult};

/// How long the response to a new mute waits for the check of its sensor.
const CHECK_TIMEOUT: Duration = Duration::from_secs(5);

/// Lists the mutes that have not ended. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/alarms/mutes",
    operation_id = "listAlarmMutes",
    responses((status = 200, body = Vec<AlarmMute>))))]
pub(crate) async fn list(call: Call) -> HandlerResult {
    let mutes = Box::pin(call.hub().effective_mutes(call.customers()))
        .await?
        .by_id
        .into_iter();
    respond::document(&Vec::from_iter(
        mutes.map(|(id, mute)| to_document(id, mute, call.edge().now())),
    ))
}

/// Mutes alarms. A recurring mute, or one of all devices, also needs `write-configurations`. Roost extension.
#[cfg_attr(test, utoipa::path(post, path = "/alarms/mutes",
    operation_id = "muteAlarms",
    request_body = AlarmMuteRequest,
    responses((status = 200, body = AlarmMute), (status = 404), (status = 409), (status = 503))))]
pub(crate) async fn create(mut call: Call) -> HandlerResult {
    let request: AlarmMuteRequest = call.json().await?;
    let author = Acknowledgement::new(&caller_name(&call)?, call.edge().now());
    let mut mute = parse(request, author)?;
    audit(&call, &mute);
    authorize(&call, &mute)?;
    if let Some(customers) = call.customers() {
        let own = call
            .hub()
            .require_own_devices(customers, mute.devices.iter().cloned().collect())
            .await?;
        let owners =
            Customers::new(own.into_values().map(|it| it.customer)).map_err(ApiError::invalid)?;
        mute.author = Acknowledgement::new(&owners.attribute(&mute.author.by), mute.author.at);
        mute.customers = Some(owners).into();
    }
    let id = Box::pin(call.hub().mute_alarms(&mute)).await?;
    Record::set_subject(&call.request, &id.to_string());
    let mut warnings = Vec::new();
    // The mute is stored, so a failed check must not fail the request.
    if call.allows(Action::ReadTwins)
        && call.customers().is_none()
        && let Ok(Ok(warning)) =
            timeout(CHECK_TIMEOUT, Box::pin(check_sensor(call.hub(), &mute))).await
    {
        warnings.extend(warning);
    }
    respond::document(&AlarmMute {
        warnings,
        ..to_document(id, mute, call.edge().now())
    })
}

/// Ends a mute. A recurring mute, or one of all devices, also needs `write-configurations`. Roost extension.
#[cfg_attr(test, utoipa::path(delete, path = "/alarms/mutes/{id}",
    operation_id = "unmuteAlarms",
    responses((status = 204), (status = 404), (status = 503))))]
pub(crate) async fn delete(call: Call) -> HandlerResult {
    let id = call
        .params
        .get("id")
        .parse::<u64>()
        .map_err(|_| ApiError::invalid("the id of a mute must be a whole number"))?;
    let mut mutes = match call.customers() {
        Some(customers) => Box::pin(call.hub().effective_mutes(Some(customers))).await?,
        None => call.hub().alarm_mutes(),
    };
    let mute = mutes.by_id.remove(&id);
    let mute =
        mute.ok_or_else(|| ApiError::new(Code::NOT_FOUND, format!("there is no mute {id}")))?;
    audit(&call, &mute);
    authorize(&call, &mute)?;
    call.hub().unmute_alarms(id).await?;
    respond::no_content()
}

/// A mute of all devices or without an end turns a rule off, so it needs the right to change rules.
fn authorize(call: &Call, mute: &StoredMute) -> Result<(), ApiError> {
    if mute.devices.is_empty() || mute.window().is_some() {
        call.require_whole_hub("your mutes must name devices, and end")?;
        call.require(Action::WriteConfigurations)?;
    }
    Ok(())
}

/// Returns a warning if the mute's sensor seems to be mistyped.
///
/// The sensors of a rule with `per` are known only while they have alarms. Unless all sensors are known, only a name
/// that resembles a known one causes a warning.
async fn check_sensor(hub: &HubClient, mute: &StoredMute) -> Result<Option<String>, HubError> {
    let Some(sensor) = mute.sensor.as_deref() else {
        return Ok(None);
    };
    let mut rules = hub.alarm_rules()?;
    rules.retain(|name, rule| rule.has_sensors() && mute.rule.as_ref().is_none_or(|it| it == name));
    let mut are_all_known = rules.values().all(|rule| rule.measurement().is_some());
    let only_device = mute.devices.first().filter(|_| mute.devices.len() == 1);
    let open = hub.open_alarms(
        mute.rule.as_deref(),
        only_device,
        None,
        FleetQuery::MAX_ROWS,
    );
    let (mut alarms, _) = open.await?;
    alarms.retain(|alarm| mute.devices.is_empty() || mute.devices.contains(&alarm.device));
    let mut known = BTreeSet::from_iter(alarms.into_iter().map(|alarm| alarm.details.sensor));
    let measurements = BTreeSet::from_iter(rules.values().filter_map(|rule| rule.measurement()));
    if !measurements.is_empty() {
        let mut query = FleetQuery::default();
        query.devices.extend(mute.devices.iter().cloned());
        query.range.limit = FleetQuery::MAX_ROWS;
        let page = hub.fleet(query, &Vec::from_iter(measurements)).await?;
        are_all_known &= page.is_complete && page.rows.total == page.rows.items.len() as u64;
        known.extend(page.rows.items.into_iter().map(|(_, row)| row.sensor));
    }
    if known.contains(sensor) {
        return Ok(None);
    }
    let warning = format!("no open alarm or measurement has the sensor {sensor}");
    Ok(
        match nearest(sensor, known.iter().map(String::as_str), Reach::Mistyped) {
            Some(near) => Some(format!("{warning}, did you mean {near}?")),
            None => are_all_known.then_some(warning),
        },
    )
}

fn parse(request: AlarmMuteRequest, author: Acknowledgement) -> Result<StoredMute, ApiError> {
    for (field, is_empty) in [
        (
            "deviceIds",
            request.device_ids.as_ref().is_some_and(Vec::is_empty),
        ),
        ("rule", request.rule.as_deref() == Some("")),
    ] {
        if is_empty {
            return Err(ApiError::invalid(format!(
                "{field} is empty: omit it to mute all"
            )));
        }
    }
    let until = match (request.until, request.duration, &request.window) {
        (Some(text), None, None) => parse_time("until", &text)?,
        (None, Some(text), None) => author.at.saturating_add(parse_duration("duration", &text)?),
        (None, None, Some(_)) => Timestamp::MAX,
        _ => {
            return Err(ApiError::invalid(
                "a mute needs either until or duration, or else a window",
            ));
        }
    };
    let window = request.window.map(|it| Window {
        days: it.days,
        from: it.from,
        to: it.to,
        time_zone: it.time_zone,
        time_zone_tag: None,
    });
    let ids = request.device_ids.iter().flatten();
    Ok(StoredMute {
        devices: ids
            .map(|id| parse_device("deviceIds", id))
            .collect::<Result<_, _>>()?,
        customers: Extension::default(),
        rule: request.rule,
        sensor: request.sensor,
        until,
        author,
        window: Extension(window.into_iter().collect()),
        note: request.note.unwrap_or_default().trim().to_owned(),
    })
}

fn audit(call: &Call, mute: &StoredMute) {
    let time = match mute.window() {
        Some(window) => format!("window={}", serde_json::json!(window)),
        None => format!("until={}", mute.until.to_iso()),
    };
    let details = format!(
        "{time}; rule={:?}; sensor={:?}; note={:?}",
        mute.rule.as_deref().unwrap_or("*"),
        mute.sensor.as_deref().unwrap_or("*"),
        mute.note
    );
    Record::set_details(&call.request, &details);
    let items = mute.devices.iter().map(|device| ChangedItem {
        effect: Effect::Updated,
        id: device.to_string(),
    });
    Record::set_items(&call.request, items.collect());
}

fn to_document(id: u64, mute: StoredMute, now: Timestamp) -> AlarmMute {
    AlarmMute {
        id,
        until: mute.active_until(now).map(Timestamp::to_iso),
        window: mute.window().cloned().map(|it| MuteWindow {
            days: it.days,
            from: it.from,
            to: it.to,
            time_zone: it.time_zone,
        }),
        device_ids: mute.devices.iter().map(ToString::to_string).collect(),
        rule: mute.rule,
        sensor: mute.sensor,
        note: non_empty(&mute.note),
        created_by: mute.author.by,
        created_time: mute.author.at.to_iso(),
        warnings: Vec::new(),
    }
}
