//! The health and the dead letters of routing endpoints.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The health of all endpoints of a hub.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct RoutingHealth {
    pub value: Vec<EndpointHealth>,
}

/// The health of one endpoint. The first six fields are IoT Hub's, with times as in HTTP headers.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct EndpointHealth {
    /// The endpoint's name.
    pub endpoint_id: String,
    pub health_status: HealthStatus,
    /// `Transient`, `Timeout`, `Unauthorized`, `NotFound`, `Throttled` or `InternalError`.
    pub last_known_error: Option<String>,
    pub last_known_error_time: Option<String>,
    pub last_successful_send_attempt_time: Option<String>,
    pub last_send_attempt_time: Option<String>,
    /// A description of the last error.
    pub last_known_error_reason: Option<String>,
    /// The endpoint's kind in the routing document, such as `kafka`.
    pub kind: String,
    pub is_paused: bool,
    /// Empty if no enabled route leads to the endpoint.
    pub partitions: Vec<EndpointPartition>,
}

/// IoT Hub's health of an endpoint: `unknown` before the first attempt, `degraded` while some partitions fail or for an
/// hour after an event was dead-lettered or lost, `unhealthy` while none succeeds, and `dead` after an hour of that.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum HealthStatus {
    Healthy,
    Degraded,
    Unhealthy,
    Dead,
    #[serde(other)]
    Unknown,
}

impl HealthStatus {
    /// Its name in JSON.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Healthy => "healthy",
            Self::Degraded => "degraded",
            Self::Unhealthy => "unhealthy",
            Self::Dead => "dead",
            Self::Unknown => "unknown",
        }
    }
}

/// The progress of an endpoint in one partition.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct EndpointPartition {
    pub partition: usize,
    /// The first event that the endpoint has not processed.
    pub next_sequence_number: u64,
    /// The number of unprocessed events, whether routes select them or not.
    pub backlog: u64,
    /// When the oldest unprocessed event was enqueued.
    pub waiting_since: Option<String>,
    /// Null while deliveries succeed.
    pub failing_since: Option<String>,
    /// Events that expired before they were delivered.
    pub lost_count: u64,
    /// The number of dead letters.
    #[serde(rename = "setAsideCount")]
    pub dead_letter_count: u64,
    /// The latest 50 dead letters.
    #[serde(rename = "setAside")]
    pub dead_letters: Vec<EndpointDeadLetter>,
}

/// An event that could not be delivered to an endpoint.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[schema(as = SetAsideMessage)]
pub struct EndpointDeadLetter {
    /// `{partition}-{sequence}`
    pub event: String,
    pub time: String,
    pub reason: String,
}

/// A page of an endpoint's dead letters.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
pub struct EndpointDeadLetters {
    /// Up to 500, by partition and sequence number.
    pub value: Vec<EndpointDeadLetter>,
    /// The `from` parameter for the next page; null on the last page.
    pub next: Option<String>,
}
