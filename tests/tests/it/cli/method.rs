use super::{assert_refused, roost};
use crate::fixture::{TestDevice, node};
use crate::mqtt::methods::{REQUESTS, request, respond};

#[tokio::test]
async fn a_device_is_called_and_its_answer_printed() {
    let device = TestDevice::create("cli-method").await;
    let invoke = ["method", "invoke", "cli-method", "reboot"];
    assert_refused(&invoke, "DeviceNotOnline (404)").await;

    let mut connection = device.attach(node(2));
    assert_eq!(connection.subscribed(&[REQUESTS]), [0]);
    let responder = tokio::task::spawn_blocking(move || {
        for _ in 0..2 {
            let (rid, payload) = request(&mut connection, "reboot");
            assert_eq!(payload, br#"{"delay":1}"#);
            respond(&mut connection, 201, &rid, r#"{"ok":true}"#);
        }
    });
    let invoke = [&invoke[..], &["--payload", r#"{"delay":1}"#]].concat();
    let output = roost(&invoke).await;
    assert!(
        output.starts_with("cli-method answered 201 after "),
        "{output}"
    );
    assert!(output.ends_with("{\n  \"ok\": true\n}\n"), "{output}");
    let output = roost(&[&invoke[..], &["--json"]].concat()).await;
    assert_eq!(output, "{\"status\":201,\"payload\":{\"ok\":true}}\n");
    responder.await.unwrap();

    let invoke = ["method", "invoke", "cli-method", "reboot", "--payload"];
    let text = [&invoke[..], &["now"]].concat();
    assert_refused(&text, "the payload is not JSON").await;
    let short_timeout = [&invoke[..], &["1", "--response-timeout", "1s"]].concat();
    assert_refused(&short_timeout, "ArgumentInvalid (400)").await;
}
