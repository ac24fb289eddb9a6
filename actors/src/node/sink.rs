//! The joint between a leader's lanes and the systems that routes lead to.

use std::fmt::Debug;

use futures::future::BoxFuture;
use roost_model::routing::{Endpoint, EndpointKind, Failure, RoutedMessage};
use roost_model::{HubName, PartitionId, Timestamp};

/// Opens sinks: real ones in a node, simulated ones in the simulation.
pub trait Connector: Debug + Send + Sync {
    /// Checks, without I/O, what the endpoint's protocol and this node's configuration demand.
    ///
    /// # Errors
    /// The cause, without secrets.
    fn check(&self, kind: EndpointKind, endpoint: &Endpoint) -> Result<(), String>;

    /// Opens a connection, or begins a file.
    fn connect<'a>(&'a self, to: &'a Destination) -> BoxFuture<'a, Result<Box<dyn Sink>, Failure>>;
}

/// Where one lane sends.
#[derive(Debug, Clone)]
pub struct Destination {
    pub hub: HubName,
    pub partition: PartitionId,
    pub kind: EndpointKind,
    pub endpoint: Endpoint,
    /// Empty unless the endpoint writes files.
    pub file_name: String,
}

/// One connection to an endpoint, or one file. It is dropped after a failure.
pub trait Sink: Send {
    /// Sends the first of `messages`, as many as suit the protocol, and gives a verdict for each of these.
    ///
    /// No message may reach the endpoint before an earlier one of its device has, or is refused for good. The answer
    /// may be empty if the next call tries fewer. After a failure the same messages come again.
    fn send<'a>(
        &'a mut self,
        messages: &'a [RoutedMessage],
        now: Timestamp,
    ) -> BoxFuture<'a, Result<Vec<Verdict>, Failure>>;

    /// The size of the file so far.
    fn file_bytes(&self) -> u64 {
        0
    }

    /// Makes the file visible, whole, in the place of any other of its name.
    fn finish(&mut self) -> BoxFuture<'_, Result<(), Failure>> {
        Box::pin(async { Ok(()) })
    }
}

/// What became of one message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    /// The endpoint has it.
    Accepted,
    /// The endpoint can never take it, for this reason.
    Refused(String),
}
