//! Injects process, timing and network faults under load, with a network and disk per node. The mixed workload's
//! invariants must hold, and every fault must take effect. Needs root.

use std::path::Path;
use std::time::Duration;

use roost_chaos::harness::scratch;
use roost_chaos::mixed::Evidence;
use roost_chaos::nemesis::{self, Fault, Goals, Plan};
use roost_chaos::publish;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_invariants_hold_under_injected_faults() {
    let root = env!("CARGO_TARGET_TMPDIR");
    assert!(
        rustix::process::geteuid().is_root(),
        "this test needs root for network namespaces and loop devices"
    );
    let faults = vec![
        Fault::Kill,
        Fault::Pause,
        Fault::IsolatedLeader,
        Fault::FailingDisk,
        Fault::RollingRestart,
        Fault::TornPage,
        Fault::WakeUp,
        Fault::ClockShift,
    ];
    let plan = Plan {
        devices: 3,
        sdk_devices: 2,
        publishers: 12,
        required: faults.clone(),
        faults,
        // `make chaos` asserts the failover times.
        goals: Goals::Told,
        hold: Duration::from_secs(1),
        folder: scratch(root, "nemesis"),
        report: Path::new(root).join("nemesis-report"),
        tag: 28,
        ..Plan::default()
    };
    let minimum = Evidence {
        changes: 1000,
        sdk_messages: 100,
        takeovers: 30,
        revocations: 30,
        entries: 100,
        jobs: 5,
        uploads: 50,
        replicas: 45,
        ..Evidence::default()
    };
    let report = nemesis::run_until(&plan, &minimum).await.unwrap();
    publish(&report);
    let broken = report.broken_promises();
    assert!(
        broken.is_empty(),
        "{} promises were broken:\n{}",
        broken.len(),
        broken.join("\n")
    );
    let evidence = report.work.expect("the workload drained").evidence;
    assert_eq!(evidence.shortfalls(&minimum), [""; 0]);
}
