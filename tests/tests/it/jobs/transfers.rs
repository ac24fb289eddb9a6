use reqwest::Method;
use serde_json::{Value, json};

use super::{call, get, wait_for};
use crate::fixture::owner;

async fn run(kind: &str, container: &str, status: &str) -> Value {
    let job = json!({"type": kind, "inputBlobContainerUri": container, "outputBlobContainerUri": container,
        "excludeKeysInExport": true});
    let created = call(Method::POST, "/jobs/create", job).await;
    let id = created["jobId"].as_str().unwrap();
    assert_eq!(get(&format!("/jobs/v2/{id}")).await["status"], "unknown");
    wait_for(&format!("/jobs/{id}"), "/status", status).await
}

async fn lines(name: &str) -> Vec<Value> {
    let request = owner(0).authorized(Method::GET, &format!("/admin/files/transfers/{name}"));
    let text = request
        .send()
        .await
        .unwrap()
        .error_for_status()
        .unwrap()
        .text()
        .await
        .unwrap();
    text.lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect()
}

#[tokio::test]
async fn the_registry_is_imported_from_the_hubs_own_files_and_exported_to_them() {
    let name = get("/admin/hub").await["name"].take();
    let container = format!("https://{}/files/transfers", name.as_str().unwrap());
    let missing = run("import", &container, "failed").await;
    assert!(
        missing["failureReason"]
            .as_str()
            .unwrap()
            .contains("no file transfers/devices.txt"),
        "{missing}"
    );

    let line = r#"{"id":"transferred","importMode":"create","status":"disabled","tags":{"a":1}}"#;
    let update = r#"{"id":"transferred","statusReason":"stolen"}"#;
    let put = owner(0).authorized(Method::PUT, "/admin/files/transfers/devices.txt");
    put.body(format!("{line}\r\n\r\n{line}\r\nnonsense\r\n{update}"))
        .send()
        .await
        .unwrap();
    assert_eq!(
        run("import", &container, "completed").await["progress"],
        100
    );
    let errors = lines("importErrors.log").await;
    let errors = Vec::from_iter(
        errors
            .iter()
            .map(|error| json!([error["line"], error["errorCode"]])),
    );
    assert_eq!(
        errors,
        [
            json!([3, "DeviceAlreadyExists"]),
            json!([4, "DeserializationError"])
        ]
    );

    run("export", &container, "completed").await;
    let exported = lines("devices.txt").await;
    let device = exported
        .iter()
        .find(|line| line["id"] == "transferred")
        .unwrap();
    assert_eq!(device["tags"], json!({"a": 1}));
    assert_eq!(
        [&device["status"], &device["statusReason"]],
        ["disabled", "stolen"]
    );
    assert_eq!(
        device["authentication"]["symmetricKey"]["primaryKey"],
        Value::Null
    );
}
