//! Each node has a network and a disk of its own, and loses processes, time and links while everybody
//! works: the promises of the mixed story hold, and every fault that this machine permits takes hold.

use std::path::Path;
use std::time::Duration;

use roost_chaos::nemesis::{self, Fault, Goals, Plan};
use roost_chaos::publish;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_hub_keeps_its_promises_whatever_is_broken() {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR"));
    let plan = Plan {
        sdk_devices: 2,
        publishers: 12,
        faults: vec![
            Fault::Kill,
            Fault::Pause,
            Fault::IsolatedLeader,
            Fault::FailingDisk,
            Fault::RollingRestart,
            Fault::TornPage,
            Fault::WakeUp,
            Fault::ClockShift,
        ],
        required: vec![
            Fault::Kill,
            Fault::Pause,
            Fault::RollingRestart,
            Fault::TornPage,
        ],
        // Tests run beside this one, and a machine for tests has little to spare. The goals themselves are held
        // to by `make chaos`.
        goals: Goals::Times(4),
        hold: Duration::from_secs(1),
        folder: folder.join("nemesis"),
        report: folder.join("nemesis-report"),
        tag: 23,
        ..Plan::default()
    };
    let report = nemesis::run(&plan).await.unwrap();
    publish(&report);
    let broken = report.broken_promises();
    assert!(
        broken.is_empty(),
        "{} promises were broken:\n{}",
        broken.len(),
        broken.join("\n")
    );
    let evidence = report.work.expect("work that came to its end").evidence;
    for (what, seen, enough) in [
        ("changes of twins", evidence.changes, 1000),
        ("messages of SDKs", evidence.sdk_messages, 100),
        ("sessions taken over", evidence.takeovers, 30),
        ("devices disabled", evidence.revocations, 30),
        ("changes of registry entries", evidence.entries, 100),
        ("jobs", evidence.jobs, 5),
        ("uploads", evidence.uploads, 50),
        ("replicas", evidence.replicas, 45),
    ] {
        assert!(seen >= enough, "too little to tell anything: {seen} {what}");
    }
}
