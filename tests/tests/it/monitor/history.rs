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
    hub.kill(3);
    let has_ended = |now: &Value| now["history"][0]["disconnectedTime"].is_string();
    let lost = get_when(&hub.owner(), PATH, has_ended).await["history"][0].take();
    assert!(
        ["nodeLost", "graceExpired"].contains(&lost["reason"].as_str().unwrap()),
        "{lost}"
    );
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

    println!("a device that is created again has none");
    roost(&hub, "device delete lamp").await;
    hub.device("lamp").await;
    assert_eq!(get(&hub.owner(), PATH).await["history"], json!([]));
}
