//! The metrics of the RPC layer.

use metrics::{Counter, Unit, counter, describe_counter, describe_gauge, gauge};

use super::hello::Lane;

const FRAMES_SENT: &str = "roost_rpc_frames_sent_total";
const BYTES_SENT: &str = "roost_rpc_bytes_sent_total";
const FLUSHES: &str = "roost_rpc_flushes_total";
const FRAMES_RECEIVED: &str = "roost_rpc_frames_received_total";
const BYTES_RECEIVED: &str = "roost_rpc_bytes_received_total";
const CONNECTIONS: &str = "roost_rpc_connections";
const DIALS_FAILED: &str = "roost_rpc_dials_failed_total";
const HANDSHAKES_REFUSED: &str = "roost_rpc_handshakes_refused_total";
const LINKS_LOST: &str = "roost_rpc_links_lost_total";
const CALLS_FAILED: &str = "roost_rpc_calls_failed_total";
const VIOLATIONS: &str = "roost_rpc_protocol_violations_total";

/// Registers the metrics' units and descriptions, which the metrics endpoint shows as HELP lines.
pub fn describe_metrics() {
    describe_counter!(
        FRAMES_SENT,
        Unit::Count,
        "frames written to other nodes, by lane"
    );
    describe_counter!(
        BYTES_SENT,
        Unit::Bytes,
        "bytes written to other nodes before TLS, by lane"
    );
    describe_counter!(
        FLUSHES,
        Unit::Count,
        "flushes of frames written to other nodes, by lane"
    );
    describe_counter!(
        FRAMES_RECEIVED,
        Unit::Count,
        "frames read from other nodes, by lane"
    );
    describe_counter!(
        BYTES_RECEIVED,
        Unit::Bytes,
        "bytes read from other nodes, by lane"
    );
    describe_gauge!(
        CONNECTIONS,
        Unit::Count,
        "open connections with other nodes, by lane"
    );
    describe_counter!(
        DIALS_FAILED,
        Unit::Count,
        "failed attempts to connect to another node"
    );
    describe_counter!(
        HANDSHAKES_REFUSED,
        Unit::Count,
        "inbound connections that were refused"
    );
    describe_counter!(
        LINKS_LOST,
        Unit::Count,
        "times that a link to a node went down"
    );
    describe_counter!(
        CALLS_FAILED,
        Unit::Count,
        "calls to other nodes without a response, by reason"
    );
    describe_counter!(
        VIOLATIONS,
        Unit::Count,
        "connections closed after a protocol violation"
    );
}

/// Cached counters of one connection. Looking them up on every flush would be measurably slow.
pub(crate) struct Traffic {
    frames_sent: Counter,
    bytes_sent: Counter,
    flushes: Counter,
    frames_received: Counter,
    bytes_received: Counter,
}

impl Traffic {
    pub(crate) fn new(lane: Lane) -> Traffic {
        let lane = lane.name();
        Traffic {
            frames_sent: counter!(FRAMES_SENT, "lane" => lane),
            bytes_sent: counter!(BYTES_SENT, "lane" => lane),
            flushes: counter!(FLUSHES, "lane" => lane),
            frames_received: counter!(FRAMES_RECEIVED, "lane" => lane),
            bytes_received: counter!(BYTES_RECEIVED, "lane" => lane),
        }
    }

    pub(crate) fn flushed(&self, frames: u64, bytes: u64) {
        self.frames_sent.increment(frames);
        self.bytes_sent.increment(bytes);
        self.flushes.increment(1);
    }

    pub(crate) fn received(&self, frames: u64, bytes: u64) {
        self.frames_received.increment(frames);
        self.bytes_received.increment(bytes);
    }
}

pub(crate) fn connection_opened(lane: Lane) {
    gauge!(CONNECTIONS, "lane" => lane.name()).increment(1);
}

pub(crate) fn connection_closed(lane: Lane) {
    gauge!(CONNECTIONS, "lane" => lane.name()).decrement(1);
}

pub(crate) fn dial_failed() {
    counter!(DIALS_FAILED).increment(1);
}

pub(crate) fn handshake_refused() {
    counter!(HANDSHAKES_REFUSED).increment(1);
}

pub(crate) fn link_lost() {
    counter!(LINKS_LOST).increment(1);
}

pub(crate) fn call_failed(reason: &'static str) {
    counter!(CALLS_FAILED, "reason" => reason).increment(1);
}

pub(crate) fn violation() {
    counter!(VIOLATIONS).increment(1);
}
