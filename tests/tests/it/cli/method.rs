use super::{assert_refused, roost, run};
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

#[tokio::test]
async fn a_failure_status_changes_the_exit_code_only_with_fail() {
    const CASES: [(i32, &[&str], i32); 4] = [
        (404, &[], 0),
        (399, &["--fail"], 0),
        (400, &["--fail"], 1),
        (500, &["--fail", "--json"], 1),
    ];
    let device = TestDevice::create("cli-method-fail").await;
    let mut connection = device.attach(node(1));
    assert_eq!(connection.subscribed(&[REQUESTS]), [0]);
    let responder = tokio::task::spawn_blocking(move || {
        for (status, ..) in CASES {
            let (rid, _) = request(&mut connection, "reboot");
            respond(&mut connection, status, &rid, "{}");
        }
    });
    for (status, options, code) in CASES {
        let invoke = ["method", "invoke", "cli-method-fail", "reboot"];
        let output = run(&[&invoke[..], options].concat(), b"").await;
        assert_eq!(output.status.code(), Some(code), "{output:?}");
        assert!(String::from_utf8_lossy(&output.stdout).contains(&status.to_string()));
    }
    responder.await.unwrap();
}
