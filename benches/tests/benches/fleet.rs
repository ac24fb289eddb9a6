//! A small fleet behind gateways loses a node. Only goals that are independent of machine speed are checked.

use std::net::Ipv4Addr;
use std::process::Command;

use roost_harness::{DevCluster, scratch};

#[test]
fn gateways_reconnect_after_a_node_is_killed_and_no_acknowledged_message_is_lost() {
    let folder = scratch(env!("CARGO_TARGET_TMPDIR"), "fleet");
    let _cluster = DevCluster::start(&folder, 3, Ipv4Addr::new(127, 0, 66, 1)).unwrap();
    let output = Command::new(env!("CARGO_BIN_EXE_roost-load"))
        .args([
            "fleet",
            "--devices",
            "9000",
            "--rate",
            "200",
            "--quick",
            "--data",
        ])
        .arg(&folder)
        .output()
        .unwrap();
    // `roost-load` restarted the killed node, so dropping the cluster would not stop it.
    if let Ok(pid) = std::fs::read_to_string(folder.join("node-3/roost.pid")) {
        Command::new("kill")
            .args(["-9", pid.trim()])
            .status()
            .unwrap();
    }
    let report = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    for goal in [
        "all are back",
        "bystanders disconnected",
        "still unacknowledged",
        "messages stored",
    ] {
        let is_met = |line: &str| line.starts_with("met") && line.contains(goal);
        assert!(report.lines().any(is_met), "{goal}: {report}");
    }
    assert!(!report.contains("busy"), "{report}");
}
