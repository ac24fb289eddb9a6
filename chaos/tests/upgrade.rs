//! A cluster is upgraded node by node from each earlier release, with real processes of both: nothing acknowledged is
//! lost during the upgrade, the rollback and the second upgrade, and replicas stay equal.
//!
//! The tests need the released binaries (see [`Release::released`]), so they run only with `--ignored`. `make test-all`
//! selects `newest_release`, and `make chaos` selects `older_release`.

#![expect(clippy::unwrap_used, reason = "helpers of tests fail as tests do")]

use std::fs;
use std::process::Command;

use roost_chaos::harness::{
    FleetPlan, Logs, Release, Timeout, loopback_network, python, roost_binary, scratch, until,
};
use roost_chaos::publish;
use roost_chaos::upgrade::{self, Plan, Report};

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
async fn a_node_that_lost_data_elects_no_node_of_the_newest_release() {
    lose_an_upgraded_voter("upgrade-empty-voter", false)
        .await
        .unwrap();
    lose_an_upgraded_voter("upgrade-outdated-voter", true)
        .await
        .unwrap();
}

/// Upgrades node 2 and creates a consumer group while node 3 is down. Then deletes the folder of node 2, or restores an
/// older copy, and checks that it does not elect node 3, which would not know the group.
async fn lose_an_upgraded_voter(name: &str, has_copy: bool) -> anyhow::Result<()> {
    let folder = scratch(env!("CARGO_TARGET_TMPDIR"), name);
    let plan = FleetPlan {
        logs: Logs::Usual,
        ..FleetPlan::new(&folder, 3)
    };
    let mut fleet = plan.prepare().await?;
    let earlier = Release::released("0.6.0")?;
    (1..=3).for_each(|id| fleet.install(id, &earlier));
    fleet.start_all(1..=3).await?;
    let (data, copy) = (fleet.data(2), folder.join("copy"));
    fleet.kill(2)?;
    assert!(
        Command::new("cp")
            .arg("-a")
            .args([&data, &copy])
            .status()?
            .success()
    );

    // With their data intact, two nodes of different releases are a quorum.
    fleet.kill(1)?;
    fleet.install(2, &Release::current()?);
    fleet.start(2, 1..=3)?;
    fleet.until_ready(2).await?;
    fleet
        .operator(3)
        .run(&["consumer-group", "create", "first"])
        .await?;
    fleet.start(1, 1..=3)?;
    fleet.until_ready(1).await?;

    fleet.kill(3)?;
    let operator = fleet.operator(1);
    operator.run(&["consumer-group", "create", "kept"]).await?;
    fleet.kill(1)?;
    fleet.kill(2)?;
    fs::remove_dir_all(&data)?;
    if has_copy {
        fs::rename(&copy, &data)?;
    }
    // An empty node 2 reaches none of these peers, which would refuse it, but node 3 reaches it.
    fleet.start(2, [2, 4, 5])?;
    fleet.start(3, 1..=3)?;
    until("a refused vote", Timeout::seconds(90), async || {
        let log = fleet.log(2);
        log.contains("a vote does not count")
            .then_some(())
            .ok_or(log)
    })
    .await?;
    fleet.start(1, 1..=3)?;
    fleet.until_ready(1).await?;
    let groups = operator.run(&["consumer-group", "list"]).await?;
    assert!(groups.contains("kept"), "{groups}");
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
