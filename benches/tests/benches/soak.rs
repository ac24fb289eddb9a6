//! Checks the tools for long periods against real hubs: `roost-load soak` with the gauges of memory, and `backfill`.

use std::net::Ipv4Addr;

use roost_harness::{DevCluster, DevFile, Probes, Timeout, roost_binary, scratch, until};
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

#[tokio::test]
async fn a_backfilled_hub_has_equal_replicas_and_old_readings() {
    let folder = scratch(env!("CARGO_TARGET_TMPDIR"), "backfill");
    let address = Ipv4Addr::new(127, 0, 67, 11);
    let roost = async |words: &str| {
        let mut command = Command::new(roost_binary().unwrap());
        command.args(words.split(' ')).arg("--data").arg(&folder);
        let output = command.output().await.unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    let backfill = async || {
        let words = "backfill --readings 2000 --devices 20 --seconds 36000 --row-readings 3 --data";
        let mut command = Command::new(env!("CARGO_BIN_EXE_roost-load"));
        command.args(words.split(' ')).arg(&folder);
        String::from_utf8(command.output().await.unwrap().stderr).unwrap()
    };
    let mut cluster = DevCluster::start(&folder, 3, address).unwrap();
    roost("cluster status --wait").await;
    cluster.stop();
    assert_eq!(backfill().await, "");
    assert!(backfill().await.contains("the hub has events"));

    let _cluster = DevCluster::open(&folder, address).unwrap();
    roost("device create later").await;
    roost("cluster status --wait").await;
    roost("cluster verify").await;
    let all = roost("telemetry sensor-0000007 --json --since 11h").await;
    assert_eq!(all.lines().count(), 100);
    let half = roost("telemetry sensor-0000007 --json --since 5h").await;
    assert!((45..=55).contains(&half.lines().count()), "{half}");
}
