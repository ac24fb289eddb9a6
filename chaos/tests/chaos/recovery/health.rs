//! The status, the stop check and `verify` cover files, and full and hung disks.

use std::fs;
use std::os::unix::fs::FileExt as _;
use std::process::Command;

use anyhow::Context as _;
use roost_chaos::harness::until;
use serde_json::json;

use crate::recovery::files::blocks;
use crate::recovery::hub::{Hub, WAIT_TIMEOUT, get};

const LARGE_BYTES: usize = 400_000;

/// Waits until a command fails with `cause` in its output.
async fn until_refused(hub: &Hub, command: &str, cause: &str) -> anyhow::Result<()> {
    let args = Vec::from_iter(command.split(' '));
    let refused = async || match hub.fleet.operator(1).run(&args).await {
        Err(error) if error.to_string().contains(cause) => Ok(()),
        other => Err(format!("{other:?}")),
    };
    until(command, WAIT_TIMEOUT, refused).await
}

async fn restart(hub: &mut Hub, node: u64, settings: &[&str]) -> anyhow::Result<()> {
    hub.fleet.kill(node)?;
    hub.set(node, settings);
    hub.fleet.start(node, 1..=3)?;
    hub.fleet.until_ready(node).await
}

/// Overwrites one byte of each node's largest block.
fn damage(hub: &Hub, offsets: [u64; 3]) -> anyhow::Result<()> {
    for (node, offset) in (1..).zip(offsets) {
        let all = blocks(&hub.fleet.data(node).join("files")).into_iter();
        let largest = all
            .max_by_key(|path| path.metadata().map_or(0, |file| file.len()))
            .context("no block")?;
        fs::File::options()
            .write(true)
            .open(largest)?
            .write_all_at(b"!", offset)?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_check_covers_missing_and_lost_files_and_full_and_hung_disks() -> anyhow::Result<()> {
    let mut hub = Hub::new("store-health", 3).await?;

    println!("one full disk of three refuses no upload, but makes the other nodes needed");
    restart(&mut hub, 3, &["FILES__MIN_FREE_SPACE=1000000GiB"]).await?;
    let owner = hub.fleet.service(1)?;
    let leads = |status: &roost_chaos::harness::ClusterStatus| {
        status
            .leaders()
            .into_iter()
            .any(|(node, led)| node == 3 && led > 0)
    };
    owner
        .until_led("a leader at the full node", WAIT_TIMEOUT, leads)
        .await?;
    until_refused(&hub, "cluster status", "files.min_free_space").await?;
    for number in 0..16 {
        let status = hub.upload(3, &format!("lamp-{number}/more"), 10).await?;
        assert!(status.is_success(), "{status}");
    }
    until_refused(&hub, "cluster status", "node 3 lacks 16 of its files").await?;
    until_refused(
        &hub,
        "cluster status --may-stop 2",
        "no quorum of healthy replicas",
    )
    .await?;
    until_refused(&hub, "cluster verify", "4 of 4 partitions").await?;
    hub.fleet
        .operator(1)
        .run(&["cluster", "status", "--may-stop", "3", "--wait"])
        .await?;
    restart(&mut hub, 3, &["NODE__DISK_EXIT_TIMEOUT=1s"]).await?;
    assert!(hub.upload(1, "large", LARGE_BYTES).await?.is_success());
    hub.wait_until_healthy(1..=3).await?;

    println!("the status notices a block that was deleted by hand, which is then fetched again");
    let deleted = blocks(&hub.fleet.data(2).join("files")).remove(0);
    fs::remove_file(&deleted)?;
    hub.fleet
        .operator(1)
        .run(&["cluster", "status", "--wait"])
        .await?;
    until("the deleted block", WAIT_TIMEOUT, async || {
        deleted.exists().then_some(()).ok_or("it is missing")
    })
    .await?;

    println!("a block is rebuilt if each chunk is intact somewhere, and its file is named if not");
    damage(&hub, [1_000, 140_000, 280_000])?;
    let read = owner
        .authorized(reqwest::Method::GET, "/admin/files/large")
        .send()
        .await?;
    assert!(read.error_for_status()?.bytes().await? == vec![7; LARGE_BYTES]);
    hub.wait_until_healthy(1..=3).await?;
    damage(&hub, [1_000; 3])?;
    until_refused(&hub, "cluster verify", "1 of 4 partitions").await?;
    until_refused(
        &hub,
        "cluster status",
        "no reachable node has 1 of the files",
    )
    .await?;
    let is_listed = async || match get(&owner, "/admin/files-status").await {
        Ok(status) if status["lostFiles"] == json!(["large"]) => Ok(()),
        other => Err(format!("{other:?}")),
    };
    until("the lost file's name", WAIT_TIMEOUT, is_listed).await?;
    assert!(hub.upload(1, "large", 10).await?.is_success());
    hub.wait_until_healthy(1..=3).await?;

    println!("a node exits if a write to its folder of files hangs, as opening a FIFO does");
    let fifo = hub.file("fifo");
    assert!(Command::new("mkfifo").arg(&fifo).status()?.success());
    fs::rename(fifo, hub.fleet.data(3).join("files/roost.probe"))?;
    hub.until_failed(3, "files still hangs").await?;
    hub.send(1, b"after").await.map(drop)
}
