//! A route worker's progress in repeating alarms to an Alertmanager.

use std::collections::BTreeMap;

use roost_model::routing::{EndpointType, RoutedMessage};
use roost_model::{SequenceNumber, Timestamp};
use tokio::time::Instant;

use crate::node::sink::Destination;

pub(super) struct AlertState {
    /// When the next step is due. `None` unless the endpoint is an Alertmanager that is not paused.
    pub(super) due_at: Option<Instant>,
    pub(super) round_started_at: Instant,
    pub(super) step: Step,
    /// The events of recently cleared alarms, by the alarm's key.
    pub(super) cleared: BTreeMap<Vec<u8>, RoutedMessage>,
    pub(super) outage: Option<Outage>,
}

/// The next step of a round.
#[derive(Clone)]
pub(super) enum Step {
    Cleared,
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
    pub(super) fn new(destination: &Destination) -> Self {
        let repeats_alarms = destination.endpoint_type() == EndpointType::Alertmanager
            && destination.endpoint.is_paused != Some(true);
        let now = Instant::now();
        Self {
            due_at: repeats_alarms.then_some(now),
            round_started_at: now,
            step: Step::Cleared,
            cleared: BTreeMap::new(),
            outage: None,
        }
    }
}
