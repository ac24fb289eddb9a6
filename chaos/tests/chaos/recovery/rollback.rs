//! A node is rolled back to an old disk image, and writes a different log than the one that others have copied.

use std::process::Command;

use roost_chaos::harness::until;
use rustix::process::Signal;

use crate::recovery::hub::{Hub, PARTITIONS, WAIT_TIMEOUT};
use crate::recovery::rescue::fails_to_start;
use crate::recovery::shell::Shell;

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

/// Node 3 is rolled back while node 1, the only other node with the newer log entries, is down.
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
    hub.rescue_first_node(&["--lost", "2,3"]).await?;
    hub.fleet.start(1, 1..=3)?;
    hub.fleet.until_ready(1).await?;
    assert!(count_events(&hub, 1, b"only at nodes 1 and 3").await? >= hub.devices.len());
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_archive_starts_a_new_timeline_when_its_hub_was_rolled_back() -> anyhow::Result<()> {
    let mut hub = Hub::small("rolled-back-archive", 1).await?;
    let shell = Shell::new(&hub.fleet, 1)?;
    let latest = "restore archive --at latest --out -";
    let mut follower = shell.follow("archive")?;
    shell.until_printed(latest, "lamp-0").await?;
    follower.kill().await?;
    hub.stop(1).await?;
    let (data, image) = (hub.fleet.data(1), hub.file("image"));
    let mut copy = Command::new("cp");
    assert!(copy.arg("-a").arg(&data).arg(&image).status()?.success());

    println!("a restart alone continues the timeline");
    hub.start(1..=1).await?;
    let mut follower = shell.follow("archive")?;
    shell.run("device create discarded").await?;
    shell.until_printed(latest, "discarded").await?;
    follower.kill().await?;
    assert!(!shell.read("archive.log").contains("gap"));

    println!("the log of the earlier copy grows longer than the archived one");
    hub.stop(1).await?;
    hub.fleet.erase(1)?;
    std::fs::rename(&image, &data)?;
    hub.start(1..=1).await?;
    shell.run("device create kept").await?;
    for _ in 0..200 {
        hub.post_event(1, b"of the second history").await?;
    }
    let _follower = shell.follow("archive")?;
    shell
        .until_logged("archive.log", "another timeline")
        .await?;
    shell.until_printed(latest, "kept").await?;
    assert!(!shell.run(latest).await?.contains("discarded"));
    shell.run("backup verify archive").await.map(drop)
}
