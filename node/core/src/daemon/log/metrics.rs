//! Metrics of the log.

use metrics::{Unit, counter, describe_counter, describe_gauge, gauge};

const QUEUED: &str = "roost_log_queued_bytes";
const DROPPED: &str = "roost_log_lines_dropped_total";
const SUPPRESSED: &str = "roost_log_lines_suppressed_total";

/// Registers the units and descriptions of the metrics.
pub fn describe() {
    describe_gauge!(QUEUED, Unit::Bytes, "log lines that wait for the output");
    describe_counter!(
        DROPPED,
        Unit::Count,
        "log lines dropped because the output was too slow; never audit lines"
    );
    describe_counter!(
        SUPPRESSED,
        Unit::Count,
        "repeated log lines that were counted in a summary and not written"
    );
}

pub(super) fn observe(queued_bytes: usize, dropped: u64, suppressed: u64) {
    gauge!(QUEUED).set(queued_bytes as f64);
    counter!(DROPPED).absolute(dropped);
    counter!(SUPPRESSED).absolute(suppressed);
}
