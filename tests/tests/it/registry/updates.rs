//! Updates of identities, with the bodies that the Azure CLI and Node's service SDK send.

use reqwest::Method;
use serde_json::{Value, json};

use super::{fetch_json, json_request};

const AZURE_CLI: &str = "msrest/0.7.1 Azure-SDK-For-Python IoTPlatformCliExtension/0.25.0";
const NODE: &str = "azure-iothub/1.16.6";

async fn create(path: &str, body: Value) -> Value {
    let (status, created) = fetch_json(json_request(0, Method::PUT, path, &body)).await;
    assert!(status < 300, "{created}");
    created
}

async fn update(agent: &str, path: &str, body: &Value, expected: u16) -> Value {
    let request = json_request(1, Method::PUT, path, body).header("If-Match", "*");
    let (status, updated) = fetch_json(request.header("User-Agent", agent)).await;
    assert_eq!(status, expected, "{updated}");
    updated
}

fn empty_keys() -> Value {
    json!({"authentication": {"type": "sas", "symmetricKey": {"primaryKey": "", "secondaryKey": ""}}})
}

#[tokio::test]
async fn empty_keys_are_regenerated_for_the_azure_cli_and_kept_for_node() {
    for path in ["/devices/updates-keys", "/devices/updates-keys/modules/m"] {
        let created = create(path, json!({})).await;
        let kept = update(NODE, path, &empty_keys(), 200).await;
        assert_eq!(kept["authentication"], created["authentication"]);
        let renewed = update(AZURE_CLI, path, &empty_keys(), 200).await;
        for key in ["primaryKey", "secondaryKey"] {
            let pointer = format!("/authentication/symmetricKey/{key}");
            assert_ne!(renewed.pointer(&pointer), created.pointer(&pointer));
        }
    }
}

#[tokio::test]
async fn a_device_with_a_certificate_gets_keys_only_when_the_caller_chose_them() {
    let path = "/devices/updates-certificate";
    create(
        path,
        json!({"authentication": {"type": "certificateAuthority"}}),
    )
    .await;
    update(NODE, path, &empty_keys(), 400).await;
    let chosen = json!({"authentication": {"type": "sas", "symmetricKey": {}}});
    let updated = update(AZURE_CLI, path, &chosen, 200).await;
    assert!(updated["authentication"]["symmetricKey"]["primaryKey"].is_string());
}

#[tokio::test]
async fn a_device_keeps_its_parent_when_only_its_edge_flag_changes() {
    let parent = create(
        "/devices/updates-parent",
        json!({"capabilities": {"iotEdge": true}}),
    )
    .await;
    let path = "/devices/updates-child";
    let mut device = create(path, json!({"deviceScope": parent["deviceScope"]})).await;
    for agent in [NODE, AZURE_CLI] {
        for is_edge in [true, true, false] {
            device["capabilities"]["iotEdge"] = json!(is_edge);
            if agent == AZURE_CLI {
                device.as_object_mut().unwrap().remove("parentScopes");
            }
            device = update(agent, path, &device, 200).await;
            assert_eq!(device["capabilities"]["iotEdge"], is_edge);
            assert_eq!(device["parentScopes"], json!([parent["deviceScope"]]));
        }
    }
}
