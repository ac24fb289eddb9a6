//! Runs telemetry and all other workloads on real processes while the node that leads the most partitions is killed
//! repeatedly. Checks promises 1, 2, 4, 5, 6 and 15 of `docs/internals/promises.md`, and that a direct method runs at most
//! once. `roost-chaos kill` asserts the failover times.

#![expect(clippy::unwrap_used, reason = "test helpers panic on failure")]

use roost_chaos::harness::{loopback_network, scratch};
use roost_chaos::mixed::{self, Evidence, Plan};
use roost_chaos::publish;

const MIN_ACKED: u64 = 10_000;

/// Four rounds kill each of the three nodes, and then one that has already recovered from a kill.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_acknowledged_is_lost_when_the_busiest_node_is_killed_four_times() {
    Box::pin(assert_nothing_is_lost(4)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes minutes; `make chaos` runs it"]
async fn nothing_acknowledged_is_lost_when_the_busiest_node_is_killed_ten_times() {
    Box::pin(assert_nothing_is_lost(10)).await;
}

async fn assert_nothing_is_lost(kills: u8) {
    let name = format!("mixed-{kills}");
    let plan = Plan {
        devices: 3,
        publishers: 16,
        rounds: usize::from(kills),
        hasty: false,
        folder: scratch(env!("CARGO_TARGET_TMPDIR"), &name),
        first_address: loopback_network(&name),
    };
    let minimum = Evidence {
        changes: 2000,
        writes: 2000,
        swaps: 200,
        versions: 5000,
        notices: 1000,
        broken_connections: u64::from(kills),
        feedback: 500,
        runs: 500,
        entries: 100,
        takeovers: 30,
        revocations: 30,
        jobs: 5,
        uploads: 50,
        replicas: 45,
        tunnelled: 3 * u64::from(kills),
        ..Evidence::default()
    };
    let report = mixed::run_until(&plan, &minimum, MIN_ACKED).await.unwrap();
    publish(&report);
    let broken = report.broken_promises();
    assert!(
        broken.is_empty(),
        "{} promises were broken:\n{}",
        broken.len(),
        broken.join("\n")
    );
    assert_eq!(report.evidence.shortfalls(&minimum), [""; 0]);
    assert!(report.telemetry.acked >= MIN_ACKED);
    assert!(report.commits > 0);
}
