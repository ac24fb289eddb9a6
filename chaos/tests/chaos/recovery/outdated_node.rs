//! A node that runs on an older copy of its folder must not complete a quorum that lacks an acknowledged write. The
//! upgrade tests run the same checks with peers of the previous release.

use std::fs;
use std::future::ready;
use std::process::Command;

use anyhow::ensure;
use roost_chaos::harness::{Fleet, FleetPlan, Logs, Release, Signal, Timeout, scratch, until};

const WAIT_TIMEOUT: Timeout = Timeout::seconds(90);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_outdated_node_follows_no_deposed_leader() -> anyhow::Result<()> {
    check_follows_no_deposed_leader("deposed-leader", &Release::current()?).await
}

pub(crate) async fn check_follows_no_deposed_leader(
    name: &str,
    peers: &Release,
) -> anyhow::Result<()> {
    let mut fleet = upgrade_node_2(name, peers).await?;
    assert_eq!(fleet.service(1)?.cluster().await?.meta_leader, Some(1));
    fleet.signal(1, Signal::STOP)?;
    create_group(&fleet, 3, "kept").await?;
    fleet.kill(3)?;
    roll_back_folder_2(&mut fleet)?;
    fleet.start(2, 1..=3)?;
    let probes = fleet.probes(2)?;
    until("node 2 to listen", WAIT_TIMEOUT, || probes.readiness()).await?;
    fleet.signal(1, Signal::CONT)?;
    check_kept(&mut fleet, 3).await
}

pub(crate) async fn check_elects_no_lagging_peer(
    name: &str,
    peers: &Release,
) -> anyhow::Result<()> {
    let mut fleet = upgrade_node_2(name, peers).await?;
    // With their data intact, nodes 2 and 3 are a quorum.
    fleet.kill(1)?;
    create_group(&fleet, 3, "first").await?;
    fleet.start(1, 1..=3)?;
    fleet.until_ready(1).await?;

    fleet.kill(3)?;
    create_group(&fleet, 1, "kept").await?;
    fleet.kill(1)?;
    roll_back_folder_2(&mut fleet)?;
    fleet.start(2, 1..=3)?;
    fleet.start(3, 1..=3)?;
    check_kept(&mut fleet, 1).await
}

/// Starts three nodes of `release`, copies the folder of node 2, and starts that node with this release.
async fn upgrade_node_2(name: &str, release: &Release) -> anyhow::Result<Fleet> {
    let folder = scratch(env!("CARGO_TARGET_TMPDIR"), name);
    let plan = FleetPlan {
        logs: Logs::Usual,
        ..FleetPlan::new(&folder, 3)
    };
    let mut fleet = plan.prepare().await?;
    (1..=3).for_each(|id| fleet.install(id, release));
    fleet.start_all(1..=3).await?;
    fleet.kill(2)?;
    let folders = [fleet.data(2), folder.join("copy")];
    ensure!(
        Command::new("cp")
            .arg("-a")
            .args(folders)
            .status()?
            .success()
    );
    fleet.install(2, &Release::current()?);
    fleet.start(2, 1..=3)?;
    fleet.until_ready(2).await?;
    Ok(fleet)
}

async fn create_group(fleet: &Fleet, via: u64, name: &str) -> anyhow::Result<()> {
    let (operator, words) = (fleet.operator(via), ["consumer-group", "create", name]);
    until("a quorum", WAIT_TIMEOUT, || operator.run(&words)).await?;
    Ok(())
}

/// Kills node 2, and replaces its folder with the copy.
fn roll_back_folder_2(fleet: &mut Fleet) -> anyhow::Result<()> {
    fleet.kill(2)?;
    fs::remove_dir_all(fleet.data(2))?;
    fs::rename(fleet.folder().join("copy"), fleet.data(2))?;
    Ok(())
}

/// Waits for node 2 to refuse its folder, starts the only node that has the consumer group, and checks that it is kept.
async fn check_kept(fleet: &mut Fleet, holder: u64) -> anyhow::Result<()> {
    until("node 2 to refuse its folder", WAIT_TIMEOUT, || {
        let log = fleet.log(2);
        ready(log.contains("older copy").then_some(()).ok_or(log))
    })
    .await?;
    fleet.start(holder, 1..=3)?;
    fleet.until_ready(holder).await?;
    let groups = fleet
        .operator(holder)
        .run(&["consumer-group", "list"])
        .await?;
    ensure!(groups.contains("kept"), "{groups}");
    Ok(())
}
