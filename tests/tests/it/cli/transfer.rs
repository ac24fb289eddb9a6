use std::fs;

use roost_model::DeviceId;
use serde_json::{Value, json};

use super::{assert_refused, folder, path_in, roost, run};
use crate::fixture::{POLICIES, owner};

/// The lines of an export that are about the devices of this test.
fn own_lines(file: &str) -> Vec<Value> {
    let text = fs::read_to_string(file).unwrap();
    let lines = text.lines().map(|line| serde_json::from_str(line).unwrap());
    lines
        .filter(|line: &Value| line["id"].as_str().unwrap().starts_with("cli-moved-"))
        .collect()
}

#[tokio::test]
async fn devices_are_imported_and_exported() {
    let folder = folder("transfer");
    let devices = path_in(&folder, "in.txt");
    let export = path_in(&folder, "out.txt");
    let lines = [
        json!({"id": "cli-moved-1", "importMode": "create", "status": "enabled"}),
        json!({"id": "cli moved", "importMode": "create", "status": "enabled"}),
        json!({"id": "cli-moved-2", "importMode": "create", "status": "disabled"}),
    ];
    let lines = lines.map(|line| line.to_string()).join("\n");
    fs::write(&devices, lines).unwrap();
    assert_refused(&["import", &devices], "1 of 3 lines failed").await;
    let errors = fs::read_to_string(format!("{devices}.errors")).unwrap();
    let error: Value = serde_json::from_str(&errors).unwrap();
    assert_eq!(error["line"], 2, "{error}");

    let output = roost(&["export", &export]).await;
    assert!(output.starts_with("exported "), "{output}");
    let mut moved = own_lines(&export);
    moved.sort_by_key(|line| line["id"].to_string());
    let state = |line: &Value| (line["id"].clone(), line["status"].clone());
    let states: Vec<_> = moved.iter().map(state).collect();
    let expected = [("cli-moved-1", "enabled"), ("cli-moved-2", "disabled")];
    assert_eq!(
        states,
        expected.map(|(id, state)| (json!(id), json!(state)))
    );
    let key = "/authentication/symmetricKey/primaryKey";
    assert!(moved[0].pointer(key).unwrap().is_string(), "{}", moved[0]);

    roost(&["export", &export, "--exclude-keys"]).await;
    let keyless = own_lines(&export);
    let has_key = |line: &Value| line.pointer(key).is_some_and(Value::is_string);
    assert!(keyless.len() == 2 && !keyless.iter().any(has_key));

    let away = moved.iter().map(|line| {
        let line = json!({"id": line["id"], "importMode": "delete"});
        format!("{line}\r\n")
    });
    fs::write(&devices, away.collect::<String>()).unwrap();
    assert_eq!(roost(&["import", &devices]).await, "imported 2 lines\n");
    let device: DeviceId = "cli-moved-1".parse().unwrap();
    assert!(owner(0).device(&device).await.is_err());

    let absent = path_in(&folder, "absent.txt");
    assert_refused(&["import", &absent], "cannot read").await;
    let nowhere = path_in(&folder, "nowhere/out.txt");
    assert_refused(&["export", &nowhere], "nowhere").await;
}

#[tokio::test]
async fn an_export_reports_data_that_its_policy_cannot_read() {
    let _guard = POLICIES.lock().await;
    let folder = folder("inventory");
    let export = path_in(&folder, "out.txt");
    let create = [
        "policy",
        "create",
        "cli-inventory",
        "--rights",
        "RegistryRead",
    ];
    let stdout = roost(&create).await;
    let own = stdout
        .lines()
        .find_map(|line| line.trim().strip_prefix("primary"));
    let own = own.unwrap().trim();
    let output = run(&["export", &export, "--connection-string", own], b"").await;
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{stderr}");
    let notice = "without twins: the connection string's policy lacks ServiceConnect\n";
    assert!(stderr.ends_with(notice), "{stderr}");
    let output = run(&["export", &export], b"").await;
    assert!(output.stderr.is_empty(), "{output:?}");
    roost(&["policy", "delete", "cli-inventory"]).await;
}
