//! A damaged block of old events does not stop its node, which repairs it from a peer, or gives it up on request.

use std::fs;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use reqwest::{Method, StatusCode};
use roost_chaos::harness::until;
use serde_json::{Value, json};

use crate::recovery::hub::{Hub, WAIT_TIMEOUT};

/// Posts events of 200 kB that cannot be compressed.
async fn post_random_events(hub: &Hub, count: usize) -> anyhow::Result<()> {
    for _ in 0..count {
        let body = Vec::from_iter((0..200_000).map(|_| rand::random::<u8>()));
        hub.post_event(1, &body).await?;
    }
    Ok(())
}

fn largest_file(hub: &Hub, node: u64) -> anyhow::Result<PathBuf> {
    largest_in(&hub.fleet.data(node).join("state"))
}

fn largest_in(folder: &Path) -> anyhow::Result<PathBuf> {
    let files = fs::read_dir(folder)?.flatten();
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

/// Stops the last node, and damages one of the events that it reads when it starts, in a file below level 0.
async fn damage_recent_events(hub: &mut Hub, node: u64) -> anyhow::Result<()> {
    post_random_events(hub, 13).await?;
    // A node flushes when it stops, and then moves a large file of one partition down.
    hub.stop(node).await?;
    hub.fleet.start(node, 1..=node)?;
    hub.fleet.until_ready(node).await?;
    let path = largest_file(hub, node)?;
    let log = hub.fleet.data(node).join("state/LOG");
    until("the file's move", WAIT_TIMEOUT, async || {
        ensure!(fs::read_to_string(&log)?.contains("trivial_move"));
        Ok(())
    })
    .await?;
    hub.stop(node).await?;
    let file = fs::File::options().write(true).open(path)?;
    Ok(file.write_all_at(b"damage", 700_000)?)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replica_that_cannot_be_opened_is_repaired_from_a_peer() -> anyhow::Result<()> {
    let mut hub = Hub::with_partitions("damaged-closed", 3, 1).await?;
    damage_recent_events(&mut hub, 3).await?;
    hub.fleet.start(3, 1..=3)?;
    hub.until_logged(3, "stays closed until its events are repaired")
        .await?;
    hub.wait_until_healthy(1..=3).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_replicas_that_cannot_be_opened_are_repaired_without_a_leader() -> anyhow::Result<()> {
    let mut hub = Hub::with_partitions("damaged-majority", 3, 1).await?;
    post_random_events(&hub, 3).await?;
    for node in [2, 3] {
        hub.stop(node).await?;
        let path = largest_file(&hub, node)?;
        let file = fs::File::options().write(true).open(path)?;
        file.write_all_at(b"damage", 100_000)?;
    }
    hub.start(2..=3).await?;
    hub.wait_until_healthy(1..=3).await?;
    assert_eq!(hub.fleet.service(3)?.events(0, 0).await?.len(), 4);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_single_node_starts_with_a_damaged_block_and_gives_it_up_on_request() -> anyhow::Result<()>
{
    let mut hub = Hub::small("damaged-skipped", 1).await?;
    damage_recent_events(&mut hub, 1).await?;
    hub.fleet.start_all(1..=1).await?;
    hub.until_status("see `roost cluster skip-damaged-events`")
        .await?;
    hub.post_event(1, b"afterwards").await?;

    println!("nothing is given up without a confirmation");
    let (operator, owner) = (hub.fleet.operator(1), hub.fleet.service(1)?);
    let skip = ["cluster", "skip-damaged-events", "--yes"];
    operator.run(&skip[..2]).await.unwrap_err();
    let request = owner.authorized(Method::POST, "/admin/cluster/damaged-events/skip");
    let response = request.json(&json!([])).send().await?;
    assert_eq!(response.status(), StatusCode::CONFLICT);
    owner.events(0, 0).await.unwrap_err();

    let printed = operator.run(&skip).await?;
    println!("{printed}");
    assert!(printed.contains("gave up 1 event"), "{printed}");
    hub.stop(1).await?;
    hub.start(1..=1).await?;
    let events = hub.fleet.service(1)?.events(0, 0).await?;
    let kept = Vec::from_iter(events.iter().map(|event| event.sequence_number));
    let lost = Vec::from_iter((0..15).filter(|number| !kept.contains(number)));
    assert_eq!((kept.len(), lost.len()), (14, 1));
    assert!(printed.contains(&format!("events {0} to {0}, enqueued from", lost[0])));
    operator.run(&["backup", &hub.file("backup")]).await?;

    println!("a route that passes the event counts it as lost");
    let endpoint = json!({"name": "e", "url": "http://localhost:9", "startAt": "earliest"});
    let route = json!({"name": "r", "condition": "false", "endpointNames": ["e"]});
    let routing = json!({"endpoints": {"http": [endpoint]}, "routes": [route]});
    owner
        .call::<Value>(Method::PUT, "/admin/routing", Some(&routing))
        .await?;
    until("the count", WAIT_TIMEOUT, async || {
        let health: Value = owner
            .call(Method::GET, "/admin/routing/health", None)
            .await?;
        let (health, partition) = (&health["value"][0], &health["value"][0]["partitions"][0]);
        ensure!(
            partition["backlog"] == 0 && partition["lostCount"] == 1,
            "{health}"
        );
        ensure!(health["healthStatus"] == "degraded", "{health}");
        Ok(())
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_starts_without_a_lost_file_of_events_when_it_is_told_to() -> anyhow::Result<()> {
    let mut hub = Hub::small("lost-events", 1).await?;
    post_random_events(&hub, 3).await?;
    hub.stop(1).await?;
    let path = largest_file(&hub, 1)?;
    fs::remove_file(&path)?;
    hub.fleet.start(1, [1])?;
    hub.until_failed(1, &path.to_string_lossy()).await?;
    assert!(hub.fleet.log(1).contains("`.remove` after it"));

    fs::File::create(path.with_added_extension("remove"))?;
    hub.fleet.start_all(1..=1).await?;
    let operator = hub.fleet.operator(1);
    operator.verify().await.unwrap_err();
    let skip = ["cluster", "skip-damaged-events", "--yes"];
    let printed = operator.run(&skip).await?;
    assert!(printed.contains("events 0 to 3,"), "{printed}");
    hub.post_event(1, b"afterwards").await?;
    assert_eq!(hub.fleet.service(1)?.events(0, 0).await?.len(), 1);
    hub.wait_until_healthy(1..=1).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rescue_keeps_the_tables_of_a_node_with_a_damaged_log_and_damaged_events()
-> anyhow::Result<()> {
    let mut hub = Hub::small("damaged-rescue", 1).await?;
    damage_recent_events(&mut hub, 1).await?;
    let manifest = fs::read_to_string(hub.fleet.data(1).join("log/CURRENT"))?;
    let manifest = hub.fleet.data(1).join("log").join(manifest.trim());
    let file = fs::File::options().write(true).open(manifest)?;
    file.write_all_at(b"damage", 50)?;
    hub.fleet.start(1, [1])?;
    hub.until_failed(1, "`roost rescue` if only the folder `log`")
        .await?;

    hub.rescue_first_node(&[]).await?;
    hub.fleet.start_all(1..=1).await?;
    let operator = hub.fleet.operator(1);
    operator.verify().await.unwrap_err();
    let skip = ["cluster", "skip-damaged-events", "--yes"];
    assert!(operator.run(&skip).await?.contains("gave up 1 event"));
    assert_eq!(hub.fleet.service(1)?.events(0, 0).await?.len(), 13);
    hub.check_devices(1).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rescue_keeps_the_writes_before_the_damage_in_a_log() -> anyhow::Result<()> {
    for extension in ["log", "sst"] {
        let mut hub = Hub::small("damaged-log", 1).await?;
        post_random_events(&hub, 8).await?;
        hub.fleet.kill(1)?;
        let folder = hub.fleet.data(1).join("log");
        if extension == "sst" {
            // Opening the log moves its entries into a table file.
            hub.assert_fails(
                &["rescue", "--config", &hub.file("node-1.toml")],
                "start them",
            )
            .await?;
        }
        let path = largest_in(&folder)?;
        assert_eq!(path.extension(), Some(extension.as_ref()));
        let file = fs::File::options().write(true).open(&path)?;
        file.write_all_at(b"damage", 700_000)?;
        hub.fleet.start(1, [1])?;
        hub.until_failed(1, "`roost rescue` if only the folder `log`")
            .await?;

        hub.rescue_first_node(&[]).await?;
        hub.start(1..=1).await?;
        // The device's creation, and three of the eight messages.
        assert_eq!(hub.fleet.service(1)?.events(0, 0).await?.len(), 4);
        hub.check_devices(1).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn events_that_all_replicas_lack_are_given_up_after_a_rescue() -> anyhow::Result<()> {
    let mut hub = Hub::with_partitions("damaged-everywhere", 3, 1).await?;
    post_random_events(&hub, 3).await?;
    for node in 1..=3 {
        hub.stop(node).await?;
        let file = fs::File::options()
            .write(true)
            .open(largest_file(&hub, node)?)?;
        file.write_all_at(b"damage", 300_000)?;
    }
    hub.rescue_first_node(&["--lost", "2,3"]).await?;
    hub.fleet.start_all(1..=1).await?;
    let operator = hub.fleet.operator(1);
    operator.verify().await.unwrap_err();
    let skip = ["cluster", "skip-damaged-events", "--yes"];
    assert!(operator.run(&skip).await?.contains("gave up 1 event"));
    assert_eq!(hub.fleet.service(1)?.events(0, 0).await?.len(), 3);
    hub.wait_until_healthy(1..=1).await
}
