//! Deployments, with the commands and the manifests of the guide.

use reqwest::Method;
use roost_harness::DeviceCredential;
use roost_model::{ErrorCode, HubName, SymmetricKey};
use serde_json::{Value, json};

use super::{connect, report, wait_for};
use crate::fixture::{Connect, TestCluster, refused};
use crate::house::tree;

const AGENT: &str = "/twins/gateway/modules/$edgeAgent";
const FILTER: &str = "/twins/gateway/modules/filter";
const IMAGE: &str = "/properties/desired/modules/filter/settings/image";

fn manifest(name: &str) -> String {
    let path = tree::root().join("examples/edge").join(name);
    path.display().to_string()
}

async fn roost(hub: &TestCluster, line: &[&str]) -> Result<String, String> {
    let printed = hub.operator(1).run(line).await;
    printed.map_err(|error| format!("{error:#}"))
}

async fn create(hub: &TestCluster, id: &str, priority: &str, content: &str) {
    let line = [
        "configuration",
        "create",
        id,
        "--where",
        "*",
        "--priority",
        priority,
        "--content",
        content,
    ];
    roost(hub, &line).await.unwrap();
}

async fn hub_with_gateway(name: &str) -> TestCluster {
    let hub = TestCluster::start(name, 1, &[]).await;
    roost(&hub, &["device", "create", "gateway", "--edge"])
        .await
        .unwrap();
    roost(&hub, &["device", "create", "leaf", "--parent", "gateway"])
        .await
        .unwrap();
    hub
}

/// Sets the Edge agent's keys, and reports a deployment result as the agent.
async fn report_status(hub: &TestCluster, code: u16) {
    let key = SymmetricKey::from_bytes(vec![7; 32]).unwrap();
    let keys = json!({"primaryKey": key.to_base64(), "secondaryKey": key.to_base64()});
    let put = hub.request(Method::PUT, "/devices/gateway/modules/$edgeAgent");
    let put = put.header("If-Match", "*");
    let put = put.json(&json!({"authentication": {"type": "sas", "symmetricKey": keys}}));
    assert_eq!(put.send().await.unwrap().status(), 200);
    let settings = hub.call(Method::GET, "/admin/hub", None).await;
    let credential = DeviceCredential {
        host: HubName::parse(settings["name"].as_str().unwrap()).unwrap(),
        identity: "gateway/$edgeAgent".parse().unwrap(),
        key,
    };
    let packet = Connect {
        protocol_level: 4,
        client_id: credential.identity.to_string(),
        username: Some(credential.username()),
        password: Some(credential.token()),
        keep_alive: 60,
        will: None,
    };
    let twin = hub.call(Method::GET, AGENT, None).await;
    let version = &twin["properties"]["desired"]["$version"];
    let status = json!({"lastDesiredVersion": version, "lastDesiredStatus": {"code": code}});
    report(&mut connect(hub, &packet), &status);
}

#[tokio::test(flavor = "multi_thread")]
async fn layers_apply_to_the_highest_priority_base_and_are_removed_with_their_modules() {
    let hub = hub_with_gateway("edge-layers").await;
    let newer = json!({"modulesContent": {
        "$edgeAgent": {"properties.desired.modules.filter.settings.image": "filter:2.0"},
        "filter": {"properties.desired.threshold": 30}}});
    let below = json!({"$edgeAgent": {"properties.desired.modules.low": {"type": "docker"}}});
    create(&hub, "below", "1", &below.to_string()).await;
    create(&hub, "filter", "20", &manifest("layer.json")).await;
    create(&hub, "base", "10", &manifest("deployment.json")).await;
    let agent = wait_for(&hub, AGENT, IMAGE, "filter:1.0").await;
    let desired = &agent["properties"]["desired"];
    assert_eq!(
        (&desired["schemaVersion"], &desired["modules"]["low"]),
        (&json!("1.1"), &Value::Null)
    );
    assert_eq!(desired["$version"], 2, "base and layer come in one update");
    let module = hub
        .call(Method::GET, "/devices/gateway/modules/filter", None)
        .await;
    assert_eq!(
        (&module["managedBy"], &module["authentication"]["type"]),
        (&json!("iotEdge"), &json!("none"))
    );
    wait_for(&hub, FILTER, "/properties/desired/threshold", 25).await;

    create(&hub, "newer", "30", &newer.to_string()).await;
    wait_for(&hub, AGENT, IMAGE, "filter:2.0").await;
    wait_for(&hub, FILTER, "/properties/desired/threshold", 30).await;

    let explained = roost(&hub, &["configuration", "explain", "gateway"])
        .await
        .unwrap();
    assert!(
        explained.contains("newer is applied") && explained.contains("below is not applied"),
        "{explained}"
    );

    println!("the system metrics count Edge devices, and what their agents report");
    report_status(&hub, 200).await;
    let path = "/configurations/base";
    let base = wait_for(
        &hub,
        path,
        "/systemMetrics/results/reportedSuccessfulCount",
        1,
    )
    .await;
    assert!(
        base["content"]["modulesContent"]["$edgeHub"].is_object(),
        "{base}"
    );
    let metrics = &base["systemMetrics"];
    for (name, count) in [
        ("targetedCount", 1),
        ("appliedCount", 1),
        ("reportedSuccessfulCount", 1),
        ("reportedFailedCount", 0),
    ] {
        let query = json!({"query": metrics["queries"][name]});
        let rows = hub.call(Method::POST, "/devices/query", Some(&query)).await;
        assert_eq!(rows.as_array().unwrap().len(), count, "{query}");
        assert_eq!(metrics["results"][name], count, "{name}");
    }
    report_status(&hub, 500).await;
    wait_for(
        &hub,
        "/configurations/newer",
        "/systemMetrics/results/reportedFailedCount",
        1,
    )
    .await;

    let set = [
        "configuration",
        "set-modules",
        "gateway",
        "--content",
        &manifest("deployment.json"),
    ];
    roost(&hub, &set).await.unwrap();
    wait_for(&hub, AGENT, IMAGE, "filter:2.0").await;

    roost(&hub, &["configuration", "delete", "newer"])
        .await
        .unwrap();
    wait_for(&hub, AGENT, IMAGE, "filter:1.0").await;
    roost(&hub, &["configuration", "delete", "filter"])
        .await
        .unwrap();
    let last = wait_for(&hub, AGENT, "/properties/desired/modules", json!({})).await;

    println!("without a base the device keeps its modules, and layers do nothing");
    roost(&hub, &["configuration", "delete", "base"])
        .await
        .unwrap();
    let agent = wait_for(&hub, AGENT, "/configurations/base", Value::Null).await;
    assert_eq!(
        agent["properties"]["desired"],
        last["properties"]["desired"]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deployment_follows_its_modules_and_is_deleted_with_its_settings() {
    let hub = hub_with_gateway("edge-statuses").await;
    let layer = json!({"modulesContent": {"filter": {"properties.desired.debug": true}}});
    create(&hub, "base", "10", &manifest("deployment.json")).await;
    create(&hub, "debug", "20", &layer.to_string()).await;
    let status = "/configurations/debug/status";
    wait_for(&hub, FILTER, status, "Applied").await;

    println!("a module that is created again gets its values again");
    let module = "/devices/gateway/modules/filter";
    let deleted = hub.request(Method::DELETE, module).send().await.unwrap();
    assert_eq!(deleted.status(), 204);
    wait_for(&hub, "/twins/gateway", status, "Targeted").await;
    hub.call(Method::PUT, module, Some(&json!({}))).await;
    wait_for(&hub, FILTER, "/properties/desired/debug", true).await;
    wait_for(&hub, FILTER, status, "Applied").await;
    let query = json!({"query": "SELECT * FROM devices.modules WHERE moduleId = 'filter'"});
    let rows = hub.call(Method::POST, "/devices/query", Some(&query)).await;
    assert_eq!(
        rows[0]["configurations"],
        json!({"debug": {"status": "Applied"}})
    );

    println!("a manual write stays, and shows in the status");
    let patch = json!({"properties": {"desired": {"debug": false, "own": 1}}});
    hub.call(Method::PATCH, FILTER, Some(&patch)).await;
    let twin = wait_for(&hub, FILTER, status, "Targeted").await;
    assert_eq!(twin["properties"]["desired"]["debug"], false);

    let delete = ["configuration", "delete", "debug", "--remove-settings"];
    roost(&hub, &delete).await.unwrap();
    let twin = wait_for(&hub, FILTER, "/properties/desired/debug", Value::Null).await;
    assert_eq!(twin["properties"]["desired"]["own"], 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_modules_of_one_device_are_set_all_or_not_at_all() {
    let hub = hub_with_gateway("edge-modules").await;
    let set = async |device: &str, content: &str| {
        roost(
            &hub,
            &["configuration", "set-modules", device, "--content", content],
        )
        .await
    };
    let base = manifest("deployment.json");
    let mut content: Value = serde_json::from_slice(&std::fs::read(&base).unwrap()).unwrap();
    content["modulesContent"]["$edgeHub"]["properties.desired"]["routes"]["old"] =
        json!("FROM /* INTO $upstream");
    content["modulesContent"]["filter"] = json!({"properties.desired": {"threshold": 25}});
    set("gateway", &content.to_string()).await.unwrap();
    let filter = hub.call(Method::GET, FILTER, None).await;
    assert_eq!(filter["properties"]["desired"]["threshold"], 25);

    assert!(
        set("gateway", &base)
            .await
            .unwrap()
            .contains("set the modules of gateway")
    );
    let read = async || {
        let path = "/twins/gateway/modules/$edgeHub";
        hub.call(Method::GET, path, None).await["properties"]["desired"].take()
    };
    let desired = read().await;
    assert_eq!(
        desired["routes"],
        json!({"upstream": "FROM /messages/* INTO $upstream"})
    );

    let apply = |device: &str, content: &Value| {
        let path = format!("/devices/{device}/applyConfigurationContent");
        hub.request(Method::POST, &path).json(content)
    };
    refused(
        "no such device",
        apply("nobody", &content),
        ErrorCode::DeviceNotFound,
    )
    .await;
    refused(
        "no Edge device",
        apply("leaf", &content),
        ErrorCode::ArgumentInvalid,
    )
    .await;
    let other_kind = json!({"deviceContent": {"properties.desired.a": 1}});
    refused(
        "no modules",
        apply("gateway", &other_kind),
        ErrorCode::ArgumentInvalid,
    )
    .await;
    content["modulesContent"]["filter"] = json!({"tags": {}});
    refused(
        "no desired properties",
        apply("gateway", &content),
        ErrorCode::ArgumentInvalid,
    )
    .await;
    assert_eq!(read().await, desired);
    assert!(
        set("gateway", r#"{"a": 1}"#)
            .await
            .unwrap_err()
            .contains("no modulesContent")
    );
    let refusal = roost(&hub, &["device", "create", "lower", "--parent", "leaf"]).await;
    assert!(
        refusal
            .unwrap_err()
            .contains("leaf is not an IoT Edge device")
    );
}
