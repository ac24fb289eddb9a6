//! The metrics of device streams.

use metrics::{Counter, Gauge, Unit, counter, describe_counter, describe_gauge, gauge};
use roost_model::device_stream::Side;

use crate::message::Cause;

const REQUESTS: &str = "roost_stream_requests_total";
const OPEN: &str = "roost_streams_open";
const ENDED: &str = "roost_streams_ended_total";
const BYTES: &str = "roost_stream_bytes_total";

/// Registers the names, units and meanings of this crate's metrics.
pub fn describe() {
    let requests = "requests for device streams at this node, by result";
    describe_counter!(REQUESTS, Unit::Count, requests);
    describe_gauge!(OPEN, Unit::Count, "device streams that this node hosts");
    describe_counter!(ENDED, Unit::Count, "ended device streams, by cause");
    describe_counter!(BYTES, Unit::Bytes, "payload of hosted device streams");
}

/// The metrics of a stream that this node hosts. The stream counts as open until this value is dropped.
pub(crate) struct OpenStream {
    open: Gauge,
    /// The byte counters, indexed by the sending [`Side`].
    bytes: [Counter; 2],
}

impl OpenStream {
    pub(crate) fn new(hub: String) -> OpenStream {
        let bytes = |direction| counter!(BYTES, "hub" => hub.clone(), "direction" => direction);
        let bytes = ["to_device", "from_device"].map(bytes);
        let open = gauge!(OPEN, "hub" => hub);
        open.increment(1);
        OpenStream { open, bytes }
    }

    pub(crate) fn count_bytes(&self, from: Side, bytes: u64) {
        self.bytes[from as usize].increment(bytes);
    }
}

impl Drop for OpenStream {
    fn drop(&mut self) {
        self.open.decrement(1);
    }
}

pub(crate) fn requested(hub: String, result: &'static str) {
    counter!(REQUESTS, "hub" => hub, "result" => result).increment(1);
}

pub(crate) fn ended(hub: String, cause: Cause) {
    counter!(ENDED, "hub" => hub, "cause" => cause.name()).increment(1);
}
