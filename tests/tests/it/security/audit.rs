//! The audit log.

use reqwest::Method;
use roost_harness::until;
use serde_json::json;

use super::tools::{expect, expect_error, upload};
use crate::fixture::{POLICIES, WAIT_TIMEOUT, cluster, file, owner};

/// Waits for audit lines at any node that contain all of `texts`, and returns them.
async fn lines(texts: &[&str]) -> Vec<String> {
    let found = until("a line about a change", WAIT_TIMEOUT, async || {
        let logs = file().nodes.iter().map(|node| cluster().node_log(node.id));
        let lines = logs.flat_map(|log| log.lines().map(str::to_owned).collect::<Vec<_>>());
        let found: Vec<_> = lines
            .filter(|line| {
                line.contains(" audit: ") && texts.iter().all(|text| line.contains(text))
            })
            .collect();
        if found.is_empty() {
            Err(format!("no line has {texts:?}"))
        } else {
            Ok(found)
        }
    });
    found.await.unwrap()
}

#[tokio::test]
async fn each_change_logs_one_audit_line_with_its_caller_and_address() {
    let body = json!({});
    let device = "/devices/audit-lamp";
    let created = owner(1).authorized(Method::PUT, device).json(&body);
    let key = expect(200, created).await["authentication"]["symmetricKey"]["primaryKey"].clone();
    expect(200, upload(0, Method::GET, device, "")).await;
    expect(204, upload(2, Method::DELETE, device, "")).await;

    let deleted = lines(&["delete device", "audit-lamp"]).await;
    let [line] = deleted.as_slice() else {
        panic!("{deleted:?}");
    };
    for text in ["policy iothubowner", "127.0.", "done"] {
        assert!(line.contains(text), "{line}");
    }
    lines(&["create device", "audit-lamp", "status=enabled"]).await;
    let all = lines(&["audit-lamp"]).await;
    assert_eq!(all.len(), 2, "reading writes none: {all:?}");
    assert!(!all.concat().contains(key.as_str().unwrap()), "{all:?}");
}

#[tokio::test]
async fn a_bulk_call_is_one_line_with_counts_and_a_refusal_has_its_tracking_id() {
    let operations = json!([
        { "id": "audit-bulk-1" },
        { "id": "audit-bulk-2" },
        { "id": "audit-bulk-3", "importMode": "update" },
    ]);
    let request = owner(0)
        .authorized(Method::POST, "/devices")
        .json(&operations);
    expect(400, request).await;
    lines(&[
        "bulk registry call",
        "done in part",
        "succeeded=2",
        "failed=1",
    ])
    .await;

    let _guard = POLICIES.lock().await;
    let path = "/admin/policies/audit-nobody";
    let refused = upload(0, Method::DELETE, path, "").send().await.unwrap();
    assert_eq!(refused.status(), 404);
    let tracking = refused.headers()["x-ms-request-id"].to_str().unwrap();
    lines(&["delete policy", "refused", tracking]).await;
    let anonymous = owner(0).request(Method::DELETE, "/devices/audit-any");
    expect_error(401, 401_003, "IotHubUnauthorized", anonymous).await;
    lines(&["delete device", "audit-any", "nobody known", "refused"]).await;
}

#[tokio::test]
async fn a_line_has_the_granted_rights_or_the_new_values_and_never_a_key() {
    const KEY: &str = "YXVkaXQtYXVkaXQtYXVkaXQtYXVkaXQt";
    let _guard = POLICIES.lock().await;
    let path = "/admin/policies/audit-granted";
    let policy = json!({ "rights": "RegistryRead", "primaryKey": KEY });
    expect(201, owner(0).authorized(Method::PUT, path).json(&policy)).await;
    expect(204, upload(0, Method::DELETE, path, "")).await;
    let details = "rights=RegistryRead; primary key given";
    lines(&["audit-granted", details, "policy iothubowner", "hub="]).await;
    lines(&["delete policy", "audit-granted"]).await;
    let log = cluster().node_log(file().nodes[0].id);
    assert_eq!(log.matches("audit-granted").count(), 2, "one line a change");
    assert!(!log.contains(KEY));

    // Refused, so that the hub stays as other tests expect it.
    let changes = json!({ "limits": { "max_twin_depth": -7 } });
    let request = owner(0).authorized(Method::PATCH, "/admin/hub");
    expect(400, request.json(&changes)).await;
    lines(&["change settings", "limits.max_twin_depth=-7", "refused"]).await;
}

#[tokio::test]
async fn exports_and_reads_of_policy_keys_are_audited() {
    for (path, texts) in [
        ("/admin/export", ["export", "keys=true; twins=true"]),
        ("/admin/policies/service", ["read policy keys", "service"]),
    ] {
        let response = owner(0).authorized(Method::GET, path).send().await;
        assert_eq!(response.unwrap().status(), 200);
        lines(&texts).await;
    }
}
