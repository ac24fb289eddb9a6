//! Leaders and endpoints are killed while devices send: every acknowledged message arrives, in the order of its
//! device, and once where the endpoint can tell.

use std::net::Ipv4Addr;
use std::path::Path;

use roost_chaos::publish;
use roost_chaos::routes::{self, Plan};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn routed_messages_outlive_leaders_and_endpoints() {
    let plan = Plan {
        devices: 12,
        rate: 10,
        rounds: 1,
        folder: Path::new(env!("CARGO_TARGET_TMPDIR")).join("routes"),
        first_address: Ipv4Addr::new(127, 0, 27, 1),
    };
    let report = routes::run(&plan).await.unwrap();
    publish(&report);
    assert_eq!(report.broken_promises(), [""; 0]);
    assert!(
        report.acked > 500,
        "too little was written to tell anything"
    );
}
