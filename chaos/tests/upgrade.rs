//! A cluster is upgraded node by node from each earlier release, with real processes of both: nothing acknowledged is
//! lost on the way there, back and there again, and replicas stay equal.
//!
//! The tests need the released binaries (see [`Release::released`]), so they run only with `--ignored`. `make test`
//! passes that where the binaries are.

#![expect(clippy::unwrap_used, reason = "helpers of tests fail as tests do")]

use std::net::Ipv4Addr;
use std::path::Path;

use roost_chaos::harness::Release;
use roost_chaos::publish;
use roost_chaos::upgrade::{self, Plan, Report};

async fn upgrade_from(commit: &str, first_address: Ipv4Addr) -> Report {
    let plan = Plan {
        earlier: Release::released(commit).unwrap(),
        devices: 3,
        publishers: 6,
        folder: Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("upgrade-{commit}")),
        first_address,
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
    let evidence = &report.work.evidence;
    for (what, seen, enough) in [
        ("changes of twins", evidence.changes, 200),
        ("settled messages", evidence.feedback, 50),
        ("replicas", evidence.replicas, 18),
        ("telemetry", report.work.telemetry.acked, 1000),
    ] {
        assert!(seen >= enough, "too little to tell anything: {seen} {what}");
    }
    report
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the binary of release 0.1"]
async fn nodes_of_0_1_are_upgraded_one_by_one_and_can_go_back_until_the_upgrade_is_finished() {
    upgrade_from("ec11c7d", Ipv4Addr::new(127, 0, 23, 1)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the binary of release 0.2"]
async fn nodes_of_0_2_with_two_hubs_are_upgraded_one_by_one_and_their_routes_lose_nothing() {
    let report = upgrade_from("01e7586", Ipv4Addr::new(127, 0, 23, 11)).await;
    let arrived: Vec<usize> = report.deliveries.iter().map(|one| one.arrived).collect();
    assert!(
        arrived.len() == 3 && arrived.iter().all(|events| *events >= 200),
        "too little to tell anything: {arrived:?} events at the endpoints"
    );
}
