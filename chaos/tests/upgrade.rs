//! A cluster is upgraded node by node from each earlier release, with real processes of both: nothing acknowledged is
//! lost during the upgrade, the rollback and the second upgrade, and replicas stay equal.
//!
//! The tests need the released binaries (see [`Release::released`]), so they run only with `--ignored`. `make test-all`
//! selects `newest_release`, and `make chaos` selects `older_release`.

#![expect(clippy::unwrap_used, reason = "helpers of tests fail as tests do")]

use roost_chaos::harness::{Release, loopback_network, python, roost_binary, scratch};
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

fn run_archive_story(version: &str, story: &str) {
    run_story("point_in_time.py", "upgrade-archive", version, story);
}

/// Runs a story of a Python script on clusters that the release `version` has created.
fn run_story(script: &str, name: &str, version: &str, story: &str) {
    let name = format!("{name}-{version}");
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/tests/python");
    let status = std::process::Command::new(python().unwrap())
        .args(["-B", &format!("{folder}/{script}")])
        .arg(roost_binary().unwrap())
        .arg(Release::released(version).unwrap().binary)
        .arg(scratch(env!("CARGO_TARGET_TMPDIR"), &name))
        .arg(loopback_network(&name).to_string())
        .arg(story)
        .status();
    assert!(status.unwrap().success());
}
