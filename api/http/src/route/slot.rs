//! `/admin/backup/slots`: manages backup slots and reads their log entries. A slot retains the partitions' log entries
//! until a continuous backup has read them.

use std::time::Duration;

use actix_web::web::Bytes;
use futures::stream;
use roost_admin::slot::{Slot, SlotRequest};
use roost_cluster::{EntryDigest, LogField, SlotStatus};
use roost_model::Timestamp;
use roost_model::codec::Extension;

use super::backup;
use crate::audit::Record;
use crate::call::Call;
use crate::error::ApiError;
use crate::respond::{self, HandlerResult};

const MAX_WAIT_SECONDS: u64 = 30;

/// Lists the slots of continuous backups, ordered by name. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/admin/backup/slots", operation_id = "listSlots",
    responses((status = 200, body = Vec<Slot>), (status = 503))))]
pub(crate) async fn list(call: Call) -> HandlerResult {
    let hub = call.edge().cluster_hub().clone();
    let slots = call
        .on_cluster(|_| async move { hub.slots().await })
        .await??;
    respond::document(&Vec::from_iter(slots.into_iter().map(to_document)))
}

/// Reads a slot. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/admin/backup/slots/{name}", operation_id = "getSlot",
    responses((status = 200, body = Slot), (status = 404), (status = 409), (status = 503))))]
pub(crate) async fn get(call: Call) -> HandlerResult {
    let hub = call.edge().cluster_hub().clone();
    let name = call.params.get("name").to_owned();
    let slot = call
        .on_cluster(|_| async move { hub.slot(&name).await })
        .await??;
    respond::document(&to_document(slot))
}

/// Creates a slot or takes it over. With `timeline`, renews and advances it. Roost extension.
#[cfg_attr(test, utoipa::path(put, path = "/admin/backup/slots/{name}", operation_id = "putSlot",
    request_body = SlotRequest,
    responses(
        (status = 200, body = Slot),
        (status = 404), (status = 409),
        (status = 403, description = "The hub has `backup.max_slots` slots"),
        (status = 412, description = "The slot is lost, or the hub has another timeline"),
        (status = 503))))]
pub(crate) async fn put(mut call: Call) -> HandlerResult {
    let request: SlotRequest = call.json().await?;
    let hub = call.edge().cluster_hub().clone();
    let name = call.params.get("name").to_owned();
    let Some(timeline) = request
        .timeline
        .as_deref()
        .map(parse_timeline)
        .transpose()?
    else {
        if !request.positions.is_empty() || request.replicated_time.is_some() {
            return Err(ApiError::invalid(
                "positions and replicatedTime need a timeline",
            ));
        }
        let acquire = async move { hub.acquire_slot(&name, &request.holder).await };
        return respond::document(&to_document(call.on_cluster(|_| acquire).await??));
    };
    let time = request
        .replicated_time
        .as_deref()
        .map(Timestamp::parse_iso)
        .transpose();
    let time =
        time.map_err(|error| ApiError::invalid(format!("invalid replicatedTime: {error}")))?;
    let advance = async move {
        hub.advance_slot(&name, &request.holder, timeline, &request.positions, time)
            .await
    };
    let slot = call.on_cluster(|_| advance).await??;
    // Discard the audit record, because frequent renewals would displace real changes from the audit log.
    Record::take(&call.request);
    respond::document(&to_document(slot))
}

/// Deletes a slot, which frees the log that it retains. Roost extension.
#[cfg_attr(test, utoipa::path(delete, path = "/admin/backup/slots/{name}", operation_id = "deleteSlot",
    responses((status = 204), (status = 404), (status = 409), (status = 503))))]
pub(crate) async fn delete(call: Call) -> HandlerResult {
    let hub = call.edge().cluster_hub().clone();
    let name = call.params.get("name").to_owned();
    call.on_cluster(|_| async move { hub.delete_slot(&name).await })
        .await??;
    respond::no_content()
}

/// Stops reporting that the hub has no slot, until it has had one again. Roost extension.
///
/// Refused with 400 while the hub has a slot.
#[cfg_attr(test, utoipa::path(delete, path = "/admin/backup/warning", operation_id = "dismissMissingSlot",
    responses((status = 204), (status = 503))))]
pub(crate) async fn dismiss(call: Call) -> HandlerResult {
    let hub = call.edge().cluster_hub().clone();
    call.on_cluster(|_| async move { hub.dismiss_missing_slot().await })
        .await??;
    respond::no_content()
}

/// Reads a page of a partition's log, for `roost backup --follow`. Roost extension.
///
/// The body is framed like that of `/admin/backup/hub`.
#[cfg_attr(test, utoipa::path(get, path = "/admin/backup/partitions/{p}/log", operation_id = "backUpLog",
    params(
        ("slot" = String, Query, description = "The slot that retains the entries"),
        ("timeline" = String, Query, description = "The slot's timeline"),
        ("from" = u64, Query, description = "The index of the first entry"),
        ("wait" = Option<u64>, Query, description = "Seconds to wait for that entry, at most 30; 0 when absent"),
        ("previous" = Option<u64>, Query, description = "The index of the last command that the subscriber has"),
        ("hash" = Option<u64>, Query, description = "The XXH64 of that command; a mismatch ends the timeline")),
    responses(
        (status = 200, content_type = "application/octet-stream"),
        (status = 404), (status = 409),
        (status = 412, description = "The slot is lost, or the hub has another timeline"),
        (status = 503))))]
pub(crate) async fn log(call: Call) -> HandlerResult {
    let partition = call.partition()?;
    let slot = required(&call, "slot")?.to_owned();
    let timeline = parse_timeline(required(&call, "timeline")?)?;
    required(&call, "from")?;
    let from = call.query.number("from", 1..=u64::MAX, 1)?;
    let wait = Duration::from_secs(call.query.number("wait", 0..=MAX_WAIT_SECONDS, 0)?);
    let mut extension = Extension::default();
    if call.query.get("previous")?.is_some() || call.query.get("hash")?.is_some() {
        required(&call, "previous").and(required(&call, "hash"))?;
        extension.0.push(LogField::Previous(EntryDigest {
            index: call.query.number("previous", 0..=from - 1, 0)?,
            hash: call.query.number("hash", 0..=u64::MAX, 0)?,
        }));
    }
    let hub = call.edge().cluster_hub().clone();
    let read = Box::pin(async move {
        hub.read_log_with(partition, &slot, timeline, from, wait, extension)
            .await
    });
    let page = call.on_cluster(|_| read).await??;
    Ok(backup::respond(
        &call,
        stream::iter([page.encode(), Bytes::new()]),
    ))
}

fn required<'a>(call: &'a Call, name: &str) -> Result<&'a str, ApiError> {
    call.query
        .get(name)?
        .ok_or_else(|| ApiError::invalid(format!("the parameter {name} is missing")))
}

fn parse_timeline(text: &str) -> Result<u128, ApiError> {
    let timeline = u128::from_str_radix(text, 16)
        .ok()
        .filter(|_| text.len() == 32);
    timeline.ok_or_else(|| ApiError::invalid("invalid timeline: expected 32 hexadecimal digits"))
}

fn to_document(status: SlotStatus) -> Slot {
    Slot {
        name: status.name,
        timeline: format!("{:032x}", status.timeline),
        holder: status.holder,
        positions: status.positions,
        replicated_time: status.replicated_at.map(Timestamp::to_iso),
        lag_seconds: status.lag.as_secs(),
        in_use: status.is_in_use,
        lost: status.lost,
    }
}
