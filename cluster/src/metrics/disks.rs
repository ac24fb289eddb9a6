//! The metrics of disk space.

use std::time::Duration;

use metrics::{Unit, counter, describe_counter, describe_gauge, gauge};
use roost_admin::storage::EventStorage;
use roost_engine::Backlog;

use crate::disk::DiskSpace;

pub(super) fn describe() {
    describe_gauge!(
        "roost_storage_backlog_bytes",
        Unit::Bytes,
        "flushed data that awaits compaction, by kind: events or tables"
    );
    describe_gauge!(
        "roost_storage_behind",
        "1 if writes were delayed in the last 30 s, because flushes or compactions are behind"
    );
    describe_gauge!(
        "roost_storage_free_bytes",
        Unit::Bytes,
        "free space on the file system of the data folder"
    );
    describe_gauge!(
        "roost_storage_reserve_bytes",
        Unit::Bytes,
        "free space that events may not use"
    );
    describe_gauge!(
        "roost_storage_full_in_seconds",
        Unit::Seconds,
        "time until events reach the reserve at their recent rate; NaN if retention stops them before that"
    );
    describe_gauge!(
        "roost_storage_file_removed",
        "1 if another program has recently removed a database file"
    );
    describe_gauge!(
        "roost_storage_damaged_files",
        "damaged files of events that wait for their repair"
    );
    describe_counter!(
        "roost_storage_repaired_files_total",
        "damaged files of events that were repaired from another replica"
    );
    describe_gauge!(
        "roost_hub_refusing_events",
        "1 while too few nodes have disk space for a hub's events"
    );
    describe_gauge!(
        "roost_hub_history_seconds",
        Unit::Seconds,
        "how far back this node's replicas have all events"
    );
    describe_gauge!(
        "roost_hub_disk_bytes",
        Unit::Bytes,
        "disk space of a hub's replicas on this node"
    );
    describe_gauge!(
        "roost_hub_daily_disk_bytes",
        Unit::Bytes,
        "disk space that a day's events take on this node"
    );
    describe_gauge!(
        "roost_hub_retention_limited",
        "1 if retention.partition_size deletes events before retention.age, or will"
    );
}

pub(crate) fn space(space: DiskSpace) {
    gauge!("roost_storage_free_bytes").set(space.free as f64);
    gauge!("roost_storage_reserve_bytes").set(space.reserve as f64);
}

pub(crate) fn backlog(backlog: Backlog, is_behind: bool) {
    gauge!("roost_storage_backlog_bytes", "kind" => "events").set(backlog.large_bytes as f64);
    gauge!("roost_storage_backlog_bytes", "kind" => "tables").set(backlog.small_bytes as f64);
    gauge!("roost_storage_behind").set(u8::from(is_behind));
}

pub(crate) fn time_until_full(time: Option<Duration>) {
    gauge!("roost_storage_full_in_seconds").set(time.map_or(f64::NAN, |time| time.as_secs_f64()));
}

pub(crate) fn missing_file(is_reported: bool) {
    gauge!("roost_storage_file_removed").set(u8::from(is_reported));
}

pub(crate) fn refusing_events(hub: &str, is_refusing: bool) {
    gauge!("roost_hub_refusing_events", "hub" => hub.to_owned()).set(u8::from(is_refusing));
}

pub(crate) fn events(events: &EventStorage) {
    let labels = [("hub", events.hub.clone())];
    gauge!("roost_hub_history_seconds", &labels).set(events.history_seconds as f64);
    gauge!("roost_hub_disk_bytes", &labels).set(events.disk_bytes as f64);
    gauge!("roost_hub_daily_disk_bytes", &labels).set(events.disk_bytes_per_day as f64);
    gauge!("roost_hub_retention_limited", &labels)
        .set(u8::from(events.retention_warning.is_some()));
}

pub(super) fn forget_hub(hub: String) {
    refusing_events(&hub, false);
    events(&EventStorage {
        hub,
        ..EventStorage::default()
    });
}

pub(crate) fn damaged_files(count: usize) {
    gauge!("roost_storage_damaged_files").set(count as f64);
    // Without an earlier zero, an alert on the counter's increase would miss the first repair.
    counter!("roost_storage_repaired_files_total").increment(0);
}

pub(crate) fn file_repaired() {
    counter!("roost_storage_repaired_files_total").increment(1);
}
