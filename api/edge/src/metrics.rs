//! Metrics of the edge. Labels are hubs, protocols and codes, never device ids.

use std::sync::OnceLock;

use metrics::{Counter, Gauge, Unit, counter, describe_counter, describe_gauge, gauge};
use roost_model::{ErrorCode, Timestamp};

use crate::request::Protocol;

/// Registers the units and descriptions of the metrics.
pub fn describe() {
    describe_counter!(
        "roost_edge_addresses_refused_total",
        Unit::Count,
        "connections and requests that a hub's IP filter refused, by list and hub"
    );
    describe_gauge!(
        "roost_edge_connections",
        Unit::Count,
        "attached device connections, by protocol and hub"
    );
    describe_gauge!(
        "roost_edge_connections_waiting",
        Unit::Count,
        "new device connections that are waiting to start their handshake"
    );
    describe_counter!(
        "roost_edge_connections_rejected_total",
        Unit::Count,
        "new connections that were closed because the node has no open file left for them, by listener"
    );
    describe_counter!(
        "roost_edge_refusals_total",
        Unit::Count,
        "connections and requests of devices that were refused, by protocol, error code and hub"
    );
    describe_counter!(
        "roost_edge_events_total",
        Unit::Count,
        "events (or HTTPS batches) accepted into the queue, by protocol and hub"
    );
    describe_counter!(
        "roost_oidc_tokens_total",
        Unit::Count,
        "checks of users' tokens that were not cached, by hub and result"
    );
    describe_gauge!(
        "roost_tls_certificate_not_after_seconds",
        Unit::Seconds,
        "when the first of the server's certificates expires, in seconds since 1970"
    );
    describe_counter!(
        "roost_tls_certificate_reloads_total",
        Unit::Count,
        "times that the server's certificate was reloaded, by result"
    );
    describe_counter!(
        "roost_edge_event_bytes_total",
        Unit::Bytes,
        "size of accepted events as the service counts it, by protocol and hub"
    );
}

/// Publishes the earliest expiry among the server's current certificates.
pub(crate) fn certificate_not_after(at: Timestamp) {
    gauge!("roost_tls_certificate_not_after_seconds").set(at.as_secs() as f64);
}

pub(crate) fn user_token(hub: &str, result: &'static str) {
    counter!("roost_oidc_tokens_total", "hub" => hub.to_owned(), "result" => result).increment(1);
}

pub(crate) fn certificate_reloaded() {
    counter!("roost_tls_certificate_reloads_total", "result" => "done").increment(1);
}

pub(crate) fn certificate_reload_failed() {
    counter!("roost_tls_certificate_reloads_total", "result" => "failed").increment(1);
}

/// Registers the series at zero, so that the first rejection shows as an increase.
pub(crate) fn register_rejection_counters() {
    for listener in ["mqtt", "amqp", "https", "kafka"] {
        counter!("roost_edge_connections_rejected_total", "listener" => listener).increment(0);
    }
}

pub(crate) fn address_refused(hub: &str, list: &'static str) {
    counter!("roost_edge_addresses_refused_total", "list" => list, "hub" => hub.to_owned())
        .increment(1);
}

pub(crate) fn connection_rejected(listener: &'static str) {
    counter!("roost_edge_connections_rejected_total", "listener" => listener).increment(1);
}

/// Counts a connection as waiting for admission until dropped.
#[derive(Debug)]
pub(crate) struct WaitingGuard;

impl WaitingGuard {
    pub(crate) fn begin() -> WaitingGuard {
        gauge!("roost_edge_connections_waiting").increment(1.0);
        WaitingGuard
    }
}

impl Drop for WaitingGuard {
    fn drop(&mut self) {
        gauge!("roost_edge_connections_waiting").decrement(1.0);
    }
}

/// Counts a refusal. `hub` is empty if the client named no hub of the cluster.
pub(crate) fn refused(hub: &str, protocol: Protocol, code: ErrorCode) {
    counter!(
        "roost_edge_refusals_total",
        "protocol" => protocol.name(),
        "code" => code.name(),
        "hub" => hub.to_owned()
    )
    .increment(1);
}

/// One hub's metric handles, cached on first use to avoid a label lookup per message.
#[derive(Debug)]
pub(crate) struct HubMetrics {
    hub: String,
    connections: PerProtocol<Gauge>,
    /// Counters for the number of events and their total size in bytes.
    events: PerProtocol<(Counter, Counter)>,
}

type PerProtocol<T> = [OnceLock<T>; Protocol::ALL.len()];

impl HubMetrics {
    pub(crate) fn new(hub: &str) -> HubMetrics {
        HubMetrics {
            hub: hub.to_owned(),
            connections: PerProtocol::default(),
            events: PerProtocol::default(),
        }
    }

    pub(crate) fn connected(&self, protocol: Protocol) {
        self.connections(protocol).increment(1.0);
    }

    pub(crate) fn disconnected(&self, protocol: Protocol) {
        self.connections(protocol).decrement(1.0);
    }

    pub(crate) fn event_received(&self, protocol: Protocol, size: usize) {
        let (events, bytes) = self.events[protocol as usize].get_or_init(|| {
            let protocol = protocol.name();
            let hub = &self.hub;
            (
                counter!("roost_edge_events_total", "protocol" => protocol, "hub" => hub.clone()),
                counter!("roost_edge_event_bytes_total", "protocol" => protocol, "hub" => hub.clone()),
            )
        });
        events.increment(1);
        bytes.increment(size as u64);
    }

    fn connections(&self, protocol: Protocol) -> &Gauge {
        self.connections[protocol as usize].get_or_init(|| {
            let hub = self.hub.clone();
            gauge!("roost_edge_connections", "protocol" => protocol.name(), "hub" => hub)
        })
    }
}
