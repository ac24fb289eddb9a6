use reqwest::Method;
use serde_json::{Value, json};

use super::{assert_refused, roost, roost_given};
use crate::fixture::{TestDevice, owner};

async fn twin(device: &TestDevice) -> Value {
    let path = format!("/twins/{}", device.id);
    owner(1).call(Method::GET, &path, None).await.unwrap()
}

#[tokio::test]
async fn a_twin_is_changed_replaced_and_shown() {
    let device = TestDevice::create("cli-twin").await;
    let tags = r#"{"site":"north","floor":3}"#;
    let desired = r#"{"interval":10}"#;
    let words = ["twin", "update", "cli-twin", "--tags", tags];
    let told = roost(&[&words[..], &["--desired", desired]].concat()).await;
    assert!(told.contains("\"interval\": 10"), "{told}");

    let words = ["twin", "update", "cli-twin", "--replace", "--json"];
    let words = [&words[..], &["--desired", "-"]].concat();
    let told = roost_given(&words, b"\xef\xbb\xbf{\"only\":\"this\"}").await;
    let told: Value = serde_json::from_str(&told).unwrap();
    let now = twin(&device).await;
    assert_eq!(told, now);
    assert_eq!(now["tags"], json!({"site": "north", "floor": 3}));
    assert_eq!(now["properties"]["desired"]["only"], "this");
    assert_eq!(now["properties"]["desired"]["interval"], Value::Null);

    let told = roost(&["twin", "show", "cli-twin"]).await;
    assert!(told.contains("desired (version 3)"), "{told}");
    assert!(!told.contains("$metadata"), "{told}");
}

#[tokio::test]
async fn an_invalid_update_leaves_the_twin_unchanged() {
    let device = TestDevice::create("cli-twin-wrong").await;
    let before = twin(&device).await;
    let update = ["twin", "update", "cli-twin-wrong"];
    for (rest, why) in [
        (
            &["--tags", "null", "--if-match", "AAAA"][..],
            "PreconditionFailed (412)",
        ),
        (&["--tags", "7"], "--tags must be a JSON object"),
        (&["--desired", "{"], "--desired is not JSON"),
        (&["--desired", r#"{"a.b":1}"#], "(400)"),
        (&[], "--tags <JSON>"),
    ] {
        assert_refused(&[&update[..], rest].concat(), why).await;
    }
    assert_eq!(twin(&device).await, before);
    assert_refused(&["twin", "show", "cli-nobody"], "DeviceNotFound (404)").await;
}
