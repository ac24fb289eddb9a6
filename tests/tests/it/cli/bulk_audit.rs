use std::fs;
use std::time::Duration;

use reqwest::Method;
use serde_json::json;

use super::{assert_refused, folder, path_in, roost, run};
use crate::fixture::owner;

/// Waits until the stored changes that mention `filter` contain every expected string, and returns them.
async fn stored_changes(filter: &str, expected: &[String]) -> String {
    let command = [
        "events",
        "--category=Administrative",
        "--since=1h",
        "--json",
        "--text",
        filter,
    ];
    let mut poll = tokio::time::interval(Duration::from_millis(200));
    let mut changes = String::new();
    for _ in 0..300 {
        poll.tick().await;
        changes = roost(&command).await;
        if expected.iter().all(|text| changes.contains(text)) {
            return changes;
        }
    }
    panic!("the audit log is incomplete: {changes}");
}

#[tokio::test]
async fn the_audit_log_names_every_device_of_a_bulk_call_and_an_import() {
    // These ids need several records.
    let ids = Vec::from_iter((0..50).map(|number| format!("listed-{number:0100}")));
    let creations = Vec::from_iter(
        ids.iter()
            .map(|id| json!({"id": id, "importMode": "create"})),
    );
    let request = owner(0)
        .authorized(Method::POST, "/devices")
        .json(&creations);
    assert!(request.send().await.unwrap().status().is_success());
    stored_changes("created: listed-", &ids).await;

    let file = path_in(&folder("bulk-audit"), "devices.txt");
    let targets = ids.iter().map(String::as_str).chain(["listed-absent"]);
    let lines = targets.map(|id| json!({"id": id, "importMode": "delete"}).to_string());
    fs::write(&file, Vec::from_iter(lines).join("\n")).unwrap();
    assert_refused(&["import", &file, "--errors", &file], "would replace").await;
    let output = run(&["import", &file], b"").await;
    let notes = String::from_utf8_lossy(&output.stderr);
    assert!(notes.contains("deleted 50 devices"), "{notes}");
    let changes = stored_changes("deleted: listed-", &ids).await;
    assert!(!changes.contains("listed-absent"), "{changes}");
}
