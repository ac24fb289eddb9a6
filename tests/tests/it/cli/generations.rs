//! `roost import --keep-generations`

use reqwest::Method;
use serde_json::{Value, json};
use tokio::task::block_in_place;

use super::{folder, path_in, roost, roost_with_input, run};
use crate::fixture::{TestDevice, node, owner};
use crate::security::tools::policy_client;

const KEEP: [&str; 3] = ["import", "-", "--keep-generations"];

fn text(lines: &[Value]) -> Vec<u8> {
    lines
        .iter()
        .flat_map(|line| format!("{line}\n").into_bytes())
        .collect()
}

/// Returns the exported lines of a device and its modules.
async fn export(device: &str) -> Vec<Value> {
    let output = roost(&["export", "-"]).await;
    let lines = output
        .lines()
        .map(|line| serde_json::from_str(line).unwrap());
    lines.filter(|line: &Value| line["id"] == device).collect()
}

fn generations(lines: &[Value]) -> Vec<u64> {
    let parse = |line: &Value| line["generationId"].as_str().unwrap().parse().unwrap();
    lines.iter().map(parse).collect()
}

#[tokio::test]
async fn only_the_identities_that_the_import_creates_keep_their_generations() {
    let id = "cli-generations-gate";
    let module = format!("/devices/{id}/modules/filter");
    let hub = owner(0);
    roost(&["device", "create", id, "--edge"]).await;
    let body = json!({"deviceId": id, "moduleId": "filter"});
    let created: Value = hub.call(Method::PUT, &module, Some(&body)).await.unwrap();
    let saved = export(id).await;
    assert_eq!(saved.len(), 4);

    println!("without the option, all are new; existing ones never change");
    roost(&["device", "delete", id]).await;
    roost_with_input(&["import", "-"], &text(&saved)).await;
    let renewed = generations(&export(id).await);
    assert!(renewed.iter().all(|new| !generations(&saved).contains(new)));
    roost_with_input(&KEEP, &text(&saved)).await;
    assert_eq!(generations(&export(id).await), renewed);

    println!("with it, the runtime modules keep theirs too");
    roost(&["device", "delete", id]).await;
    assert_eq!(
        roost_with_input(&KEEP, &text(&saved)).await,
        "imported 4 lines\n"
    );
    assert_eq!(generations(&export(id).await), generations(&saved));

    println!("the registry's routes ignore the field");
    let deleted = hub
        .authorized(Method::DELETE, &module)
        .send()
        .await
        .unwrap();
    assert_eq!(deleted.status(), 204);
    let body =
        json!({"deviceId": id, "moduleId": "filter", "generationId": created["generationId"]});
    let again: Value = hub.call(Method::PUT, &module, Some(&body)).await.unwrap();
    assert_ne!(again["generationId"], created["generationId"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_session_of_a_deleted_device_ends_although_its_generation_returns() {
    let device = TestDevice::create("cli-generations-session").await;
    let mut connection = block_in_place(|| device.attach(node(1)));
    let saved = export(device.id.as_str()).await;
    let lines = [
        json!({"id": device.id.as_str(), "importMode": "delete"}),
        saved[0].clone(),
    ];
    roost_with_input(&KEEP, &text(&lines)).await;
    block_in_place(|| connection.expect_close()).unwrap();
    assert_eq!(
        generations(&export(device.id.as_str()).await),
        generations(&saved)
    );
    block_in_place(|| device.attach(node(2)));
}

#[tokio::test]
async fn an_invalid_generation_fails_its_line_and_a_missing_one_is_reported() {
    let invalid = [
        json!("0"),
        json!("-1"),
        json!("x"),
        json!(7),
        json!(u64::MAX.to_string()),
        // Near 2^62, the partition could no longer be backed up.
        json!(((1_u64 << 61) + 1).to_string()),
    ];
    let mut lines = Vec::from(
        invalid.map(|value| json!({"id": "cli-generations-invalid", "generationId": value})),
    );
    lines.push(json!({"id": "cli-generations-missing"}));
    let errors = path_in(&folder("generations"), "errors");
    let output = run(&[&KEEP[..], &["--errors", &errors]].concat(), &text(&lines)).await;
    let stderr = String::from_utf8_lossy(&output.stderr);
    for expected in [
        "6 of 7 lines failed",
        "generationId is ",
        "1 line had no generationId",
    ] {
        assert!(stderr.contains(expected), "{stderr}");
    }
    assert!(export("cli-generations-invalid").await.is_empty());

    println!("without the option, the field is ignored");
    roost_with_input(&["import", "-"], &text(&lines)).await;
}

#[tokio::test]
async fn keeping_generations_needs_the_owners_rights() {
    let writer = policy_client(0, "registryReadWrite").await;
    let line = r#"{"id":"cli-generations-rights","generationId":"7"}"#;
    for (query, status) in [
        ("?keepGenerations=true", 401),
        ("?keepGenerations=false", 200),
    ] {
        let request = writer.authorized(Method::POST, &format!("/admin/import{query}"));
        let response = request.body(line).send().await.unwrap();
        assert_eq!(response.status(), status, "{query}");
        response.text().await.unwrap();
    }
    assert!(generations(&export("cli-generations-rights").await)[0] > 7);
}
