//! The habits of NetX Duo and CircuitPython.

use reqwest::Method;
use serde_json::Value;

use crate::fixture::{ACCEPTED, Connect, Publish, TestDevice, connack, node, owner};

#[tokio::test]
async fn a_zero_byte_is_accepted_only_in_the_query_of_a_user_name() {
    let device = TestDevice::create("zero-byte").await;
    let name = device.credential.username();
    let with_name = |name| Connect {
        username: Some(name),
        ..device.connect_packet()
    };
    for will in [None, Some((device.topic(), vec![0]))] {
        let connect = with_name(format!("{name}&DeviceClientType=x\0&model-id=dtmi:a:b;1\0"));
        assert_eq!(connack(&Connect { will, ..connect }), Some(ACCEPTED));
    }
    let twin: Value = owner(0)
        .call(Method::GET, "/twins/zero-byte", None)
        .await
        .unwrap();
    assert_eq!(twin["modelId"], "dtmi:a:b;1");
    for name in [
        name.replace("/?", "\0/?"),
        format!("\0{name}"),
        "plain?\0".to_owned(),
    ] {
        assert_eq!(connack(&with_name(name)), None);
    }
}

#[tokio::test]
async fn a_filter_may_name_the_status_of_a_twin_response() {
    let mut connection = TestDevice::create("status-filter").await.attach(node(0));
    assert_eq!(connection.subscribed(&[("$iothub/twin/res/200/#", 0)]), [0]);
    let request = Publish::new("$iothub/twin/GET/?$rid=1", "");
    connection.send(&Publish { qos: 0, ..request }.bytes());
    assert!(
        connection
            .expect_publish()
            .0
            .starts_with("$iothub/twin/res/200/")
    );
}
