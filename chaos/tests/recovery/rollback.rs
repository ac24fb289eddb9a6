//! Node 3 is rolled back to an old disk image while node 1, the only other node with the newer log entries, is down.
//! Nodes 2 and 3 then write a different log, from which node 1 has diverged.

use std::process::Command;

use roost_chaos::harness::until;
use rustix::process::Signal;

use crate::hub::{Hub, PARTITIONS, WAIT_TIMEOUT};
use crate::rescue::fails_to_start;

/// Returns the number of events with this body, as read through `node`.
async fn count_events(hub: &Hub, node: u64, body: &[u8]) -> anyhow::Result<usize> {
    let owner = hub.fleet.service(node)?;
    let mut count = 0;
    for partition in 0..PARTITIONS {
        let events = owner.events(partition, 0).await?;
        count += events
            .iter()
            .filter(|event| event.body().is_ok_and(|stored| stored == body))
            .count();
    }
    Ok(count)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_with_a_diverged_log_exits_and_newer_writes_survive() -> anyhow::Result<()> {
    let mut hub = Hub::new("rolled-back", 3).await?;
    let data = hub.fleet.data(3);
    let image = hub.file("image");
    hub.fleet.signal(3, Signal::STOP)?;
    let copied = Command::new("cp")
        .arg("-a")
        .arg(&data)
        .arg(&image)
        .status()?;
    hub.fleet.signal(3, Signal::CONT)?;
    assert!(copied.success());
    hub.fleet.kill(2)?;
    until("writes without node 2", WAIT_TIMEOUT, || {
        hub.send(1, b"only at nodes 1 and 3")
    })
    .await?;
    hub.fleet.kill(1)?;
    hub.fleet.kill(3)?;

    hub.fleet.erase(3)?;
    std::fs::rename(&image, &data)?;
    for id in [2, 3] {
        hub.fleet.start(id, 1..=3)?;
    }
    hub.fleet.until_ready(2).await?;
    hub.send(2, b"of the second history").await?;

    // The first start records the divergence on disk; the second fails on that record.
    for _ in 0..2 {
        fails_to_start(&mut hub, 1, "has diverged from the cluster's").await?;
        assert!(hub.fleet.log(1).contains("roost cluster remove --id 1"));
    }
    hub.send(3, b"afterwards").await?;
    for node in [2, 3] {
        for body in [&b"of the second history"[..], b"afterwards"] {
            assert_eq!(count_events(&hub, node, body).await?, hub.devices.len());
        }
    }

    // Node 1's data folder still has the events that the other nodes lost, so a rescue from it recovers them.
    for id in [2, 3] {
        hub.fleet.kill(id)?;
    }
    let config = hub.file("node-1.toml");
    hub.roost(&[
        "rescue",
        "--config",
        &config,
        "--lost",
        "2,3",
        "--confirm",
        "fleet.example.com",
    ])
    .await?;
    hub.fleet.start(1, 1..=3)?;
    hub.fleet.until_ready(1).await?;
    assert!(count_events(&hub, 1, b"only at nodes 1 and 3").await? >= hub.devices.len());
    Ok(())
}
