//! A client, and what it may do once it is authenticated.

use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use kafka_protocol::ResponseError;
use kafka_protocol::protocol::StrBytes;
use parking_lot::Mutex;
use roost_actors::client::HubClient;
use roost_edge::{Edge, Principal};
use roost_model::feed::{Category, Operation, Severity};
use roost_model::{Action, HubName, shorten};

use crate::error::{ConnectionError, PartitionError};
use crate::metrics::{self, SessionMetrics};
use crate::topic::Topic;

/// A connection reports each cause once in this interval, and at most [`MAX_REPORTS`] causes.
const REPORT_INTERVAL: Duration = Duration::from_secs(60);
const MAX_REPORTS: usize = 16;
const MAX_CAUSE_BYTES: usize = 512;
/// A client id is cut to this many characters before it is stored or reported.
pub(crate) const MAX_CLIENT_ID_CHARS: usize = 128;

/// The client of a connection.
#[derive(Debug, Clone)]
pub(crate) struct Peer {
    /// Acts on the first hub until the client's password names one.
    pub(crate) edge: Edge,
    pub(crate) address: SocketAddr,
    /// The address at which the client has reached this node.
    pub(crate) local_address: SocketAddr,
    /// The host that the client dialed, if it sent SNI.
    pub(crate) server_name: Option<String>,
    pub(crate) advertised_port: u16,
    /// The `client.id`, once a request has been decoded.
    pub(crate) client_id: Option<String>,
}

/// An authenticated client of one hub.
#[derive(Debug)]
pub(crate) struct Session {
    peer: Peer,
    principal: Principal,
    topic: Topic,
    host: StrBytes,
    metrics: SessionMetrics,
    reported: Mutex<Vec<(Instant, String)>>,
}

// === impl Peer ===

impl Peer {
    /// Counts, logs and records a connection that the hub closes.
    pub(crate) fn report_closed(&self, reason: &str, cause: &str) {
        metrics::refused(reason);
        let operation = self.operation("kafkaConnect", Severity::Error, cause);
        tracing::warn!(peer = %self.address, client_id = ?self.client_id.as_deref().unwrap_or_default(), "kafka connection closed: {}", shorten(cause, MAX_CAUSE_BYTES).replace(char::is_control, " "));
        self.edge.record_connection(operation.with("error", reason));
    }

    /// Returns the host for the client to dial. Addresses have no SNI, and if the connection string's `host` is that of one
    /// node, advertising it would make all clients depend on that node.
    fn advertised_host(&self, host: &str) -> String {
        let meta = self.edge.cluster_hub().cluster().meta_state();
        let is_node = |ip: IpAddr| {
            let mut addresses = meta
                .nodes
                .values()
                .flat_map(|node| node.address.parse::<SocketAddr>());
            addresses.any(|address| address.ip() == ip)
        };
        let local = self.local_address.ip().to_canonical();
        // Another port belongs to a load balancer, which need not run on this node.
        let is_direct = is_node(local) && self.local_address.port() == self.advertised_port;
        match &self.server_name {
            Some(name) => name.clone(),
            None if host.parse().is_ok_and(is_node) && is_direct => local.to_string(),
            None => host.to_owned(),
        }
    }

    fn operation(&self, name: &str, level: Severity, cause: &str) -> Operation {
        let operation = Operation::new(Category::Connections, name)
            .via("kafka", &self.address.to_string())
            .because(level, cause);
        match &self.client_id {
            Some(id) => operation.with("clientId", id),
            None => operation,
        }
    }
}

// === impl Session ===

impl Session {
    /// `host` is that of the connection string.
    pub(crate) fn new(peer: Peer, principal: Principal, topic: Topic, host: &HubName) -> Self {
        Self {
            host: StrBytes::from_string(peer.advertised_host(host.as_str())),
            metrics: SessionMetrics::new(peer.edge.hub_label()),
            reported: Mutex::default(),
            peer,
            principal,
            topic,
        }
    }

    pub(crate) fn hub(&self) -> &HubClient {
        self.peer.edge.client()
    }

    pub(crate) fn hub_name(&self) -> HubName {
        self.peer.edge.hub()
    }

    pub(crate) fn topic(&self) -> &Topic {
        &self.topic
    }

    pub(crate) fn peer(&self) -> IpAddr {
        self.peer.address.ip().to_canonical()
    }

    pub(crate) fn metrics(&self) -> &SessionMetrics {
        &self.metrics
    }

    /// Returns the host and port that the client is told to dial.
    pub(crate) fn broker(&self) -> (StrBytes, i32) {
        (self.host.clone(), self.peer.advertised_port.into())
    }

    /// Returns whether the client's policy has `action` now.
    pub(crate) fn allows(&self, action: Action) -> bool {
        self.hub()
            .revalidate_credential(&self.principal.credential(), action.into())
            .is_ok()
    }

    /// Checks that this site is still the primary, and that the credential and the address are still allowed.
    pub(crate) fn revalidate(&self) -> Result<(), ConnectionError> {
        let edge = &self.peer.edge;
        edge.check_primary().map_err(ConnectionError::Unavailable)?;
        edge.revalidate(&self.principal)
            .map_err(ConnectionError::Revoked)
    }

    /// Resolves when [`Session::revalidate`] would fail.
    pub(crate) async fn invalidated(&self) -> ConnectionError {
        loop {
            let revision = self.hub().revision();
            if let Err(error) = self.revalidate() {
                return error;
            }
            tokio::select! {
                () = self.hub().revision_changed(revision) => {}
                refusal = self.peer.edge.left_primary() => return ConnectionError::Unavailable(refusal),
                refusal = self.peer.edge.deleted() => return ConnectionError::Revoked(refusal),
            }
        }
    }

    /// Counts a refusal, and writes its cause to the operations feed at a limited rate.
    pub(crate) fn report(&self, error: ResponseError, cause: &str) {
        metrics::refused(&error.to_string());
        if self.may_report(
            shorten(cause, MAX_CAUSE_BYTES),
            error == ResponseError::OffsetOutOfRange,
        ) {
            let operation = self.peer.operation("kafkaRequest", Severity::Error, cause);
            self.hub().record(
                operation
                    .with("error", error)
                    .with("policy", &self.principal.policy),
            );
        }
    }

    /// Reports the first of each kind among the errors of one request, and each that resets a position.
    pub(crate) fn report_partitions<'a>(&self, errors: impl Iterator<Item = &'a PartitionError>) {
        let mut kinds = Vec::new();
        for error in errors {
            if matches!(error, PartitionError::OutOfRange { .. }) || !kinds.contains(&error.kind())
            {
                kinds.push(error.kind());
                self.report(error.kind(), &error.to_string());
            }
        }
    }

    /// Writes a warning about the client's partitions or positions to the operations feed, at a limited rate.
    pub(crate) fn warn(&self, operation: &str, cause: &str) {
        if self.may_report(shorten(cause, MAX_CAUSE_BYTES), true) {
            self.hub()
                .record(self.peer.operation(operation, Severity::Warning, cause));
        }
    }

    /// Causes with priority have one more place for each partition, so that other errors cannot hide a reset.
    fn may_report(&self, cause: &str, has_priority: bool) -> bool {
        let reserve = if has_priority {
            self.topic.partition_count()
        } else {
            0
        };
        let limit = MAX_REPORTS + usize::from(reserve);
        let mut reported = self.reported.lock();
        reported.retain(|(at, _)| at.elapsed() < REPORT_INTERVAL);
        if reported.len() >= limit || reported.iter().any(|(_, known)| known == cause) {
            return false;
        }
        reported.push((Instant::now(), cause.to_owned()));
        true
    }
}
