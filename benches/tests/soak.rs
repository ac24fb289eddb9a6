//! Checks that `roost-load soak` runs against a real hub, and that the node's gauges account for its memory.

use std::net::Ipv4Addr;

use roost_chaos::harness::{DevCluster, DevFile, Probes, Timeout, scratch, until};
use tokio::process::Command;

#[tokio::test]
async fn a_mixed_load_fills_buffers_that_the_allocated_total_includes() {
    let folder = scratch(env!("CARGO_TARGET_TMPDIR"), "soak");
    let _cluster = DevCluster::start(&folder, 1, Ipv4Addr::new(127, 0, 67, 1)).unwrap();
    let output = Command::new(env!("CARGO_BIN_EXE_roost-load"))
        .args(["soak", "--operations", "10000", "-c", "4", "--hub"])
        .arg(folder.join(DevFile::NAME))
        .output()
        .await
        .unwrap();
    let stdout = String::from_utf8_lossy(&output.stdout);
    assert!(stdout.contains(", 0 failed rounds"), "{output:?}");

    let hub = DevFile::read(&folder).unwrap();
    let probes = Probes::at(hub.nodes[0].metrics_address()).unwrap();
    let names = [
        "roost_memory_allocator_resident_bytes",
        "roost_memory_allocated_bytes",
        "roost_memory_buffer_bytes",
        r#"roost_memory_buffer_bytes{buffer="log_memtables"}"#,
        r#"roost_memory_buffer_bytes{buffer="log_entries"}"#,
        r#"roost_memory_buffer_bytes{buffer="state_memtables"}"#,
        r#"roost_memory_buffer_bytes{buffer="desired_changes"}"#,
        r#"roost_memory_buffer_bytes{buffer="feed"}"#,
    ];
    let timeout = Timeout::seconds(60);
    until("a sample after the load", timeout, async || {
        let values = probes.metrics(names).await.unwrap();
        let [resident, allocated, buffers, log_memtables, ..] = values;
        // Four in five operations are messages of 256 bytes.
        let has_payloads = log_memtables > 2e6;
        let is_nested = resident >= allocated && allocated > buffers;
        let is_complete = has_payloads && is_nested && values.iter().all(|bytes| *bytes > 0.0);
        is_complete.then_some(()).ok_or(format!("{values:?}"))
    })
    .await
    .unwrap();
}
