//! An endpoint that fails, throttles and refuses as a story tells it to.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use roost_actors::sink::{Connector, Destination, Sink, Verdict};
use roost_model::Timestamp;
use roost_model::routing::{Endpoint, EndpointKind, Failure, FailureKind, RoutedMessage};

const ROUND_TRIP: Duration = Duration::from_millis(5);

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Behaviour {
    #[default]
    Works,
    Down,
    Silent,
    /// It takes the first two messages of each batch.
    Throttles,
    RefusesAll,
}

/// Clones are the same endpoint.
#[derive(Debug, Clone, Default)]
pub(super) struct SimEndpoint {
    pub(super) behaviour: Arc<Mutex<Behaviour>>,
    /// The number in each body that it has taken.
    pub(super) taken: Arc<Mutex<Vec<u64>>>,
}

/// The endpoint refuses these messages however well it works.
pub(super) fn is_invalid(number: u64) -> bool {
    number % 37 == 5
}

impl Connector for SimEndpoint {
    fn check(&self, _: EndpointKind, _: &Endpoint) -> Result<(), String> {
        Ok(())
    }

    fn connect<'a>(&'a self, _: &'a Destination) -> BoxFuture<'a, Result<Box<dyn Sink>, Failure>> {
        Box::pin(async { Ok(Box::new(self.clone()) as Box<dyn Sink>) })
    }
}

impl Sink for SimEndpoint {
    fn send<'a>(
        &'a mut self,
        messages: &'a [RoutedMessage],
        _: Timestamp,
    ) -> BoxFuture<'a, Result<Vec<Verdict>, Failure>> {
        Box::pin(async move {
            tokio::time::sleep(ROUND_TRIP).await;
            let behaviour = *self.behaviour.lock();
            if behaviour == Behaviour::Silent {
                std::future::pending::<()>().await;
            }
            let verdicts = messages.iter().enumerate().map(|(place, message)| {
                let number = message.text().unwrap().parse().unwrap();
                match behaviour {
                    Behaviour::Down => {
                        Verdict::Failed(Failure::new(FailureKind::Transient, "down"))
                    }
                    Behaviour::Throttles if place >= 2 => {
                        Verdict::Failed(Failure::new(FailureKind::Throttled, "busy"))
                    }
                    _ if behaviour == Behaviour::RefusesAll || is_invalid(number) => {
                        Verdict::Refused("invalid".into())
                    }
                    _ => {
                        self.taken.lock().push(number);
                        Verdict::Accepted
                    }
                }
            });
            Ok(verdicts.collect())
        })
    }
}
