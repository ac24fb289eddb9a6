//! The last connections of a device.

use serde_json::{Value, json};

use super::{attach, column, get, get_when, roost};
use crate::fixture::TestCluster;

const PATH: &str = "/devices/lamp/connection";

/// Waits until the newest connection has this reason and returns the history.
async fn history(hub: &TestCluster, reason: Value) -> Value {
    let is_expected = |connection: &Value| connection["history"][0]["reason"] == reason;
    get_when(&hub.owner(), PATH, is_expected).await["history"].take()
}

#[tokio::test]
async fn the_last_twenty_connections_are_kept_with_their_disconnect_reasons() {
    let mut hub = TestCluster::start("monitor-history", 3, &[]).await;
    let lamp = hub.device("lamp").await;
    assert_eq!(get(&hub.owner(), PATH).await["history"], json!([]));

    println!("a clean disconnect, and a broken connection");
    attach(&hub, 1, &lamp).disconnect();
    let first = history(&hub, json!("clean")).await[0].take();
    assert_eq!(
        (&first["node"], &first["protocol"]),
        (&json!(1), &json!("mqtt"))
    );
    assert_eq!(first["authentication"], json!({"type": "key"}));
    assert!(
        first["peer"].as_str().unwrap().starts_with("127.0."),
        "{first}"
    );
    assert!(
        first["connectedTime"].as_str().unwrap() <= first["disconnectedTime"].as_str().unwrap()
    );
    drop(attach(&hub, 2, &lamp));
    history(&hub, json!("lost")).await;

    println!("a takeover names the successor");
    let mut old = attach(&hub, 2, &lamp);
    let _new = attach(&hub, 3, &lamp);
    old.expect_close().unwrap();
    let now = history(&hub, Value::Null).await;
    assert_eq!(
        column(&now, "reason"),
        ["null", "replaced", "lost", "clean"]
    );
    assert_eq!(
        now[1]["replacedBy"],
        json!({"node": 3, "peer": now[0]["peer"]})
    );

    println!("its node is lost");
    a_device_that_moves_was_lost_with_its_node(&mut hub).await;
    let has_ended = |now: &Value| now["history"][0]["disconnectedTime"].is_string();
    let lost = get_when(&hub.owner(), PATH, has_ended).await["history"][0].take();
    assert_eq!(lost["reason"], "nodeLost", "{lost}");
    assert_eq!(lost["node"], 3);
    let shown = roost(&hub, "device show lamp").await;
    assert!(shown.contains(first["peer"].as_str().unwrap()), "{shown}");

    println!("the oldest make room, and the rest outlives a restart");
    let mut connections: Vec<_> = (0..19).map(|_| attach(&hub, 1, &lamp)).collect();
    connections.pop().unwrap().disconnect();
    let before = history(&hub, json!("clean")).await;
    assert_eq!(before.as_array().unwrap().len(), 20);
    assert_eq!(before[19], lost);
    hub.start_node(3);
    hub.restart().await;
    assert_eq!(history(&hub, json!("clean")).await, before);
    let has_the_outage = |now: &Value| {
        let mut outages = now["outages"].as_array().unwrap().iter();
        outages.any(|outage| {
            outage["startTime"] == lost["disconnectedTime"] && outage["endReason"] == "restarted"
        })
    };
    get_when(&hub.owner_at(3), "/admin/outages", has_the_outage).await;

    println!("a device that is created again has none");
    roost(&hub, "device delete lamp").await;
    let lamp = hub.device("lamp").await;
    assert_eq!(get(&hub.owner(), PATH).await["history"], json!([]));

    println!("a connection that a stopping node closes was not closed by the device");
    let _connection = attach(&hub, 2, &lamp);
    hub.stop(2);
    let has_cause = |now: &Value| now["history"][0]["cause"] == "the node is stopping";
    let closed = get_when(&hub.owner(), PATH, |now| has_cause(now) && has_ended(now)).await;
    assert_ne!(closed["history"][0]["reason"], "clean");
}

/// Kills node 3.
async fn a_device_that_moves_was_lost_with_its_node(hub: &mut TestCluster) {
    let valve = hub.device("valve").await;
    let _lost = attach(hub, 3, &valve);
    hub.kill(3);
    let _moved = attach(hub, 1, &valve);
    let is_lost = |now: &Value| now["history"][1]["reason"] == "nodeLost";
    let now = get_when(&hub.owner(), "/devices/valve/connection", is_lost).await;
    assert_eq!(now["history"][1]["replacedBy"], Value::Null);
    assert_eq!(now["lastDisconnect"]["reason"], "nodeLost");
    assert_eq!(
        now["connectionStateUpdatedTime"],
        now["history"][0]["connectedTime"]
    );
    let is_down = |now: &Value| now["outages"][0]["node"] == 3;
    let outage = get_when(&hub.owner_at(2), "/admin/outages", is_down).await["outages"][0].take();
    assert_eq!(outage["isStartKnown"], true);
    assert_eq!(outage["endTime"], Value::Null);
}
