//! Metrics of the databases. Labels never name a device or a group.

use std::time::Duration;

use metrics::{Counter, Histogram, Unit, counter, describe_counter, describe_histogram, histogram};

const LOG_SYNCS: &str = "roost_log_syncs_total";
const LOG_SYNC_SECONDS: &str = "roost_log_sync_seconds";
const LOG_SYNC_ENTRIES: &str = "roost_log_sync_entries";
const LOG_SYNC_OPERATIONS: &str = "roost_log_sync_operations";
const LOG_ENTRIES: &str = "roost_log_entries_total";
const LOG_BYTES: &str = "roost_log_bytes_total";
const STATE_FLUSHES: &str = "roost_state_flushes_total";
const STATE_FLUSH_SECONDS: &str = "roost_state_flush_seconds";
const STATE_BYTES: &str = "roost_state_bytes_total";

/// Registers each metric's unit and description, which appear in the Prometheus HELP lines.
pub fn describe() {
    describe_counter!(LOG_SYNCS, Unit::Count, "synced writes of the log database");
    describe_histogram!(
        LOG_SYNC_SECONDS,
        Unit::Seconds,
        "duration of one synced write of the log database, fsync included"
    );
    describe_histogram!(
        LOG_SYNC_ENTRIES,
        Unit::Count,
        "log entries of all groups that one synced write made durable"
    );
    describe_histogram!(
        LOG_SYNC_OPERATIONS,
        Unit::Count,
        "appends, votes, truncations and purges of all groups that one synced write made durable"
    );
    describe_counter!(LOG_ENTRIES, Unit::Count, "log entries written");
    describe_counter!(LOG_BYTES, Unit::Bytes, "bytes of log entries written");
    describe_counter!(
        STATE_FLUSHES,
        Unit::Count,
        "requested flushes of all tables"
    );
    describe_histogram!(
        STATE_FLUSH_SECONDS,
        Unit::Seconds,
        "duration of one flush of all tables"
    );
    describe_counter!(
        STATE_BYTES,
        Unit::Bytes,
        "bytes of keys and values written to tables"
    );
}

/// The log's metrics, looked up once instead of for each write.
pub(crate) struct LogMetrics {
    syncs: Counter,
    sync_seconds: Histogram,
    sync_operations: Histogram,
    sync_entries: Histogram,
    entries: Counter,
    bytes: Counter,
}

impl LogMetrics {
    pub(crate) fn register() -> LogMetrics {
        LogMetrics {
            syncs: counter!(LOG_SYNCS),
            sync_seconds: histogram!(LOG_SYNC_SECONDS),
            sync_operations: histogram!(LOG_SYNC_OPERATIONS),
            sync_entries: histogram!(LOG_SYNC_ENTRIES),
            entries: counter!(LOG_ENTRIES),
            bytes: counter!(LOG_BYTES),
        }
    }

    /// Records one synced write.
    pub(crate) fn synced(&self, elapsed: Duration, operations: usize, entries: usize) {
        crate::sync_times::record(elapsed);
        self.syncs.increment(1);
        self.sync_seconds.record(elapsed.as_secs_f64());
        self.sync_operations.record(operations as f64);
        self.sync_entries.record(entries as f64);
    }

    pub(crate) fn written(&self, entries: usize, bytes: usize) {
        self.entries.increment(entries as u64);
        self.bytes.increment(bytes as u64);
    }
}

/// Returns the counter of bytes written to tables.
pub(crate) fn state_bytes() -> Counter {
    counter!(STATE_BYTES)
}

pub(crate) fn state_flushed(elapsed: Duration) {
    counter!(STATE_FLUSHES).increment(1);
    histogram!(STATE_FLUSH_SECONDS).record(elapsed.as_secs_f64());
}
