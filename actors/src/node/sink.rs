//! The interface between route workers and the external systems that they deliver to.

mod error;
mod report;

use std::fmt::Debug;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use roost_model::oidc::IssuerSettings;
use roost_model::routing::{Endpoint, EndpointType, Failure, FailureKind, RoutedMessage, Secret};
use roost_model::{HubName, PartitionId, Timestamp};

pub use error::{Cause, SinkError};
pub use report::{Finding, Outcome, Report, Step};

/// The `opType` of an alarm that was raised and cleared while its Alertmanager was unreachable. No stored event has it.
pub const ALARM_MISSED: &str = "alarmMissed";

/// The `opType` of an alarm that is sent to people because it is still open. No stored event has it.
pub const ALARM_OPEN: &str = "alarmOpen";

/// Alertmanager resolves an alert that is not sent again within this time. It spans a restart of the hub, and the
/// longest round of a route worker.
pub const ALERT_LIFETIME: Duration = Duration::from_secs(15 * 60);

/// Since when an instance of Alertmanager has accepted every request, with no sign of a restart. `None` while its last
/// request has failed or is unanswered.
pub type AcceptingSince = Option<tokio::time::Instant>;

/// Returns a hub's mutes, and the current time.
pub type MuteSource =
    std::sync::Arc<dyn Fn() -> (roost_model::alarm::AlarmMutes, Timestamp) + Send + Sync>;

/// Opens sinks, which are the connections and files that routed messages are written to. The simulation has its own
/// implementation.
pub trait Connector: Debug + Send + Sync {
    /// Validates an endpoint against its protocol's rules and this node's configuration, without I/O.
    ///
    /// # Errors
    /// Returns why the endpoint is invalid. The message contains no secrets.
    fn check(&self, kind: EndpointType, endpoint: &Endpoint) -> Result<(), String>;

    /// Opens a connection, or begins a file. Every hub but the first has a `confinement`.
    fn connect<'a>(
        &'a self,
        to: &'a Destination,
        confinement: Option<&'a Confinement>,
    ) -> BoxFuture<'a, Result<Box<dyn Sink>, Failure>>;

    /// Checks an endpoint against its server. With a `message_time`, it also delivers one message that has this time.
    /// Fails only if the test cannot run.
    fn test<'a>(
        &'a self,
        _to: &'a Destination,
        _confinement: Option<&'a Confinement>,
        _message_time: Option<Timestamp>,
    ) -> BoxFuture<'a, Result<Report, Failure>> {
        let reason = "endpoints cannot be tested on this node";
        Box::pin(async move { Err(Failure::new(FailureKind::InternalError, reason)) })
    }

    /// Opens an endpoint's object store, for the hub's files.
    fn open_object_store<'a>(
        &'a self,
        _to: &'a Destination,
        _confinement: Option<&'a Confinement>,
    ) -> BoxFuture<'a, Result<Arc<dyn ObjectStore>, Failure>> {
        let unknown = Failure::new(
            FailureKind::NotFound,
            "object stores are not available on this node",
        );
        Box::pin(async { Err(unknown) })
    }

    /// Sends a request to an OpenID Connect provider. Returns the body of a successful response, or the cause of the
    /// failure. The caller applies the timeout.
    fn call_provider<'a>(
        &'a self,
        _request: &'a ProviderRequest,
        _confinement: Option<&'a Confinement>,
    ) -> BoxFuture<'a, Result<Vec<u8>, String>> {
        Box::pin(async {
            Err("OpenID Connect providers are not available on this node".to_owned())
        })
    }

    /// Calls one node of a hub's other site. The caller applies the timeouts.
    fn call_site<'a>(
        &'a self,
        _call: &'a SiteCall,
    ) -> BoxFuture<'a, Result<SiteBody, SiteFailure>> {
        let reason = "other sites cannot be called from this node".to_owned();
        Box::pin(async { Err(reason.into()) })
    }
}

/// A call to a hub's other site, which passes `body` to its `serve_site`.
#[derive(Debug)]
pub struct SiteCall {
    /// The name for which the server's certificate must be valid.
    pub hub: HubName,
    /// One node's listener, as `host:port`.
    pub address: String,
    /// The trusted CAs in PEM, instead of the system's.
    pub ca: Option<String>,
    /// The value of the `Authorization` header.
    pub token: Secret,
    pub body: Bytes,
    /// Whether to bypass the open connections, so that the server's present certificate is verified.
    pub needs_new_connection: bool,
}

/// The chunks of a site's response. None is empty, and a response that was cut short ends with an error.
pub type SiteBody = BoxStream<'static, io::Result<Bytes>>;

/// Why a [`SiteCall`] has no response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SiteFailure {
    /// Whether the other site refused the token.
    pub is_unauthorized: bool,
    /// Whether the address is reachable, but the handshake failed or the server denied access.
    pub is_refusal: bool,
    pub reason: String,
}

impl From<String> for SiteFailure {
    fn from(reason: String) -> Self {
        Self {
            is_unauthorized: false,
            is_refusal: false,
            reason,
        }
    }
}

/// An HTTPS request to an OpenID Connect provider.
#[derive(Debug)]
pub struct ProviderRequest {
    pub url: String,
    /// The trusted CAs in PEM, instead of the system's.
    pub ca_certificate: Option<String>,
    /// The fields of a POST. Without any, the request is a GET.
    pub form: Vec<(String, Secret)>,
    /// The client id and secret for HTTP Basic authentication.
    pub basic: Option<(String, Secret)>,
}

impl ProviderRequest {
    pub(crate) fn new(url: String, issuer: &IssuerSettings) -> Self {
        Self {
            url,
            ca_certificate: issuer.ca_certificate.clone(),
            form: Vec::new(),
            basic: None,
        }
    }

    pub(crate) fn add_field(&mut self, name: &str, value: &str) {
        self.form.push((name.to_owned(), Secret::new(value)));
    }
}

/// A bucket or container. Every request has a timeout, and no failure shows a secret.
pub trait ObjectStore: Debug + Send + Sync {
    /// Atomically creates an object. Returns `false` if the key exists; it never replaces an object.
    ///
    /// `is_unique` promises that no other content is ever written under this key.
    fn create<'a>(
        &'a self,
        key: &'a str,
        is_unique: bool,
        body: BoxStream<'static, io::Result<Bytes>>,
    ) -> BoxFuture<'a, Result<bool, Failure>>;

    /// Atomically creates or replaces an object. Used only by import and export jobs.
    fn replace<'a>(
        &'a self,
        key: &'a str,
        body: BoxStream<'static, io::Result<Bytes>>,
    ) -> BoxFuture<'a, Result<(), Failure>>;

    /// Returns an object's size, and a version tag that changes with its content.
    fn describe<'a>(&'a self, key: &'a str) -> BoxFuture<'a, Result<(u64, String), Failure>>;

    /// Reads a prefix of `range`, which must not be empty.
    fn read<'a>(&'a self, key: &'a str, range: Range<u64>)
    -> BoxFuture<'a, Result<Bytes, Failure>>;

    /// The URL of an object, without credentials.
    fn url(&self, key: &str) -> String;
}

/// Stops a hub's endpoints from reaching the nodes or other hubs' folders, since its owner may not be the operator.
#[derive(Debug, Clone, Default)]
pub struct Confinement {
    /// Where nodes listen, each as `host:port`.
    pub nodes: Vec<String>,
    /// See [`HubRouting::identity`](roost_model::routing::HubRouting::identity).
    pub identity: Option<Timestamp>,
    /// `false` for an endpoint that predates these rules. Its violations are only logged.
    pub is_enforced: bool,
    /// Whether the warning was logged. Shared by all connections of a route worker.
    pub has_warned: Arc<AtomicBool>,
}

impl Confinement {
    /// Reports a violation of the rules. If they are not enforced, logs a warning once.
    ///
    /// # Errors
    /// Fails if the rules are enforced for this endpoint.
    pub fn violate(&self, reason: &str) -> Result<(), Failure> {
        if self.is_enforced {
            return Err(Failure::new(FailureKind::Unauthorized, reason));
        }
        if !self.has_warned.swap(true, Ordering::Relaxed) {
            tracing::warn!(
                reason,
                "the endpoint stays in use, but a new one like it would be refused"
            );
        }
        Ok(())
    }
}

/// The destination of one route worker.
#[derive(Debug, Clone)]
pub struct Destination {
    pub hub: HubName,
    pub partition: PartitionId,
    pub kind: EndpointType,
    pub endpoint: Endpoint,
    /// The name of the file to write. Empty unless the endpoint writes files.
    pub file_name: String,
}

/// One connection to an endpoint, or one file. By default it is dropped after a failure other than throttling.
pub trait Sink: Send {
    /// Sends as many of the leading `messages` as suits the protocol, and returns a verdict for each of them.
    ///
    /// A message must not reach the endpoint until all earlier ones of its device are delivered or permanently refused.
    /// The result may be empty if the next call will try fewer. A message is passed again until its verdict is final.
    /// An error applies to all messages.
    fn send<'a>(
        &'a mut self,
        messages: &'a [RoutedMessage],
        now: Timestamp,
    ) -> BoxFuture<'a, Result<Vec<Verdict>, SinkError>>;

    /// Leaves the endpoint's name out of message ids; see
    /// [`HubRouting::has_short_ids`](roost_model::routing::HubRouting::has_short_ids).
    fn use_short_ids(&mut self) {}

    /// Returns whether the sink is kept after a failure or a cancelled [`Sink::send`]. Such a sink reconnects by itself,
    /// and remembers unconfirmed messages so that the endpoint does not store them twice.
    fn survives_failures(&self) -> bool {
        false
    }

    /// Returns the state of each instance of an Alertmanager.
    fn instances(&self) -> Vec<AcceptingSince> {
        Vec::new()
    }

    /// Limits cleared alarms to the instances that are still in the given state when the request is made.
    fn allow_resolving(&mut self, _instances: &[AcceptingSince]) {}

    /// Makes the sink of an Alertmanager keep a silence for each mute, until it is dropped. Only the first call counts.
    fn follow_mutes(&mut self, _mutes: &MuteSource) {}

    /// Returns the problems since the last call that did not stop delivery. The texts contain no secrets.
    fn take_warnings(&mut self) -> Vec<String> {
        Vec::new()
    }

    /// The size of the file so far.
    fn file_bytes(&self) -> u64 {
        0
    }

    /// Publishes the file atomically, unless one of that name already has all its content. Never replaces a file.
    fn finish(&mut self) -> BoxFuture<'_, Result<(), SinkError>> {
        Box::pin(async { Ok(()) })
    }

    /// Returns the name to retry with after [`Sink::finish`] has failed because of a name conflict.
    fn other_name(&self) -> Option<&str> {
        None
    }
}

/// The result of sending one message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    /// The endpoint accepted the message.
    Accepted,
    /// The endpoint refused the message. It is dead-lettered once the endpoint is known to accept others.
    Refused(String, Option<Cause>),
    /// The message is undeliverable even to a healthy endpoint, and is dead-lettered immediately.
    Unfit(String),
    /// Delivery failed, but a retry may succeed.
    Failed(SinkError),
    /// Delivery was not attempted.
    Unsent,
}
