//! A cluster is upgraded node by node from each earlier release, with real processes of both: nothing acknowledged is
//! lost during the upgrade, the rollback and the second upgrade, and replicas stay equal.
//!
//! The tests need the released binaries (see [`Release::released`]), so they run only with `--ignored`. `make test-all`
//! selects `newest_release`, and `make chaos` selects `older_release`.

#![expect(clippy::unwrap_used, reason = "helpers of tests fail as tests do")]

use std::fs;
use std::future::ready;
use std::process::Command;

use anyhow::ensure;
use roost_chaos::harness::{
    Fleet, FleetPlan, Logs, Release, Signal, Timeout, loopback_network, python, roost_binary,
    scratch, until,
};
use roost_chaos::publish;
use roost_chaos::upgrade::{self, Plan, Report};

const WAIT_TIMEOUT: Timeout = Timeout::seconds(90);

async fn upgrade_from(version: &str) -> Report {
    let name = format!("upgrade-{version}");
    let plan = Plan {
        earlier: Release::released(version).unwrap(),
        devices: 3,
        publishers: 6,
        folder: scratch(env!("CARGO_TARGET_TMPDIR"), &name),
        first_address: loopback_network(&name),
    };
    let report = upgrade::run_short(&plan).await.unwrap();
    publish(&report);
    let broken = report.broken_promises();
    assert!(
        broken.is_empty(),
        "{} promises were broken:\n{}",
        broken.len(),
        broken.join("\n")
    );
    // The load runs until these counts are reached, so a shortfall means that the audit missed operations.
    let evidence = &report.work.evidence;
    for (what, seen, enough) in [
        ("changes of twins", evidence.changes, 200),
        ("settled messages", evidence.feedback, 50),
        ("replicas", evidence.replicas, 18),
        ("telemetry", report.work.telemetry.acked, 1000),
    ] {
        assert!(seen >= enough, "audited only {seen} of {enough} {what}");
    }
    report
}

fn assert_routes_delivered(report: &Report) {
    let arrived: Vec<usize> = report.deliveries.iter().map(|one| one.arrived).collect();
    assert!(
        arrived.len() == 3 && arrived.iter().all(|events| *events >= 200),
        "expected at least 200 events at each of three endpoints, found {arrived:?}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the binary of release 0.6"]
async fn a_rolling_upgrade_from_the_newest_release_loses_nothing() {
    assert_routes_delivered(&upgrade_from("0.6.0").await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the binary of release 0.5"]
async fn a_rolling_upgrade_from_older_release_0_5_loses_nothing() {
    assert_routes_delivered(&upgrade_from("0.5.0").await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the binary of release 0.4"]
async fn a_rolling_upgrade_from_older_release_0_4_loses_nothing() {
    assert_routes_delivered(&upgrade_from("0.4.0").await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the binary of release 0.3"]
async fn a_rolling_upgrade_from_older_release_0_3_loses_nothing() {
    assert_routes_delivered(&upgrade_from("0.3.0").await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the binary of release 0.2"]
async fn a_rolling_upgrade_from_older_release_0_2_loses_nothing() {
    assert_routes_delivered(&upgrade_from("0.2.0").await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the binary of release 0.1"]
async fn a_rolling_upgrade_from_older_release_0_1_loses_nothing() {
    upgrade_from("0.1.0").await;
}

#[test]
#[ignore = "needs the binary of release 0.6"]
fn an_archive_has_no_gap_across_the_upgrade_from_the_newest_release() {
    run_archive_story("0.6.0", "an_archive_continues_across_the_upgrade");
}

#[test]
#[ignore = "needs the binary of release 0.5"]
fn an_archive_has_no_gap_across_the_upgrade_from_older_release_0_5() {
    run_archive_story("0.5.0", "an_archive_continues_across_the_upgrade");
}

#[test]
#[ignore = "needs the binary of release 0.4"]
fn an_archive_has_no_gap_across_the_upgrade_from_older_release_0_4() {
    run_archive_story("0.4.0", "an_archive_continues_across_the_upgrade");
}

#[test]
#[ignore = "needs the binary of release 0.3"]
fn an_archive_begins_after_the_upgrade_from_older_release_0_3() {
    run_archive_story("0.3.0", "an_archive_begins_after_the_upgrade");
}

#[test]
#[ignore = "needs the binary of release 0.5"]
fn two_sites_are_upgraded_from_an_older_release_in_either_order() {
    upgrade_two_sites("0.5.0");
}

#[test]
#[ignore = "needs the binary of release 0.6"]
fn two_sites_are_upgraded_from_the_newest_release_in_either_order() {
    upgrade_two_sites("0.6.0");
}

fn upgrade_two_sites(version: &str) {
    for story in ["standby_first", "primary_first", "forced_failovers"] {
        run_story("standby_upgrade.py", "upgrade-sites", version, story);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the binary of release 0.6"]
async fn a_node_that_lost_data_elects_no_node_of_the_newest_release() -> anyhow::Result<()> {
    for (name, has_copy) in [("empty-voter", false), ("outdated-voter", true)] {
        let mut fleet = upgrade_node_2(name, &Release::released("0.6.0")?).await?;
        // With their data intact, two nodes of different releases are a quorum.
        fleet.kill(1)?;
        create_group(&fleet, 3, "first").await?;
        fleet.start(1, 1..=3)?;
        fleet.until_ready(1).await?;

        fleet.kill(3)?;
        create_group(&fleet, 1, "kept").await?;
        fleet.kill(1)?;
        lose_folder_2(&mut fleet, has_copy)?;
        // An empty node 2 reaches none of these peers, which would refuse it, but node 3 reaches it.
        fleet.start(2, [2, 4, 5])?;
        fleet.start(3, 1..=3)?;
        let refusal = ["a vote does not count", "older copy"][usize::from(has_copy)];
        check_kept(&mut fleet, refusal, 1).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the binary of release 0.6"]
async fn an_outdated_node_follows_no_deposed_leader_of_this_or_the_newest_release()
-> anyhow::Result<()> {
    let (earlier, current) = (Release::released("0.6.0")?, Release::current()?);
    for (name, release) in [("earlier-leader", earlier), ("current-leader", current)] {
        let mut fleet = upgrade_node_2(name, &release).await?;
        assert_eq!(fleet.service(1)?.cluster().await?.meta_leader, Some(1));
        fleet.signal(1, Signal::STOP)?;
        create_group(&fleet, 3, "kept").await?;
        fleet.kill(3)?;
        lose_folder_2(&mut fleet, true)?;
        fleet.start(2, 1..=3)?;
        let probes = fleet.probes(2)?;
        until("node 2 to listen", WAIT_TIMEOUT, || probes.readiness()).await?;
        fleet.signal(1, Signal::CONT)?;
        check_kept(&mut fleet, "older copy", 3).await?;
    }
    Ok(())
}

/// Starts three nodes of `release`, copies the folder of node 2, and starts that node with this release.
async fn upgrade_node_2(name: &str, release: &Release) -> anyhow::Result<Fleet> {
    let folder = scratch(env!("CARGO_TARGET_TMPDIR"), &format!("upgrade-{name}"));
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

/// Kills node 2, and deletes its folder or replaces it with the copy.
fn lose_folder_2(fleet: &mut Fleet, has_copy: bool) -> anyhow::Result<()> {
    fleet.kill(2)?;
    fs::remove_dir_all(fleet.data(2))?;
    if has_copy {
        fs::rename(fleet.folder().join("copy"), fleet.data(2))?;
    }
    Ok(())
}

/// Waits for node 2 to log `refusal`, starts the only node that has the consumer group, and checks that it is kept.
async fn check_kept(fleet: &mut Fleet, refusal: &str, holder: u64) -> anyhow::Result<()> {
    until(refusal, WAIT_TIMEOUT, || {
        let log = fleet.log(2);
        ready(log.contains(refusal).then_some(()).ok_or(log))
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

fn run_archive_story(version: &str, story: &str) {
    run_story("point_in_time.py", "upgrade-archive", version, story);
}

/// Runs a story of a Python script on clusters that the release `version` has created.
fn run_story(script: &str, name: &str, version: &str, story: &str) {
    let name = format!("{name}-{version}");
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/tests/python");
    let status = Command::new(python().unwrap())
        .args(["-B", &format!("{folder}/{script}")])
        .arg(roost_binary().unwrap())
        .arg(Release::released(version).unwrap().binary)
        .arg(scratch(env!("CARGO_TARGET_TMPDIR"), &name))
        .arg(loopback_network(&name).to_string())
        .arg(story)
        .status();
    assert!(status.unwrap().success());
}
