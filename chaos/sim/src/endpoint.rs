//! A simulated routing endpoint. It fails, throttles and refuses on demand, and records which messages it accepted or
//! refused.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use roost_actors::HubClient;
use roost_actors::sink::{Confinement, Connector, Destination, Sink, SinkError, Verdict};
use roost_model::routing::{Endpoint, EndpointType, Failure, FailureKind, RoutedMessage};
use roost_model::{Precondition, Timestamp};
use roost_service::prelude::*;
use serde_json::json;

use super::event::EventPosition;

/// The endpoint's name in the routing document.
pub(super) const ENDPOINT: &str = "e";
const ROUND_TRIP: Duration = Duration::from_millis(5);

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Behaviour {
    /// The endpoint accepts all but [invalid](is_invalid) messages.
    #[default]
    Works,
    /// The endpoint accepts invalid messages too.
    AcceptsAll,
    Down,
    Silent,
    /// The endpoint processes messages, but each connection breaks before the response.
    LosesResponses,
    /// The endpoint accepts only the first two messages of each batch.
    Throttles,
    RefusesAll,
}

/// A handle to the simulated endpoint. Clones share its state.
#[derive(Debug, Clone, Default)]
pub(super) struct SimEndpoint {
    behaviour: Arc<Mutex<Behaviour>>,
    pub(super) received: Arc<Mutex<Received>>,
}

/// The messages that have reached the endpoint, by the numbers in their bodies.
#[derive(Debug, Clone, Default)]
pub(super) struct Received {
    /// The accepted messages with their stream positions, in order of arrival and including duplicates.
    pub(super) accepted: Vec<(EventPosition, u64)>,
    /// The messages that were refused at least once.
    pub(super) refused: BTreeSet<u64>,
}

/// Returns whether even a working endpoint refuses the message with this number.
pub(super) fn is_invalid(number: u64) -> bool {
    number % 37 == 5
}

/// Routes all of a hub's telemetry to the endpoint. A second call restarts the route workers, which keep their cursors.
pub(super) async fn save_routing(hub: &HubClient) -> anyhow::Result<()> {
    let routing = serde_json::from_value(json!({
        "endpoints": {"http": [{"name": ENDPOINT, "url": "http://e", "startAt": "earliest"}]},
        "routes": [{"name": "r", "endpointNames": [ENDPOINT]}],
    }))?;
    hub.set_routing(routing, Precondition::None).await?;
    Ok(())
}

impl SimEndpoint {
    pub(super) fn behave(&self, behaviour: Behaviour) {
        *self.behaviour.lock() = behaviour;
    }

    /// Decides whether to accept a message. `index` is its position in the batch.
    fn verdict_for(&self, behaviour: Behaviour, index: usize, message: &RoutedMessage) -> Verdict {
        let Some(number) = message.text().and_then(|text| text.parse().ok()) else {
            return Verdict::Unfit("the body is not a number".into());
        };
        let is_refused = match behaviour {
            Behaviour::Down => return Verdict::Failed(broken()),
            Behaviour::Throttles if index >= 2 => {
                return Verdict::Failed(Failure::new(FailureKind::Throttled, "busy").into());
            }
            Behaviour::RefusesAll => true,
            Behaviour::AcceptsAll => false,
            _ => is_invalid(number),
        };
        let mut received = self.received.lock();
        if is_refused {
            received.refused.insert(number);
            return Verdict::Refused("invalid".into(), None);
        }
        received
            .accepted
            .push(((message.partition, message.sequence), number));
        Verdict::Accepted
    }
}

fn broken() -> SinkError {
    Failure::new(FailureKind::Transient, "the connection is broken").into()
}

impl Connector for SimEndpoint {
    fn check(&self, _: EndpointType, _: &Endpoint) -> Result<(), String> {
        Ok(())
    }

    fn connect<'a>(
        &'a self,
        _: &'a Destination,
        _: Option<&'a Confinement>,
    ) -> BoxFuture<'a, Result<Box<dyn Sink>, Failure>> {
        Box::pin(async { Ok(Box::new(self.clone()) as Box<dyn Sink>) })
    }
}

impl Sink for SimEndpoint {
    fn send<'a>(
        &'a mut self,
        messages: &'a [RoutedMessage],
        _: Timestamp,
    ) -> BoxFuture<'a, Result<Vec<Verdict>, SinkError>> {
        Box::pin(async move {
            tokio::time::sleep(ROUND_TRIP).await;
            let behaviour = *self.behaviour.lock();
            if behaviour == Behaviour::Silent {
                std::future::pending::<()>().await;
            }
            let messages = messages.iter().enumerate();
            let verdicts =
                messages.map(|(index, message)| self.verdict_for(behaviour, index, message));
            let verdicts = verdicts.collect();
            match behaviour {
                Behaviour::LosesResponses => Err(broken()),
                _ => Ok(verdicts),
            }
        })
    }
}
