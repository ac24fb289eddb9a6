//! The joint between a leader's lanes and the systems that routes lead to.

use std::fmt::Debug;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use roost_model::routing::{Endpoint, EndpointKind, Failure, FailureKind, RoutedMessage};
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

    /// As [`Connector::connect`], for a hub other than the first.
    fn connect_confined<'a>(
        &'a self,
        to: &'a Destination,
        _confinement: &'a Confinement,
    ) -> BoxFuture<'a, Result<Box<dyn Sink>, Failure>> {
        self.connect(to)
    }

    /// Opens an endpoint's object store, for the hub's files.
    fn open_object_store<'a>(
        &'a self,
        _to: &'a Destination,
        _confinement: Option<&'a Confinement>,
    ) -> BoxFuture<'a, Result<Arc<dyn ObjectStore>, Failure>> {
        let unknown = Failure::new(FailureKind::NotFound, "this node reaches no object stores");
        Box::pin(async { Err(unknown) })
    }
}

/// A bucket or container. Every request has a timeout, and no failure shows a secret.
pub trait ObjectStore: Debug + Send + Sync {
    /// Writes an object whole or not at all. False if the key is taken: no object is ever replaced.
    ///
    /// `is_unique` says that only these bytes are ever given this key.
    fn create<'a>(
        &'a self,
        key: &'a str,
        is_unique: bool,
        body: BoxStream<'static, io::Result<Bytes>>,
    ) -> BoxFuture<'a, Result<bool, Failure>>;

    /// Writes an object whole or not at all, in place of any with this key. Only import and export jobs do.
    fn replace<'a>(
        &'a self,
        key: &'a str,
        body: BoxStream<'static, io::Result<Bytes>>,
    ) -> BoxFuture<'a, Result<(), Failure>>;

    /// An object's size, and a text that changes with its content.
    fn describe<'a>(&'a self, key: &'a str) -> BoxFuture<'a, Result<(u64, String), Failure>>;

    /// The first bytes of a range that is not empty.
    fn read<'a>(&'a self, key: &'a str, range: Range<u64>)
    -> BoxFuture<'a, Result<Bytes, Failure>>;

    /// The URL of an object, without credentials.
    fn url(&self, key: &str) -> String;
}

/// Keeps a hub whose owner need not be the operator away from the nodes and from other hubs' folders.
#[derive(Debug, Clone, Default)]
pub struct Confinement {
    /// Where nodes listen, each as `host:port`.
    pub nodes: Vec<String>,
    /// See [`HubRouting::identity`](roost_model::routing::HubRouting::identity).
    pub identity: Option<Timestamp>,
    /// False for an endpoint that is older than these rules, which goes on with a warning.
    pub is_enforced: bool,
    /// Shared by all connections of a lane.
    pub has_warned: Arc<AtomicBool>,
}

impl Confinement {
    /// Notes that the endpoint breaks a rule.
    ///
    /// # Errors
    /// The rules are enforced for it.
    pub fn violate(&self, reason: &str) -> Result<(), Failure> {
        if self.is_enforced {
            return Err(Failure::new(FailureKind::Unauthorized, reason));
        }
        if !self.has_warned.swap(true, Ordering::Relaxed) {
            tracing::warn!(
                reason,
                "the endpoint goes on, but a new one like it would be refused"
            );
        }
        Ok(())
    }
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

/// One connection to an endpoint, or one file. It is dropped after a failure other than throttling.
pub trait Sink: Send {
    /// Sends the first of `messages`, as many as suit the protocol, and gives a verdict for each of these.
    ///
    /// No message may reach the endpoint before an earlier one of its device has, or is refused for good. The answer
    /// may be empty if the next call tries fewer. A message comes again until its verdict settles it; an error is the
    /// failure of all.
    fn send<'a>(
        &'a mut self,
        messages: &'a [RoutedMessage],
        now: Timestamp,
    ) -> BoxFuture<'a, Result<Vec<Verdict>, Failure>>;

    /// Leaves the endpoint's name out of message ids; see
    /// [`HubRouting::has_short_ids`](roost_model::routing::HubRouting::has_short_ids).
    fn use_short_ids(&mut self) {}

    /// The size of the file so far.
    fn file_bytes(&self) -> u64 {
        0
    }

    /// Makes the file visible, whole, unless one of its name has all of its content. It never replaces a file.
    fn finish(&mut self) -> BoxFuture<'_, Result<(), Failure>> {
        Box::pin(async { Ok(()) })
    }

    /// After [`Sink::finish`] has failed because the name is taken: the name under which to write the file again.
    fn other_name(&self) -> Option<&str> {
        None
    }
}

/// What became of one message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    /// The endpoint has it.
    Accepted,
    /// The endpoint has refused it, for this reason. It is dead-lettered once the endpoint is known to take others.
    Refused(String),
    /// It can never pass, however well the endpoint works, and is dead-lettered at once.
    Unfit(String),
    /// It did not get through, and may later.
    Failed(Failure),
    /// It was not tried.
    Unsent,
}
