//! A route worker's progress in repeating alarms to an Alertmanager.

use roost_model::routing::{EndpointType, HubRouting};
use roost_model::{SequenceNumber, Timestamp};
use tokio::time::Instant;

use crate::node::sink::Destination;

pub(super) struct AlertState {
    /// When the next step is due. `None` unless the endpoint is an Alertmanager that is not paused.
    pub(super) due_at: Option<Instant>,
    pub(super) round_started_at: Instant,
    pub(super) step: Step,
    /// The earliest time at which cleared alarms are sent again.
    pub(super) resolve_at: Instant,
    pub(super) outage: Option<Outage>,
    /// Whether another endpoint sends to one of the instances, so that a group may have alerts of both.
    pub(super) shares_instance: bool,
}

/// The next step of a round.
#[derive(Clone)]
pub(super) enum Step {
    /// A request without alerts, which finds out which instances are up and whether they have restarted.
    Start,
    /// The page of open alarms after this key.
    Open(Option<Vec<u8>>),
}

/// The events that the endpoint's last outage has delayed.
#[derive(Clone, Copy)]
pub(super) struct Outage {
    pub(super) since: Timestamp,
    pub(super) end: SequenceNumber,
}

impl AlertState {
    pub(super) fn new(destination: &Destination, routing: &HubRouting) -> Self {
        let repeats_alarms = destination.kind == EndpointType::Alertmanager
            && destination.endpoint.is_paused != Some(true);
        let own = &destination.endpoint;
        let shares_instance = routing.document.endpoints.all().any(|(kind, other)| {
            kind == EndpointType::Alertmanager
                && other.name != own.name
                && !other.servers().is_disjoint(&own.servers())
        });
        let now = Instant::now();
        Self {
            due_at: repeats_alarms.then_some(now),
            round_started_at: now,
            step: Step::Start,
            resolve_at: now,
            outage: None,
            shares_instance,
        }
    }
}
