//! One machine is rolled back while the only node with the newer entries is down.

use std::process::Command;

use roost_chaos::harness::until;
use rustix::process::Signal;

use crate::hub::{Hub, PARTITIONS, WAIT_TIMEOUT};
use crate::rescue::fails_to_start;

/// How many events with this body a node shows.
async fn count(hub: &Hub, node: u64, body: &[u8]) -> anyhow::Result<usize> {
    let owner = hub.fleet.service(node)?;
    let mut count = 0;
    for partition in 0..PARTITIONS {
        let events = owner.events(partition, 0).await?;
        count += events
            .iter()
            .filter(|event| event.body().is_ok_and(|own| own == body))
            .count();
    }
    Ok(count)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_with_the_replaced_history_exits_and_nothing_later_is_lost() -> anyhow::Result<()> {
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

    // The second start relies on the marker that the first one stored.
    for _ in 0..2 {
        fails_to_start(&mut hub, 1, "has diverged from the cluster's").await?;
        assert!(hub.fleet.log(1).contains("roost cluster remove --id 1"));
    }
    hub.send(3, b"afterwards").await?;
    for node in [2, 3] {
        for body in [&b"of the second history"[..], b"afterwards"] {
            assert_eq!(count(&hub, node, body).await?, hub.devices.len());
        }
    }

    // The folder still has what the others have lost.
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
    assert!(count(&hub, 1, b"only at nodes 1 and 3").await? >= hub.devices.len());
    Ok(())
}
