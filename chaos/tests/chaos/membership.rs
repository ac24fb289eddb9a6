//! Nodes join, leave and are replaced under load, with real processes that are set up as on machines
//! of their own: nothing acknowledged is lost, and devices at the other nodes keep their connections.
//! `roost-chaos membership` also asserts how long they stall.

use std::net::Ipv4Addr;

use roost_chaos::harness::scratch;
use roost_chaos::membership::{self, Plan};
use roost_chaos::publish;

const MIN_ACKED: u64 = 10_000;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_join_and_leave_while_devices_keep_sending() {
    let plan = Plan {
        // Enough devices for every partition to have one, so that all logs grow and are purged.
        devices: 36,
        window: 16,
        rate: 15,
        partitions: 4,
        folder: scratch(env!("CARGO_TARGET_TMPDIR"), "membership"),
        first_address: Ipv4Addr::new(127, 0, 21, 1),
    };
    let report = membership::run_until(&plan, MIN_ACKED).await.unwrap();
    publish(&report);
    let broken = report.safety_violations();
    assert!(
        broken.is_empty(),
        "{} promises were broken:\n{}",
        broken.len(),
        broken.join("\n")
    );
    assert!(report.findings.acked >= MIN_ACKED);
}
