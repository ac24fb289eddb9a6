//! Metrics of the Kafka listener.

use kafka_protocol::messages::ApiKey;
use metrics::{Counter, Gauge, Unit, counter, describe_counter, describe_gauge, gauge};

const CONNECTIONS: &str = "roost_kafka_connections";
const REQUESTS: &str = "roost_kafka_requests_total";
const REFUSALS: &str = "roost_kafka_refusals_total";
const EVENTS: &str = "roost_kafka_events_total";
const EVENT_BYTES: &str = "roost_kafka_event_bytes_total";

/// Registers the units and descriptions of the metrics.
pub fn describe() {
    describe_gauge!(
        CONNECTIONS,
        Unit::Count,
        "authenticated connections of Kafka clients, by hub"
    );
    describe_counter!(
        REQUESTS,
        Unit::Count,
        "requests of authenticated Kafka clients, by API"
    );
    describe_counter!(
        REFUSALS,
        Unit::Count,
        "connections and requests of Kafka clients that were refused, by reason"
    );
    describe_counter!(EVENTS, Unit::Count, "events sent to Kafka clients, by hub");
    describe_counter!(
        EVENT_BYTES,
        Unit::Bytes,
        "size of the record batches sent to Kafka clients, by hub"
    );
}

pub(crate) fn requested(api: ApiKey) {
    counter!(REQUESTS, "api" => format!("{api:?}")).increment(1);
}

pub(crate) fn refused(reason: &str) {
    counter!(REFUSALS, "reason" => reason.to_owned()).increment(1);
}

/// The metrics of a session's hub. Counts the connection until dropped.
#[derive(Debug)]
pub(crate) struct SessionMetrics {
    connections: Gauge,
    events: Counter,
    bytes: Counter,
}

impl SessionMetrics {
    pub(crate) fn new(hub: &str) -> Self {
        let connections = gauge!(CONNECTIONS, "hub" => hub.to_owned());
        connections.increment(1.0);
        Self {
            connections,
            events: counter!(EVENTS, "hub" => hub.to_owned()),
            bytes: counter!(EVENT_BYTES, "hub" => hub.to_owned()),
        }
    }

    pub(crate) fn fetched(&self, events: usize, bytes: usize) {
        self.events.increment(events as u64);
        self.bytes.increment(bytes as u64);
    }
}

impl Drop for SessionMetrics {
    fn drop(&mut self) {
        self.connections.decrement(1.0);
    }
}
