//! The metrics of this crate. Labels never name a device.

use metrics::{Counter, Gauge, Unit, counter, describe_counter, describe_gauge, gauge};

pub(crate) const LAG_EVENTS: &str = "roost_consumer_lag_events";
pub(crate) const LAG_SECONDS: &str = "roost_consumer_lag_seconds";
pub(crate) const LAG_EVENTS_HELP: &str =
    "events that a consumer group has not read, in a partition that this node leads";
pub(crate) const LAG_SECONDS_HELP: &str =
    "age of the oldest event that a consumer group has not read";
const STREAM_READERS: &str = "roost_merged_stream_readers";
const STREAM_SKIPPED: &str = "roost_merged_stream_skipped_total";
const CHANGES: &str = "roost_audit_changes_total";
const EXPORTED: &str = "roost_otlp_records_total";

/// Registers the metric descriptions.
pub fn describe() {
    describe_gauge!(LAG_EVENTS, Unit::Count, LAG_EVENTS_HELP);
    describe_gauge!(LAG_SECONDS, Unit::Seconds, LAG_SECONDS_HELP);
    describe_gauge!(
        STREAM_READERS,
        Unit::Count,
        "readers of the feed and of the merged event stream"
    );
    describe_counter!(
        STREAM_SKIPPED,
        Unit::Count,
        "records and events skipped by readers of the feed and of the merged event stream"
    );
    describe_counter!(
        CHANGES,
        Unit::Count,
        "operators' changes that were stored in the audit log, or lost"
    );
    describe_counter!(
        EXPORTED,
        Unit::Count,
        "records of the feed that were sent to the OpenTelemetry collector, or lost"
    );
}

/// The reader metrics for one hub's feed or merged telemetry.
#[derive(Debug, Clone)]
pub(crate) struct StreamMetrics {
    pub(crate) readers: Gauge,
    pub(crate) skipped: Counter,
}

/// The labels of one consumer group's lag in one partition.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LagSeries {
    pub(crate) hub: String,
    pub(crate) group: String,
    pub(crate) partition: u16,
    pub(crate) basis: &'static str,
}

impl StreamMetrics {
    pub(crate) fn new(hub: &str, stream: &'static str) -> Self {
        StreamMetrics {
            readers: gauge!(STREAM_READERS, "hub" => hub.to_owned(), "stream" => stream),
            skipped: counter!(STREAM_SKIPPED, "hub" => hub.to_owned(), "stream" => stream),
        }
    }
}

impl LagSeries {
    /// Sets the gauges. If `seconds` is `None`, the age keeps its last value.
    pub(crate) fn set(&self, events: u64, seconds: Option<f64>) {
        let labels = [
            ("hub", self.hub.clone()),
            ("group", self.group.clone()),
            ("partition", self.partition.to_string()),
            ("basis", self.basis.to_owned()),
        ];
        gauge!(LAG_EVENTS, &labels).set(events as f64);
        if let Some(seconds) = seconds {
            gauge!(LAG_SECONDS, &labels).set(seconds);
        }
    }
}

pub(crate) fn changes_stored(hub: &str, count: usize) {
    counter!(CHANGES, "hub" => hub.to_owned(), "result" => "stored").increment(count as u64);
    // Initialize the counter, so that the first loss shows as an increase.
    changes_lost(hub, 0);
}

pub(crate) fn changes_lost(hub: &str, count: usize) {
    counter!(CHANGES, "hub" => hub.to_owned(), "result" => "lost").increment(count as u64);
}

/// Counts records of the feed that an exporter has sent, and those that it has lost.
pub fn count_exported(sent: u64, lost: u64) {
    counter!(EXPORTED, "result" => "sent").increment(sent);
    counter!(EXPORTED, "result" => "lost").increment(lost);
}
