//! Leaders and endpoints are killed while devices send: every acknowledged message arrives, in the order of its
//! device, and once if the endpoint deduplicates.

use std::net::Ipv4Addr;

use roost_chaos::harness::scratch;
use roost_chaos::publish;
use roost_chaos::routes::{self, Plan};

const MIN_ACKED: u64 = 500;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn routed_messages_survive_killed_leaders_and_endpoints() {
    let plan = Plan {
        devices: 12,
        rate: 5,
        rounds: 1,
        folder: scratch(env!("CARGO_TARGET_TMPDIR"), "routes"),
        first_address: Ipv4Addr::new(127, 0, 27, 1),
    };
    let report = routes::run_until(&plan, MIN_ACKED).await.unwrap();
    publish(&report);
    assert_eq!(report.broken_promises(), [""; 0]);
    assert!(report.acked >= MIN_ACKED);
}
