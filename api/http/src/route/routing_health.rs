//! `/admin/routing/health`: how each endpoint fares.

use std::time::{Duration, UNIX_EPOCH};

use roost_actors::{EndpointHealth, LaneReport};
use roost_model::Timestamp;
use roost_model::routing::{EndpointKind, FailureKind, Health, SetAside};
use serde::Serialize;
use utoipa::ToSchema;

use crate::call::Call;
use crate::dto::ErrorBody;
use crate::respond::{self, Answer};

/// The end of the year 9999, after which HTTP has no dates.
const LAST_SECOND: u64 = 253_402_300_799;

#[derive(Serialize, ToSchema)]
#[schema(as = RoutingHealth)]
struct HealthList {
    value: Vec<HealthDocument>,
}

/// The first six members are IoT Hub's, with times as in HTTP headers.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = EndpointHealth)]
struct HealthDocument {
    /// The endpoint's name.
    endpoint_id: String,
    /// `unknown`, `healthy`, `degraded`, `unhealthy` or `dead`.
    #[schema(value_type = String)]
    health_status: Health,
    /// `Transient`, `Timeout`, `Unauthorized`, `NotFound`, `Throttled` or `InternalError`.
    #[schema(value_type = Option<String>)]
    last_known_error: Option<FailureKind>,
    last_known_error_time: Option<String>,
    last_successful_send_attempt_time: Option<String>,
    last_send_attempt_time: Option<String>,
    /// The cause in words.
    last_known_error_reason: Option<String>,
    /// The list of the routing document that has it.
    #[schema(value_type = String)]
    kind: EndpointKind,
    is_paused: bool,
    /// Empty if no enabled route leads to the endpoint.
    partitions: Vec<LaneDocument>,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = EndpointPartition)]
struct LaneDocument {
    partition: usize,
    /// The first event that the endpoint has not come to.
    next_sequence_number: u64,
    /// The events from there on, whether routes select them or not.
    backlog: u64,
    /// When the oldest of these was enqueued.
    waiting_since: Option<String>,
    failing_since: Option<String>,
    /// Events that retention took before the endpoint came to them.
    lost_count: u64,
    set_aside_count: u64,
    /// The latest 50.
    set_aside: Vec<SetAsideDocument>,
}

#[derive(Serialize, ToSchema)]
#[schema(as = SetAsideMessage)]
pub(super) struct SetAsideDocument {
    /// `{partition}-{sequence}`
    event: String,
    time: String,
    reason: String,
}

/// Tells how each endpoint of the hub's routing fares. Roost's own.
#[utoipa::path(get, path = "/admin/routing/health", tag = "admin", operation_id = "getRoutingHealth",
    responses(
        (status = 200, body = HealthList), (status = 400, body = ErrorBody),
        (status = 401, body = ErrorBody), (status = 503, body = ErrorBody)))]
pub(crate) async fn get(call: Call) -> Answer {
    let all = call.hub().routing_health().await?.into_iter();
    respond::document(&HealthList {
        value: all.map(HealthDocument::from).collect(),
    })
}

impl From<EndpointHealth> for HealthDocument {
    fn from(endpoint: EndpointHealth) -> Self {
        let records = || endpoint.lanes.iter().map(|lane| &lane.record);
        let failure = records()
            .filter_map(|record| record.last_failure.as_ref())
            .max_by_key(|(at, _)| *at);
        Self {
            health_status: endpoint.health,
            last_known_error: failure.map(|(_, failure)| failure.kind),
            last_known_error_time: http_date(failure.map(|(at, _)| *at)),
            last_successful_send_attempt_time: http_date(
                records().map(|record| record.last_success_at).max(),
            ),
            last_send_attempt_time: http_date(records().map(|record| record.last_attempt_at).max()),
            last_known_error_reason: failure.map(|(_, failure)| failure.reason.clone()),
            kind: endpoint.kind,
            is_paused: endpoint.is_paused,
            partitions: endpoint
                .lanes
                .into_iter()
                .enumerate()
                .map(LaneDocument::new)
                .collect(),
            endpoint_id: endpoint.name,
        }
    }
}

impl LaneDocument {
    fn new((partition, lane): (usize, LaneReport)) -> Self {
        let record = lane.record;
        let set_aside = record
            .set_aside
            .into_iter()
            .map(|one| SetAsideDocument::new(partition, one));
        Self {
            partition,
            next_sequence_number: record.next.get(),
            backlog: lane.backlog,
            waiting_since: lane.waiting_since.map(Timestamp::to_iso),
            failing_since: record.failing_since.map(Timestamp::to_iso),
            lost_count: record.lost_count,
            set_aside_count: record.set_aside_count,
            set_aside: set_aside.collect(),
        }
    }
}

impl SetAsideDocument {
    pub(super) fn new(partition: usize, letter: SetAside) -> Self {
        Self {
            event: format!("{partition}-{}", letter.sequence),
            time: letter.at.to_iso(),
            reason: letter.reason,
        }
    }
}

fn http_date(time: Option<Timestamp>) -> Option<String> {
    let seconds = time
        .filter(|time| !time.is_never())?
        .as_secs()
        .min(LAST_SECOND);
    Some(httpdate::fmt_http_date(
        UNIX_EPOCH + Duration::from_secs(seconds),
    ))
}
