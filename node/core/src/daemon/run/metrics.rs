//! The node's own metrics, and the descriptions of all layers' metrics.

use metrics::{Unit, describe_gauge, gauge};
use roost_model::Timestamp;

const BUILD: &str = "roost_build_info";
const RESIDENT: &str = "process_resident_memory_bytes";
const OPEN_FILES: &str = "process_open_fds";
const MAX_FILES: &str = "process_max_fds";
const CONNECTION_FILES: &str = "roost_connection_files";
const CONNECTION_FILES_ALLOWED: &str = "roost_connection_files_allowed";
const HUB_CERTIFICATE: &str = "roost_hub_certificate_not_after_seconds";
const READY: &str = "roost_node_ready";

/// Registers the units and descriptions of the metrics.
pub(super) fn describe() {
    roost_engine::describe();
    roost_partition::metrics::describe();
    roost_cluster::describe();
    roost_cluster::rpc::describe_metrics();
    roost_actors::describe();
    roost_edge::describe();
    roost_streams::describe();
    roost_monitor::describe();
    roost_provisioning::describe();
    roost_mqtt::metrics::describe();
    roost_amqp::describe();
    roost_kafka::describe();
    roost_http::metrics::describe();
    crate::daemon::log::describe();
    crate::daemon::memory::describe();
    describe_gauge!(BUILD, "1, with the version as label");
    describe_gauge!(
        RESIDENT,
        Unit::Bytes,
        "memory of the process that is in RAM"
    );
    describe_gauge!(
        OPEN_FILES,
        Unit::Count,
        "open files and sockets of the process"
    );
    describe_gauge!(MAX_FILES, Unit::Count, "the process's limit of open files");
    describe_gauge!(
        CONNECTION_FILES,
        Unit::Count,
        "open files of clients' connections"
    );
    describe_gauge!(
        CONNECTION_FILES_ALLOWED,
        Unit::Count,
        "open files that clients' connections may have"
    );
    describe_gauge!(
        READY,
        "1 while the node serves, 0 while it should get no traffic"
    );
    describe_gauge!(
        HUB_CERTIFICATE,
        Unit::Seconds,
        "when a hub's own certificate expires, since 1970; 0 once it is removed"
    );
    gauge!(BUILD, "version" => env!("CARGO_PKG_VERSION")).set(1.0);
}

/// Records whether the node serves.
pub(super) fn ready(ready: bool) {
    gauge!(READY).set(if ready { 1.0 } else { 0.0 });
}

/// Records when a hub's own certificate expires, or that it has none any more.
pub(super) fn hub_certificate(hub: &str, not_after: Option<Timestamp>) {
    let seconds = not_after.map_or(0, Timestamp::as_secs);
    gauge!(HUB_CERTIFICATE, "hub" => hub.to_owned()).set(seconds as f64);
}

/// Records the process's limit of open files, and the part of it that clients' connections may have.
pub(super) fn file_limits(process: usize, connections: usize) {
    gauge!(MAX_FILES).set(process as f64);
    gauge!(CONNECTION_FILES_ALLOWED).set(connections as f64);
}

/// Records the number of file descriptors that client connections use.
pub(super) fn connection_files(used: usize) {
    gauge!(CONNECTION_FILES).set(used as f64);
}

/// Updates the process metrics. Called on each scrape.
pub(super) fn observe_process(open_files: Option<usize>) {
    if let Some(bytes) = resident_bytes() {
        gauge!(RESIDENT).set(bytes as f64);
    }
    if let Some(files) = open_files {
        gauge!(OPEN_FILES).set(files as f64);
    }
}

/// Returns the resident memory, from the page count in the second field of `statm` (proc(5)).
fn resident_bytes() -> Option<u64> {
    let statm = std::fs::read_to_string("/proc/self/statm").ok()?;
    let pages: u64 = statm.split(' ').nth(1)?.parse().ok()?;
    Some(pages * rustix::param::page_size() as u64)
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::collections::BTreeSet;
    use std::path::Path;

    use metrics::{
        Counter, Gauge, Histogram, Key, KeyName, Metadata, Recorder, SharedString, Unit,
    };

    /// Metric names with their types, as the reference page lists them.
    #[derive(Default)]
    struct Described(RefCell<BTreeSet<(String, String)>>);

    impl Described {
        fn add(&self, name: &KeyName, kind: &str) {
            let entry = (name.as_str().to_owned(), kind.to_owned());
            self.0.borrow_mut().insert(entry);
        }
    }

    impl Recorder for Described {
        fn describe_counter(&self, name: KeyName, _: Option<Unit>, _: SharedString) {
            self.add(&name, "counter");
        }

        fn describe_gauge(&self, name: KeyName, _: Option<Unit>, _: SharedString) {
            self.add(&name, "gauge");
        }

        fn describe_histogram(&self, name: KeyName, _: Option<Unit>, _: SharedString) {
            // Only `_seconds` histograms have buckets (see `telemetry`).
            let has_buckets = name.as_str().ends_with("_seconds");
            self.add(&name, if has_buckets { "histogram" } else { "summary" });
        }

        fn register_counter(&self, _: &Key, _: &Metadata<'_>) -> Counter {
            Counter::noop()
        }

        fn register_gauge(&self, _: &Key, _: &Metadata<'_>) -> Gauge {
            Gauge::noop()
        }

        fn register_histogram(&self, _: &Key, _: &Metadata<'_>) -> Histogram {
            Histogram::noop()
        }
    }

    /// Returns the name and type of each metric in the reference page's tables, whose columns are name, type, unit,
    /// labels and meaning.
    fn documented_metrics() -> BTreeSet<(String, String)> {
        let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/metrics.md");
        let text = std::fs::read_to_string(page).unwrap();
        let row = |line: &str| {
            let cells: Vec<&str> = line.split('|').map(str::trim).collect();
            let name = cells.get(1)?.strip_prefix('`')?.strip_suffix('`')?;
            (cells.len() == 7).then(|| (name.to_owned(), cells[2].to_owned()))
        };
        text.lines().filter_map(row).collect()
    }

    #[test]
    fn the_reference_page_lists_exactly_the_described_metrics() {
        let described = Described::default();
        metrics::with_local_recorder(&described, super::describe);
        let described = described.0.into_inner();
        let page = documented_metrics();
        assert!(
            page.len() > 50,
            "docs/reference/metrics.md has an unexpected format: {page:?}"
        );
        let missing: Vec<_> = described.difference(&page).collect();
        let unknown: Vec<_> = page.difference(&described).collect();
        assert!(
            missing.is_empty() && unknown.is_empty(),
            "docs/reference/metrics.md lacks {missing:?}, and lists the unknown metrics {unknown:?}"
        );
    }

    #[test]
    fn resident_memory_is_reported() {
        assert!(super::resident_bytes().unwrap() > 1 << 20);
    }
}
