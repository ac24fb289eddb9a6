//! A hub's address fails over, and the hub moves with it to three other nodes: nothing acknowledged is lost, idle
//! devices are disconnected, and no device reconnects more than once.

use roost_chaos::harness::scratch;
use roost_chaos::nemesis::moves::{self, Plan, Step};
use roost_chaos::publish;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_hub_keeps_its_address_through_failures_and_a_move() {
    let plan = Plan {
        steps: vec![
            Step::Refusals,
            Step::Kill,
            Step::Cable,
            Step::Abort,
            Step::Move,
        ],
        registered: 100,
        publishers: 20,
        rate: 10,
        event_bytes: 30_000_000,
        move_rate: "20MB".to_owned(),
        // `make chaos` enforces the timing goals.
        holds_goals: false,
        folder: scratch(env!("CARGO_TARGET_TMPDIR"), "moves"),
        tag: 25,
    };
    let report = Box::pin(moves::run(&plan)).await.unwrap();
    let report =
        report.expect("this test needs root, iproute2 and nftables for network namespaces");
    publish(&report);
    assert_eq!(report.broken_promises(), [""; 0]);
}
