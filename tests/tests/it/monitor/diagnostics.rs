//! Diagnostics for closed connections, subscriptions, limits and problems.

use reqwest::Method;
use roost_harness::amqp::frames;
use serde_json::json;

use super::{attach, column, get, get_when, roost};
use crate::fixture::{ACCEPTED, Connect, Publish, RawAmqp, TestCluster};

#[tokio::test]
async fn any_node_explains_the_state_of_devices_and_of_the_hub() {
    let mut hub = TestCluster::start("monitor-diagnostics", 3, &[]).await;
    a_close_names_its_cause(&hub).await;
    an_amqp_close_names_its_cause(&hub).await;
    labels_and_metrics_can_be_removed(&hub).await;
    a_backend_shows_its_connection_and_subscriptions(&hub).await;
    a_rejected_message_reaches_the_feed(&hub).await;
    let owner = hub.owner();

    println!("a limit per device is listed");
    let limit = json!({"throttle": {"device_telemetry_per_second": 10}});
    hub.call(Method::PATCH, "/admin/hub", Some(&limit)).await;
    get_when(&owner, "/admin/limits", |all| {
        column(all, "name") == ["device_telemetry_per_second"]
    })
    .await;

    println!("samples are taken without a viewer");
    get_when(&owner, "/admin/overview/history", |now| {
        now["samples"][0]["time"].is_string()
    })
    .await;

    println!("a dead node is a problem");
    hub.kill(3);
    let now = get_when(&owner, "/admin/problems", |now| {
        now["nodes"][2]["state"] == "down"
    })
    .await;
    assert!(
        column(&now["problems"], "title").contains(&"Node 3 does not answer".to_owned()),
        "{now}"
    );
    let status = get_when(&owner, "/admin/cluster", |status| {
        status["problems"][0] == "node 3 is down"
    })
    .await;
    let finding = json!({
        "kind": "node", "severity": "error", "subject": "3", "title": "node 3 is down", "detail": null
    });
    assert_eq!(status["findings"][0], finding);
}

async fn a_close_names_its_cause(hub: &TestCluster) {
    let lamp = hub.device("lamp").await;
    let mut connection = attach(hub, 2, &lamp);
    connection.send(&Publish::new("sensors/t", "1").bytes());
    connection.expect_close().unwrap();
    let owner = hub.owner();
    let shown = get_when(&owner, "/devices/lamp/connection", |now| {
        now["lastDisconnect"]["cause"].is_string()
    })
    .await;
    assert_eq!(
        shown["history"][0]["cause"],
        shown["lastDisconnect"]["cause"]
    );
    let cause = shown["lastDisconnect"]["cause"].as_str().unwrap();
    assert!(cause.contains("sensors/t"), "{cause}");
    assert!(roost(hub, "device show lamp").await.contains("sensors/t"));
    for category in ["Connections", "DeviceTelemetry"] {
        let path = format!("/admin/events?last=50&category={category}");
        get_when(&owner, &path, |page| page.to_string().contains("sensors/t")).await;
    }
}

async fn an_amqp_close_names_its_cause(hub: &TestCluster) {
    let pump = hub.device("pump").await;
    let mut peer = RawAmqp::device_with(&hub.node(1), &pump, hub.trust().config());
    peer.say(&frames::open()).unwrap();
    crate::fixture::assert_closed(peer, "a second open", "amqp:illegal-state");
    get_when(&hub.owner(), "/devices/pump/connection", |now| {
        now["lastDisconnect"]["cause"]
            .to_string()
            .contains("amqp:illegal-state")
    })
    .await;
}

async fn labels_and_metrics_can_be_removed(hub: &TestCluster) {
    let path = "/configurations/base";
    let configuration = json!({"id": "base", "targetCondition": "tags.site = 'north'",
        "content": {"deviceContent": {"properties.desired.interval": 1}},
        "labels": {"old": "1", "new": "2"},
        "metrics": {"queries": {"all": "SELECT deviceId FROM devices"}}});
    hub.call(Method::PUT, path, Some(&configuration)).await;
    roost(
        hub,
        "configuration update base --remove-label old --remove-metric all",
    )
    .await;
    get_when(&hub.owner(), path, |now| {
        now["labels"] == json!({"new": "2"}) && now["metrics"]["queries"]["all"].is_null()
    })
    .await;
}

async fn a_backend_shows_its_connection_and_subscriptions(hub: &TestCluster) {
    let app = hub.device("app").await;
    let password = "a-long-enough-password";
    // A change of profile stores a timestamp among the device's sessions, which the listing must skip.
    for profile in ["tasmota", "backend"] {
        let login = json!({"profile": profile, "primaryPassword": password});
        hub.call(Method::PUT, "/devices/app/mqtt", Some(&login))
            .await;
    }
    let connect = Connect {
        client_id: "flow 1".into(),
        username: Some("app".into()),
        password: Some(password.into()),
        ..app.connect_packet()
    };
    let (mut client, code) = hub.connack_to(2, &connect);
    assert_eq!(code, Some(ACCEPTED));
    assert_eq!(client.subscribed(&[("tele/#", 1)]), [1]);
    let owner = hub.owner();
    let session = json!({"clientId": "flow 1", "connected": true, "total": 1,
        "subscriptions": [{"filter": "tele/#", "qos": 1}]});
    get_when(&owner, "/devices/app/mqtt/subscriptions", |all| {
        all[0] == session
    })
    .await;
    let path = "/devices/app/connection";
    for path in [path, "/devices/app", "/twins/app"] {
        assert_eq!(
            get(&owner, path).await["connectionState"],
            "Connected",
            "{path}"
        );
    }
    let active_at = get(&owner, "/devices/app").await["lastActivityTime"].take();
    client.disconnect();
    get_when(&owner, path, |now| {
        now["lastDisconnect"]["reason"] == "clean"
    })
    .await;
    let device = get(&owner, "/devices/app").await;
    assert_eq!(device["connectionState"], "Disconnected");
    assert_eq!(device["lastActivityTime"], active_at);

    println!("a plain client's close names its cause");
    let (mut client, code) = hub.connack_to(2, &connect);
    assert_eq!(code, Some(ACCEPTED));
    client.send(&Publish::new("tele/#", "1").bytes());
    client.expect_close().unwrap();
    get_when(&owner, path, |now| now["history"][0]["cause"].is_string()).await;
}

async fn a_rejected_message_reaches_the_feed(hub: &TestCluster) {
    hub.device("valve").await;
    let path = "/devices/valve/messages/devicebound";
    hub.call(Method::POST, path, Some(&json!("open"))).await;
    let received = hub.request(Method::GET, path).send().await.unwrap();
    let lock = received.headers()["etag"]
        .to_str()
        .unwrap()
        .trim_matches('"');
    let rejected = hub.request(Method::DELETE, &format!("{path}/{lock}?reject"));
    assert_eq!(rejected.send().await.unwrap().status(), 204);
    get_when(&hub.owner(), "/admin/events?last=50&device=valve", |page| {
        page.to_string().contains("messageRejected")
    })
    .await;
}
