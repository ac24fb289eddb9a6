//! File metrics. The content store defines its own.

use std::time::Duration;

use metrics::{Unit, counter, describe_counter, describe_gauge, gauge};
use roost_model::PartitionId;
use roost_model::file::FileTotals;

use crate::wire::files::MissingFiles;

const COMMITTED: &str = "roost_file_commits_total";
const COPIED: &str = "roost_file_copies_total";
const COPY_FAILING: &str = "roost_file_copy_failing_seconds";
const FILES: &str = "roost_files";
const LOCAL_BYTES: &str = "roost_file_local_bytes";
const MISSING: &str = "roost_files_missing";
const NOTIFICATIONS: &str = "roost_file_notifications";
const OPEN_UPLOADS: &str = "roost_file_open_uploads";
const UNCOPIED: &str = "roost_files_uncopied";

/// The file metrics of one partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct FileMetrics([(&'static str, String); 2]);

pub(crate) fn describe_metrics() {
    describe_counter!(COMMITTED, Unit::Count, "commits of files at this leader");
    describe_counter!(
        COPIED,
        Unit::Count,
        "files that this leader has copied to the object store"
    );
    describe_gauge!(
        COPY_FAILING,
        Unit::Seconds,
        "how long copies to the object store have been failing"
    );
    describe_gauge!(FILES, Unit::Count, "files of a partition, at its leader");
    describe_gauge!(
        LOCAL_BYTES,
        Unit::Bytes,
        "size of the files that a partition's replicas hold, at its leader"
    );
    describe_gauge!(MISSING, Unit::Count, "files whose bytes this replica lacks");
    describe_gauge!(
        NOTIFICATIONS,
        Unit::Count,
        "pending file notifications, at the leader"
    );
    describe_gauge!(
        OPEN_UPLOADS,
        Unit::Count,
        "unfinished uploads, at the leader"
    );
    describe_gauge!(
        UNCOPIED,
        Unit::Count,
        "files not yet copied to the object store, at the leader"
    );
    roost_files::metrics::describe();
}

impl FileMetrics {
    pub(crate) fn new(hub: String, partition: PartitionId) -> Self {
        Self([("hub", hub), ("partition", partition.to_string())])
    }

    pub(crate) fn committed(&self) {
        counter!(COMMITTED, &self.0).increment(1);
    }

    pub(crate) fn copied(&self) {
        counter!(COPIED, &self.0).increment(1);
    }

    pub(crate) fn set_missing(&self, missing: MissingFiles) {
        gauge!(MISSING, &self.0).set((missing.repairable + missing.unavailable) as f64);
    }

    pub(crate) fn set_totals(&self, totals: &FileTotals, failing_for: Duration) {
        let values = [
            (FILES, totals.files),
            (LOCAL_BYTES, totals.local_bytes),
            (NOTIFICATIONS, totals.notifications),
            (OPEN_UPLOADS, totals.open_uploads),
            (UNCOPIED, totals.uncopied_files),
            (COPY_FAILING, failing_for.as_secs()),
        ];
        for (name, value) in values {
            gauge!(name, &self.0).set(value as f64);
        }
    }
}
