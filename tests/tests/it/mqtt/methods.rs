//! Direct methods over raw MQTT, and the back end's response for each outcome.

use std::time::{Duration, Instant};

use reqwest::Method;
use roost_harness::ServiceRefusal;
use roost_model::{ErrorCode, Limits};
use serde_json::{Value, json};
use tokio::task::JoinHandle;

use crate::fixture::{NodeRoles, Publish, RawMqtt, TestDevice, node, owner, refused};

pub(crate) const REQUESTS: (&str, u8) = ("$iothub/methods/POST/#", 0);

/// Calls a method of a device at a node, in the background.
fn invoke(
    at: usize,
    device: &TestDevice,
    body: Value,
) -> JoinHandle<Result<Value, ServiceRefusal>> {
    let path = format!("/twins/{}/methods", device.id);
    tokio::spawn(async move {
        let called = owner(at).call(Method::POST, &path, Some(&body)).await;
        called.map_err(|error| error.downcast().expect("the hub answers"))
    })
}

fn code(refusal: &ServiceRefusal) -> u64 {
    let body: Value = serde_json::from_str(&refusal.body).unwrap();
    body["errorCode"].as_u64().unwrap()
}

/// Receives a call of the method `name` and returns its request id and payload.
pub(crate) fn request(connection: &mut RawMqtt, name: &str) -> (String, Vec<u8>) {
    let (topic, payload) = connection.expect_publish();
    let rid = topic.strip_prefix(&format!("$iothub/methods/POST/{name}/?$rid="));
    let rid = rid.unwrap_or_else(|| panic!("{topic}"));
    (rid.to_owned(), payload)
}

pub(crate) fn respond(connection: &mut RawMqtt, status: i32, rid: &str, payload: &str) {
    let response = Publish {
        qos: 0,
        ..Publish::new(
            &format!("$iothub/methods/res/{status}/?$rid={rid}"),
            payload,
        )
    };
    connection.send(&response.bytes());
}

/// Waits on another thread, so that the test's runtime can keep sending requests.
async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    tokio::task::spawn_blocking(work).await.unwrap()
}

#[tokio::test]
async fn a_method_goes_to_the_device_and_its_answer_back_through_three_nodes() {
    let device = TestDevice::create("method-answer").await;
    let nodes = NodeRoles::distinct(&device).await;
    let mut connection = device.attach(node(nodes.device));
    assert_eq!(connection.subscribed(&[REQUESTS]), [0]);
    for (status, payload, expected) in [
        (200, r#"{"b":1,"a":[true]}"#, json!({"b": 1, "a": [true]})),
        (-7, "", Value::Null),
    ] {
        let body = json!({"methodName": "thermostat1*do it", "payload": {"n": 1.5}});
        let response = invoke(nodes.service, &device, body);
        connection = blocking(move || {
            let (rid, sent) = request(&mut connection, "thermostat1*do%20it");
            assert_eq!(sent, br#"{"n":1.5}"#);
            respond(&mut connection, status, &rid, payload);
            connection
        })
        .await;
        let response = response.await.unwrap().unwrap();
        assert_eq!(response, json!({"status": status, "payload": expected}));
    }
}

#[tokio::test]
async fn an_unknown_device_an_absent_one_and_a_silent_one_get_different_errors() {
    let device = TestDevice::create("method-errors").await;
    let nodes = NodeRoles::distinct(&device).await;
    let body = json!({"methodName": "m", "responseTimeoutInSeconds": 5});

    let unknown = owner(nodes.service)
        .call::<Value>(Method::POST, "/twins/method-nobody/methods", Some(&body))
        .await;
    let unknown: ServiceRefusal = unknown.unwrap_err().downcast().unwrap();
    assert_eq!((unknown.status, code(&unknown)), (404, 404_001));
    assert_eq!(unknown.error.as_deref(), Some("DeviceNotFound"));

    let absent = invoke(nodes.service, &device, body.clone());
    let absent = absent.await.unwrap().unwrap_err();
    assert_eq!((absent.status, code(&absent)), (404, 404_103));
    assert_eq!(absent.error.as_deref(), Some("DeviceNotOnline"));

    // Connected, but without a subscription to methods.
    let mut connection = device.attach(node(nodes.device));
    let unsubscribed = invoke(nodes.service, &device, body.clone());
    assert_eq!(code(&unsubscribed.await.unwrap().unwrap_err()), 404_103);

    assert_eq!(connection.subscribed(&[REQUESTS]), [0]);
    let started = Instant::now();
    let silent = invoke(nodes.service, &device, body.clone());
    let silent = silent.await.unwrap().unwrap_err();
    assert_eq!((silent.status, code(&silent)), (504, 504_101));
    assert_eq!(silent.error.as_deref(), Some("GatewayTimeout"));
    assert!(started.elapsed() >= Duration::from_millis(4_900));

    // The request was delivered once, and a late response is discarded.
    let (rid, _) = request(&mut connection, "m");
    respond(&mut connection, 200, &rid, "1");
    let lost = invoke(nodes.service, &device, body);
    blocking(move || {
        let (next, _) = request(&mut connection, "m");
        assert_ne!(next, rid);
        drop(connection);
    })
    .await;
    let lost = lost.await.unwrap().unwrap_err();
    assert_eq!((lost.status, code(&lost)), (504, 504_101));
}

#[tokio::test]
async fn a_caller_may_wait_for_a_device_that_is_not_online() {
    let device = TestDevice::create("method-wait").await;
    let nodes = NodeRoles::distinct(&device).await;
    let body = json!({"methodName": "m", "connectTimeoutInSeconds": 20});
    let response = invoke(nodes.service, &device, body);
    let mut connection = device.attach(node(nodes.device));
    assert_eq!(connection.subscribed(&[REQUESTS]), [0]);
    blocking(move || {
        let (rid, payload) = request(&mut connection, "m");
        assert_eq!(payload, b"");
        respond(&mut connection, 201, &rid, "\"late\"");
        connection
    })
    .await;
    let response = response.await.unwrap().unwrap();
    assert_eq!(response, json!({"status": 201, "payload": "late"}));

    // The device never connects, so the connect timeout expires.
    let started = Instant::now();
    let body = json!({"methodName": "m", "connectTimeoutInSeconds": 1});
    let offline = TestDevice::create("method-wait-in-vain").await;
    let gone = invoke(nodes.service, &offline, body).await.unwrap();
    assert_eq!(code(&gone.unwrap_err()), 404_103);
    assert!(started.elapsed() >= Duration::from_secs(1));
}

#[tokio::test]
async fn a_persistent_session_keeps_the_method_subscription() {
    let device = TestDevice::create("method-resumed").await;
    let nodes = NodeRoles::distinct(&device).await;
    let mut first = device.attach(node(nodes.device));
    assert_eq!(first.subscribed(&[REQUESTS]), [0]);
    first.disconnect();

    let mut again = RawMqtt::open(node(nodes.service)).unwrap();
    again.send(&device.connect_packet().bytes());
    let connack = again.receive().unwrap().unwrap();
    assert_eq!(
        (connack.first, connack.body.as_slice()),
        (0x20, &[1, 0][..])
    );
    let response = invoke(nodes.device, &device, json!({"methodName": "m"}));
    blocking(move || {
        let (rid, _) = request(&mut again, "m");
        respond(&mut again, 200, &rid, "");
        again
    })
    .await;
    assert_eq!(response.await.unwrap().unwrap()["status"], 200);
}

#[tokio::test]
async fn invalid_calls_are_refused_before_reaching_the_device() {
    let device = TestDevice::create("method-bad").await;
    let body = |extra: Value| {
        let mut body = json!({"methodName": "m"});
        body.as_object_mut()
            .unwrap()
            .extend(extra.as_object().unwrap().clone());
        body
    };
    for (body, expected) in [
        (json!({}), 400_005),
        (body(json!({"responseTimeoutInSeconds": 4})), 400_004),
        (body(json!({"responseTimeoutInSeconds": 301})), 400_004),
        (body(json!({"connectTimeoutInSeconds": 301})), 400_004),
        (body(json!({"payload": "x".repeat(128 * 1024)})), 413_001),
    ] {
        let refused = invoke(0, &device, body).await.unwrap().unwrap_err();
        assert_eq!(code(&refused), expected);
    }
}

#[tokio::test]
async fn an_answer_that_is_not_json_is_a_bad_gateway() {
    let device = TestDevice::create("method-garbage").await;
    let mut connection = device.attach(node(0));
    assert_eq!(connection.subscribed(&[REQUESTS]), [0]);
    for response in ["{".to_owned(), format!("\"{}\"", "x".repeat(128 * 1024))] {
        let called = invoke(1, &device, json!({"methodName": "m"}));
        connection = blocking(move || {
            let (rid, _) = request(&mut connection, "m");
            respond(&mut connection, 200, &rid, &response);
            connection
        })
        .await;
        let refused = called.await.unwrap().unwrap_err();
        assert_eq!((refused.status, code(&refused)), (502, 502_000));
    }
}

#[tokio::test]
async fn pending_calls_per_device_are_limited() {
    let device = TestDevice::create("method-many").await;
    let mut connection = device.attach(node(0));
    assert_eq!(connection.subscribed(&[REQUESTS]), [0]);
    let call = |at: usize| invoke(at % 3, &device, json!({"methodName": "m"}));
    let max = Limits::default().max_methods_in_flight as usize;
    let waiting: Vec<_> = (0..max).map(call).collect();
    let (mut connection, rids) = blocking(move || {
        let rids: Vec<_> = (0..max).map(|_| request(&mut connection, "m").0).collect();
        (connection, rids)
    })
    .await;
    let path = format!("/twins/{}/methods", device.id);
    let one_more = owner(1)
        .authorized(Method::POST, &path)
        .header("Content-Type", "application/json")
        .body(json!({"methodName": "m"}).to_string());
    let code = ErrorCode::DeviceMaximumInFlightMethodsExceeded;
    refused("one call more", one_more, code).await;
    blocking(move || {
        for rid in rids {
            respond(&mut connection, 200, &rid, "");
        }
        connection
    })
    .await;
    for response in waiting {
        assert_eq!(response.await.unwrap().unwrap()["status"], 200);
    }
}

#[tokio::test]
async fn a_response_to_a_call_of_an_earlier_connection_answers_nothing() {
    let device = TestDevice::create("method-stale").await;
    let mut stale: Vec<String> = Vec::new();
    // The device returns to the same node, and then moves to another.
    for at in [0, 0, 1] {
        let mut connection = device.attach(node(at));
        assert_eq!(connection.subscribed(&[REQUESTS]), [0]);
        let response = invoke(2, &device, json!({"methodName": "m"}));
        let earlier = stale.clone();
        let (mut connection, rid) = blocking(move || {
            let (rid, _) = request(&mut connection, "m");
            for rid in &earlier {
                respond(&mut connection, 200, rid, "\"stale\"");
            }
            (connection, rid)
        })
        .await;
        // nanoFramework parses the id as a signed 32-bit number, and writes it back in its own form.
        let number = i32::from_str_radix(&rid, 16).unwrap();
        respond(&mut connection, 200, &format!("{number:08X}"), "\"own\"");
        assert_eq!(response.await.unwrap().unwrap()["payload"], "own");
        stale.push(rid);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_filter_that_names_a_method_receives_no_other() {
    let device = TestDevice::create("method-named").await;
    let mut connection = device.attach(node(0));
    for (filter, name, other) in [
        ("reboot/#", "reboot", Some("Reboot")),
        ("stop/+", "reboot", Some("wipe")),
        ("#", "wipe", None),
    ] {
        assert_eq!(
            connection.subscribed(&[(&format!("$iothub/methods/POST/{filter}"), 0)]),
            [0]
        );
        if let Some(other) = other {
            let refused = invoke(1, &device, json!({"methodName": other})).await;
            assert_eq!(code(&refused.unwrap().unwrap_err()), 404_103);
        }
        let response = invoke(1, &device, json!({"methodName": name}));
        let (rid, _) = request(&mut connection, name);
        respond(&mut connection, 200, &rid, "");
        assert_eq!(response.await.unwrap().unwrap()["status"], 200);
    }
}
