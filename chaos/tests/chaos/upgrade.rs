//! A cluster is upgraded node by node from the previous release, with real processes of both: nothing acknowledged is
//! lost during the upgrade, the rollback and the second upgrade, and replicas stay equal.
//!
//! The tests may have to build that release (see [`Release::released`]), so they run only with `--include-ignored`.

use std::process::Command;

use anyhow::ensure;
use roost_chaos::harness::{Release, loopback_network, python, roost_binary, scratch};
use roost_chaos::publish;
use roost_chaos::upgrade::{self, Plan};

use crate::recovery::outdated_node;

/// The only release that may run beside this one.
pub(crate) const PREVIOUS_RELEASE: &str = "0.7.0";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the binary of the previous release"]
async fn a_rolling_upgrade_and_its_rollback_lose_nothing() {
    let plan = Plan {
        earlier: Release::released(PREVIOUS_RELEASE).unwrap(),
        devices: 3,
        publishers: 6,
        folder: scratch(env!("CARGO_TARGET_TMPDIR"), "upgrade"),
        first_address: loopback_network("upgrade"),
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
    let arrived: Vec<usize> = report.deliveries.iter().map(|one| one.arrived).collect();
    assert!(
        arrived.len() == 3 && arrived.iter().all(|events| *events >= 200),
        "expected at least 200 events at each of three endpoints, found {arrived:?}"
    );
}

#[test]
#[ignore = "needs the binary of the previous release"]
fn an_archive_has_no_gap_across_the_upgrade() -> anyhow::Result<()> {
    let story = "an_archive_continues_across_the_upgrade";
    run_story("point_in_time.py", "upgrade-archive", story)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the binary of the previous release"]
async fn an_outdated_node_elects_no_node_of_the_previous_release() -> anyhow::Result<()> {
    let previous = Release::released(PREVIOUS_RELEASE)?;
    outdated_node::check_elects_no_lagging_peer("upgrade-outdated-voter", &previous).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the binary of the previous release"]
async fn an_outdated_node_follows_no_deposed_leader_of_the_previous_release() -> anyhow::Result<()>
{
    let previous = Release::released(PREVIOUS_RELEASE)?;
    outdated_node::check_follows_no_deposed_leader("upgrade-deposed-leader", &previous).await
}

/// Runs a story of a Python script on clusters that the previous release has created.
pub(crate) fn run_story(script: &str, name: &str, story: &str) -> anyhow::Result<()> {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/tests/python");
    let status = Command::new(python()?)
        .args(["-B", &format!("{folder}/{script}")])
        .arg(roost_binary()?)
        .arg(Release::released(PREVIOUS_RELEASE)?.binary)
        .arg(scratch(env!("CARGO_TARGET_TMPDIR"), name))
        .arg(loopback_network(name).to_string())
        .arg(story)
        .status()?;
    ensure!(status.success(), "{story} ended with {status}");
    Ok(())
}
