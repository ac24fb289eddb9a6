//! A damaged block of old events does not stop its node, which repairs it if it has a peer.

use std::fs;
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;

use anyhow::{Context as _, ensure};
use roost_chaos::harness::until;

use crate::hub::{Hub, WAIT_TIMEOUT};

/// Posts events of 200 kB that cannot be compressed.
async fn post_random_events(hub: &Hub, count: usize) -> anyhow::Result<()> {
    for _ in 0..count {
        let body = Vec::from_iter((0..200_000).map(|_| rand::random::<u8>()));
        hub.post_event(1, &body).await?;
    }
    Ok(())
}

fn largest_file(hub: &Hub, node: u64) -> anyhow::Result<PathBuf> {
    let files = fs::read_dir(hub.fleet.data(node).join("state"))?.flatten();
    let largest = files.max_by_key(|file| file.metadata().map_or(0, |file| file.len()));
    Ok(largest.context("the node has no files")?.path())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_damaged_block_of_events_is_repaired_while_its_node_runs() -> anyhow::Result<()> {
    let mut hub = Hub::small("damaged-events", 3).await?;
    post_random_events(&hub, 8).await?;

    println!("a restore sends node 3 snapshots, whose files have the events of one partition each");
    let backup = hub.file("backup");
    hub.fleet.operator(1).run(&["backup", &backup]).await?;
    for node in 1..=3 {
        hub.fleet.kill(node)?;
        hub.fleet.erase(node)?;
    }
    let config = hub.fleet.configure(1, 1..=3)?.display().to_string();
    hub.roost(&["restore", &backup, "--config", &config])
        .await?;
    hub.start(1..=3).await?;

    let path = largest_file(&hub, 3)?;
    let file = fs::File::options().write(true).open(&path)?;
    for offset in (100_000..1_500_000).step_by(200_000) {
        file.write_all_at(b"damage", offset)?;
    }
    drop(file);

    println!("the background comparison or `verify` finds the damage");
    let operator = hub.fleet.operator(1);
    let verified = format!("{:?}", operator.run(&["cluster", "verify"]).await);
    println!("{verified}");
    assert!(!verified.contains("no answer"), "{verified}");
    hub.until_logged(3, "a damaged file of events is repaired")
        .await?;
    operator.run(&["cluster", "verify"]).await?;
    assert!(hub.fleet.log(3).contains(&*path.to_string_lossy()));
    assert_eq!(hub.fleet.ended(3)?, None);
    hub.wait_until_healthy(1..=3).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_single_node_remembers_a_damaged_block_and_trims_it() -> anyhow::Result<()> {
    let mut hub = Hub::small("damaged-alone", 1).await?;
    post_random_events(&hub, 100).await?;
    hub.stop(1).await?;
    hub.start(1..=1).await?;

    println!("`verify` finds the damage although the block is cached");
    let owner = hub.fleet.service(1)?;
    let count = owner.events(0, 0).await?.len();
    assert_eq!(count, 101);
    let file = fs::File::options()
        .write(true)
        .open(largest_file(&hub, 1)?)?;
    file.write_all_at(b"damage", 500_000)?;
    let operator = hub.fleet.operator(1);
    operator.run(&["cluster", "verify"]).await.unwrap_err();

    println!("the status names it after a restart");
    hub.stop(1).await?;
    hub.fleet.start_all(1..=1).await?;
    hub.until_status("node 1 has damaged events").await?;

    println!("retention passes the block");
    let limit = ["hub", "set", "retention.partition_size=16MiB"];
    operator.run(&limit).await?;
    until("a trim", WAIT_TIMEOUT, async || {
        let oldest = owner.first_event(0, "from=earliest").await?;
        ensure!(oldest.is_some_and(|event| event.sequence_number > 3));
        Ok(())
    })
    .await?;
    hub.post_event(1, b"afterwards").await
}
