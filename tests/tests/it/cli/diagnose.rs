use std::fs;

use serde_json::Value;
use tokio::process::Command;

use super::{assert_refused, folder, path_in, roost};
use crate::fixture::file;

/// Returns the contents of the archive's files that match a pattern.
async fn extract(archive: &str, pattern: &str) -> String {
    let arguments = ["-xzOf", archive, "--wildcards", pattern];
    let output = Command::new("tar").args(arguments).output().await.unwrap();
    assert!(output.status.success(), "{pattern}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[tokio::test]
async fn a_diagnosis_covers_all_nodes_and_has_no_keys() {
    let archive = path_in(&folder("diagnose"), "report.tar.gz");
    let command = ["cluster", "diagnose", "--out", &archive];
    roost(&command).await;
    let metrics = extract(&archive, "*/metrics.txt").await;
    assert_eq!(metrics.matches("roost_build_info{").count(), 3);
    for (pattern, expected) in [
        ("*/status/*", "release"),
        ("*/nodes/3/settings.json", "cache_bytes"),
        ("*/hubs/*/settings.json", "retention"),
        ("*/operations.json", "operations"),
    ] {
        assert!(
            extract(&archive, pattern).await.contains(expected),
            "{pattern}"
        );
    }
    let owner = file().connection_strings.iothubowner.clone();
    let (_, key) = owner.split_once("SharedAccessKey=").unwrap();
    assert!(!extract(&archive, "*").await.contains(key));
    assert_refused(&command, "exists").await;
}

#[tokio::test]
async fn a_diagnosis_records_failed_requests() {
    let folder = folder("diagnose-hung");
    let archive = path_in(&folder, "report.tar.gz");
    let config = path_in(&folder, "node.toml");
    fs::write(&config, "authorization = hush-hush").unwrap();
    let hung = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let via = format!("--via={}", hung.local_addr().unwrap());
    roost(&[
        "cluster",
        "diagnose",
        "--timeout=1s",
        &via,
        "--config",
        &config,
        "--out",
        &archive,
    ])
    .await;
    let text = extract(&archive, "*/summary.json").await;
    let summary: Value = serde_json::from_str(&text).unwrap();
    assert!(summary["missing"][&config].is_string(), "{text}");
    assert!(text.contains("status/127.0.0.1"), "{text}");
    assert!(!text.contains("hush-hush"), "{text}");
}
