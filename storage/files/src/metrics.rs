//! Metrics of the file store. Labels never name a device or a file.

use std::time::Duration;

use metrics::{Unit, counter, describe_counter, describe_histogram, histogram};

use crate::error::WriteError;

const WRITTEN_BYTES: &str = "roost_file_store_written_bytes_total";
const READ_BYTES: &str = "roost_file_store_read_bytes_total";
const REPAIRED_BYTES: &str = "roost_file_store_repaired_bytes_total";
const DAMAGED: &str = "roost_file_store_damaged_total";
const FAILED_WRITES: &str = "roost_file_store_failed_writes_total";
const SLOW_REPLICAS: &str = "roost_file_store_slow_replicas_total";
const SYNC_SECONDS: &str = "roost_file_store_sync_seconds";

/// Registers the metrics' units and descriptions, which the metrics endpoint shows as HELP lines.
pub fn describe() {
    describe_counter!(
        WRITTEN_BYTES,
        Unit::Bytes,
        "bytes of files written to this node's disk"
    );
    describe_counter!(
        READ_BYTES,
        Unit::Bytes,
        "bytes of files read from this node's disk"
    );
    describe_counter!(
        REPAIRED_BYTES,
        Unit::Bytes,
        "bytes of files that this node lacked and fetched from other nodes"
    );
    describe_counter!(
        DAMAGED,
        Unit::Count,
        "damaged blocks and manifests found on this node's disk"
    );
    describe_counter!(
        FAILED_WRITES,
        Unit::Count,
        "blocks and block lists that were not stored on a quorum, by reason"
    );
    describe_counter!(
        SLOW_REPLICAS,
        Unit::Count,
        "block writes that continued without a slow replica"
    );
    describe_histogram!(
        SYNC_SECONDS,
        Unit::Seconds,
        "duration of one fsync of a block or manifest"
    );
}

pub(crate) fn written(bytes: u64) {
    counter!(WRITTEN_BYTES).increment(bytes);
}

pub(crate) fn read(bytes: u64) {
    counter!(READ_BYTES).increment(bytes);
}

pub(crate) fn repaired(bytes: u64) {
    counter!(REPAIRED_BYTES).increment(bytes);
}

pub(crate) fn damage_found() {
    counter!(DAMAGED).increment(1);
}

pub(crate) fn write_failed(error: &WriteError) {
    let reason = match error {
        WriteError::TooLarge { .. } | WriteError::TooManyBlocks => "too_large",
        WriteError::Md5Mismatch { .. } => "checksum",
        WriteError::Body(_) => "body",
        WriteError::DiskFull { .. } => "disk_full",
        WriteError::NoMajority(_) => "no_majority",
        WriteError::Busy => "busy",
    };
    counter!(FAILED_WRITES, "reason" => reason).increment(1);
}

pub(crate) fn slow_replica_dropped() {
    counter!(SLOW_REPLICAS).increment(1);
}

pub(crate) fn synced(elapsed: Duration) {
    histogram!(SYNC_SECONDS).record(elapsed.as_secs_f64());
}
