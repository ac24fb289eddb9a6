use reqwest::Method;
use serde_json::{Value, json};

use super::{assert_refused, roost, roost_with_input};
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
    let arguments = ["twin", "update", "cli-twin", "--tags", tags];
    let output = roost(&[&arguments[..], &["--desired", desired]].concat()).await;
    assert!(output.contains("\"interval\": 10"), "{output}");

    let arguments = ["twin", "update", "cli-twin", "--replace", "--json"];
    let arguments = [&arguments[..], &["--desired", "-"]].concat();
    let output = roost_with_input(&arguments, b"\xef\xbb\xbf{\"only\":\"this\"}").await;
    let output: Value = serde_json::from_str(&output).unwrap();
    let now = twin(&device).await;
    assert_eq!(output, now);
    assert_eq!(now["tags"], json!({"site": "north", "floor": 3}));
    assert_eq!(now["properties"]["desired"]["only"], "this");
    assert_eq!(now["properties"]["desired"]["interval"], Value::Null);

    let output = roost(&["twin", "show", "cli-twin"]).await;
    assert!(output.contains("desired (version 3)"), "{output}");
    assert!(!output.contains("$metadata"), "{output}");
}

#[tokio::test]
async fn an_invalid_update_leaves_the_twin_unchanged() {
    let device = TestDevice::create("cli-twin-wrong").await;
    let before = twin(&device).await;
    let update = ["twin", "update", "cli-twin-wrong"];
    for (rest, cause) in [
        (
            &["--tags", "null", "--if-match", "AAAA"][..],
            "PreconditionFailed (412)",
        ),
        (&["--tags", "7"], "--tags must be a JSON object"),
        (&["--desired", "{"], "--desired is not JSON"),
        (&["--desired", r#"{"a.b":1}"#], "(400)"),
        (&[], "--tags <JSON>"),
    ] {
        assert_refused(&[&update[..], rest].concat(), cause).await;
    }
    assert_eq!(twin(&device).await, before);
    assert_refused(&["twin", "show", "cli-nobody"], "DeviceNotFound (404)").await;
}
