//! A continuous backup waits for its hub and for unreadable files, prunes a full archive, and is missed once it stops.

use std::fs;
use std::process::Stdio;

use anyhow::Context as _;
use roost_chaos::harness::{Fleet, FleetPlan, scratch, until};
use serde_json::Value;

use crate::recovery::files::blocks;
use crate::recovery::hub::WAIT_TIMEOUT;
use crate::recovery::shell::Shell;

const STOPPED: &str = "the continuous backup of fleet.example.com has stopped";
const CONTENT: &str = "the bytes that were archived late";

/// Checks the note in the status, which must pass in any case, and waits for the metric.
async fn assert_reported(fleet: &Fleet, shell: &Shell, is_reported: bool) -> anyhow::Result<()> {
    let status = shell.run("cluster status --wait").await?;
    assert_eq!(status.contains(STOPPED), is_reported, "{status}");
    let probes = fleet.probes(1)?;
    let expected = f64::from(u8::from(is_reported));
    until("the metric", WAIT_TIMEOUT, async || {
        match probes.metric("roost_slot_missing").await {
            Ok(value) if value == expected => Ok(()),
            other => Err(format!("{other:?}")),
        }
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_waits_for_its_hub_and_its_files_and_is_missed_after_a_restore()
-> anyhow::Result<()> {
    let folder = scratch(env!("CARGO_TARGET_TMPDIR"), "follower");
    let mut fleet = FleetPlan::new(&folder, 1).prepare().await?;
    fleet.start_all(1..=1).await?;
    let shell = Shell::new(&fleet, 1)?;

    println!("a hub that never had a slot is not reported");
    assert_reported(&fleet, &shell, false).await?;

    println!("the first followers start together, while the hub is down");
    fleet.kill(1)?;
    let names = ["a", "b", "c"];
    let mut followers = Vec::new();
    for name in names {
        followers.push(shell.follow(name)?);
    }
    shell.until_logged("a.log", "retrying").await?;
    fleet.start_all(1..=1).await?;
    for name in names {
        shell
            .until_logged(&format!("{name}.log"), "stored base")
            .await?;
    }
    shell
        .until_printed("restore a --at latest --out -", "")
        .await?;
    for follower in &mut followers {
        follower.kill().await?;
    }

    println!(
        "a file is unreadable at first, and a restore to that time takes it from a later segment"
    );
    fs::write(folder.join("late"), CONTENT)?;
    shell.run("files put late").await?;
    shell.run("device create after-the-file").await?;
    let block = blocks(&fleet.data(1).join("files"))
        .pop()
        .context("no block")?;
    fs::rename(&block, folder.join("block"))?;
    let mut follower = shell.follow("a")?;
    shell
        .until_printed("restore a --at latest --out -", "after-the-file")
        .await?;
    shell
        .until_printed("backup verify a", "lacks 1 file")
        .await?;
    let timelines: Value = serde_json::from_str(&shell.run("backup list a --json").await?)?;
    let time = timelines[0]["ranges"][0]["to"]
        .as_str()
        .context("no time")?;
    let restore = format!("restore a --at {time} --out -");
    assert!(!shell.run(&restore).await?.contains(CONTENT));
    fs::rename(folder.join("block"), &block)?;
    shell.until_printed(&restore, CONTENT).await?;
    let verified = shell.run("backup verify a").await?;
    assert!(!verified.contains("lacks"), "{verified}");
    follower.kill().await?;

    println!("the hub is reported once its last slot is deleted, until that is dismissed");
    let error = shell.error_of("backup slot dismiss").await;
    assert!(error.contains("still has the slot a"), "{error}");
    for name in names {
        shell.run(&format!("backup slot delete {name}")).await?;
    }
    assert_reported(&fleet, &shell, true).await?;
    shell.run("backup slot dismiss").await?;
    assert_reported(&fleet, &shell, false).await?;

    println!("a restored hub is reported until it has a slot");
    fleet.kill(1)?;
    fleet.erase(1)?;
    shell
        .run("restore a --at latest --config node-1.toml")
        .await?;
    fleet.start_all(1..=1).await?;
    assert_reported(&fleet, &shell, true).await?;
    let _follower = shell.follow("a")?;
    shell.until_logged("a.log", "stored base").await?;
    assert_reported(&fleet, &shell, false).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_archive_that_cannot_be_written_is_pruned() -> anyhow::Result<()> {
    let folder = scratch(env!("CARGO_TARGET_TMPDIR"), "full-archive");
    let mut fleet = FleetPlan::new(&folder, 1).prepare().await?;
    fleet.start_all(1..=1).await?;
    let shell = Shell::new(&fleet, 1)?;
    let until_bases = async |is_expected: fn(usize) -> bool| {
        until("the bases", WAIT_TIMEOUT, async || {
            let entries = fs::read_dir(folder.join("archive"))?.flatten();
            let objects = entries
                .flat_map(|entry| fs::read_dir(entry.path()))
                .flatten();
            let names = objects.flatten().map(|object| object.file_name());
            let count = names
                .filter(|name| name.to_string_lossy().starts_with("base-"))
                .count();
            anyhow::ensure!(is_expected(count), "the archive has {count}");
            Ok(())
        })
        .await
    };
    fs::create_dir(folder.join("archive"))?;
    let follow = "backup archive --follow --interval 100ms --base-every 1s";
    let mut follower = shell.spawn(follow, "archive.log")?;
    until_bases(|count| count >= 5).await?;
    follower.kill().await?;

    let mut prune = shell.command(&format!("{follow} --keep 1s --prune-now"));
    prune.env("PREPARE", "trap '' XFSZ && ulimit -f 0");
    let _follower = prune.stderr(Stdio::null()).spawn()?;
    until_bases(|count| count < 5).await?;
    shell
        .until_printed("restore archive --at latest --out -", "")
        .await
}
