//! `/admin/routing/health`: the health of routing endpoints.

use std::time::{Duration, UNIX_EPOCH};

use roost_actors::RouteWorkerReport;
use roost_admin::{
    EndpointDeadLetter, EndpointHealth, EndpointPartition, HealthStatus, RoutingHealth,
};
use roost_model::routing::{Health, SetAside};
use roost_model::{Action, Timestamp};
use roost_service::prelude::*;
use serde::Serialize;
use serde_json::Value;

use crate::call::Call;
use crate::respond::{self, HandlerResult};

/// The Unix time at the end of the year 9999, the latest time that an HTTP date can express.
const MAX_HTTP_DATE_SECONDS: u64 = 253_402_300_799;

/// The text that callers other than owners see instead of a delivery's failure reason, which can quote the endpoint's
/// URL or response.
pub(super) const WITHHELD_REASON: &str = "only an owner can read the reason";

/// Reports the health of each routing endpoint. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/admin/routing/health", operation_id = "getRoutingHealth",
    responses((status = 200, body = RoutingHealth), (status = 503))))]
pub(crate) async fn get(call: Call) -> HandlerResult {
    let mut value = Vec::new();
    for mut endpoint in call.hub().routing_health().await? {
        Box::pin(call.hub().omit_expired_dead_letters(&mut endpoint.workers)).await?;
        value.push(endpoint_health(endpoint));
    }
    let routing = call.hub().routing();
    for health in &mut value {
        if let Some((kind, _)) = routing.document.endpoints.get(&health.endpoint_id) {
            health.kind = variant_name(kind);
        }
    }
    if !call.allows(Action::ManageHub) {
        value.iter_mut().for_each(withhold_reasons);
    }
    respond::document(&RoutingHealth { value })
}

fn withhold_reasons(endpoint: &mut EndpointHealth) {
    let reasons = endpoint
        .partitions
        .iter_mut()
        .flat_map(|partition| &mut partition.dead_letters)
        .map(|letter| &mut letter.reason)
        .chain(&mut endpoint.last_known_error_reason);
    for reason in reasons {
        WITHHELD_REASON.clone_into(reason);
    }
}

fn endpoint_health(endpoint: roost_service::EndpointHealth) -> EndpointHealth {
    let records = || endpoint.workers.iter().map(|worker| &worker.record);
    let failure = records()
        .filter_map(|record| record.last_failure.as_ref())
        .max_by_key(|(at, _)| *at);
    EndpointHealth {
        health_status: match endpoint.health {
            Health::Unknown => HealthStatus::Unknown,
            Health::Healthy => HealthStatus::Healthy,
            Health::Degraded => HealthStatus::Degraded,
            Health::Unhealthy => HealthStatus::Unhealthy,
            Health::Dead => HealthStatus::Dead,
        },
        last_known_error: failure.map(|(_, failure)| variant_name(failure.kind)),
        last_known_error_time: http_date(failure.map(|(at, _)| *at)),
        last_successful_send_attempt_time: http_date(
            records().map(|record| record.last_success_at).max(),
        ),
        last_send_attempt_time: http_date(records().map(|record| record.last_attempt_at).max()),
        last_known_error_reason: failure.map(|(_, failure)| failure.reason.clone()),
        kind: variant_name(endpoint.kind),
        is_paused: endpoint.is_paused,
        partitions: endpoint
            .workers
            .into_iter()
            .enumerate()
            .map(endpoint_partition)
            .collect(),
        endpoint_id: endpoint.name,
    }
}

fn endpoint_partition((partition, report): (usize, RouteWorkerReport)) -> EndpointPartition {
    let record = report.record;
    let letters = record.set_aside.into_iter();
    EndpointPartition {
        partition,
        next_sequence_number: record.next.get(),
        backlog: report.backlog,
        waiting_since: report.waiting_since.map(Timestamp::to_iso),
        failing_since: record.failing_since.map(Timestamp::to_iso),
        lost_count: record.lost_count,
        dead_letter_count: record.set_aside_count,
        dead_letters: letters
            .map(|letter| dead_letter(partition, letter))
            .collect(),
    }
}

pub(super) fn dead_letter(partition: usize, letter: SetAside) -> EndpointDeadLetter {
    EndpointDeadLetter {
        event: format!("{partition}-{}", letter.sequence),
        time: letter.at.to_iso(),
        reason: letter.reason,
    }
}

/// Returns the JSON name of a variant without fields.
pub(super) fn variant_name(variant: impl Serialize) -> String {
    match serde_json::to_value(variant) {
        Ok(Value::String(name)) => name,
        _ => String::new(),
    }
}

fn http_date(time: Option<Timestamp>) -> Option<String> {
    let seconds = time
        .filter(|time| !time.is_never())?
        .as_secs()
        .min(MAX_HTTP_DATE_SECONDS);
    Some(httpdate::fmt_http_date(
        UNIX_EPOCH + Duration::from_secs(seconds),
    ))
}
