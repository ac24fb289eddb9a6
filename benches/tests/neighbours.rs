//! Checks that the requests of `roost-load neighbours` still fit a real hub's limits.

use std::net::Ipv4Addr;
use std::path::Path;
use std::process::Command;

use roost_chaos::harness::{DevCluster, DevFile};
use serde_json::{Value, json};

#[test]
fn every_request_that_is_measured_is_one_that_a_hub_takes() {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("neighbours");
    let _cluster = DevCluster::start(&folder, 1, Ipv4Addr::new(127, 0, 65, 1)).unwrap();
    let measured = Command::new(env!("CARGO_BIN_EXE_roost-load"))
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
    let told = String::from_utf8_lossy(&measured.stderr);
    assert!(measured.status.success(), "{told}");
    let report: Value = serde_json::from_slice(&measured.stdout).unwrap();
    let requests = report["requests"].as_array().unwrap();
    assert!(requests.len() > 10, "{report}");
    for one in requests {
        assert_eq!(one["error"], Value::Null, "{one}");
        assert_eq!(one["measured"]["others"]["errors"], json!([]), "{one}");
    }
}
