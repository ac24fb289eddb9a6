//! Checks that the requests of `roost-load neighbours` still fit a real hub's limits.

use std::net::Ipv4Addr;
use std::process::Command;

use roost_harness::{DevCluster, DevFile, scratch};
use serde_json::{Value, json};

#[test]
fn the_hub_accepts_every_measured_request() {
    let folder = scratch(env!("CARGO_TARGET_TMPDIR"), "neighbours");
    let _cluster = DevCluster::start(&folder, 1, Ipv4Addr::new(127, 0, 47, 1)).unwrap();
    let output = Command::new(env!("CARGO_BIN_EXE_roost-load"))
        .args([
            "neighbours",
            "--fleet",
            "1000",
            "--seconds",
            "0",
            "--quick",
            "--json",
            "--hub",
        ])
        .arg(folder.join(DevFile::NAME))
        .output()
        .unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{stderr}");
    let report: Value = serde_json::from_slice(&output.stdout).unwrap();
    let requests = report["requests"].as_array().unwrap();
    assert!(requests.len() > 10, "{report}");
    for request in requests {
        assert_eq!(request["error"], Value::Null, "{request}");
        assert_eq!(
            request["measured"]["others"]["errors"],
            json!([]),
            "{request}"
        );
    }
}
