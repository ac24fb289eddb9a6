//! Requests in the form in which the C# and Java SDKs send them.

use reqwest::{Method, RequestBuilder, Response};
use roost_harness::ServiceClient;
use roost_model::ErrorCode;
use serde_json::{Value, json};

use crate::c2d::back_end::{enqueue, list, receive, settle};
use crate::fixture::{RawMqtt, TestDevice, assert_error, file, node, owner, refused};
use crate::mqtt::methods::{REQUESTS, request, respond};

const CSHARP: &str = "Microsoft.Azure.Devices/1.41.0";
const JAVA: &str = "com.microsoft.azure.sdk.iot.iot-service-client/2.1.10 (17; Linux; amd64)";

fn with_body(method: Method, path: &str, body: impl Into<reqwest::Body>) -> RequestBuilder {
    owner(1).authorized(method, path).body(body)
}

async fn fetch_json(request: RequestBuilder) -> (u16, Value) {
    let response = request.send().await.unwrap();
    let status = response.status().as_u16();
    (status, response.json().await.unwrap_or_default())
}

async fn listening_device(name: &str) -> RawMqtt {
    let mut connection = TestDevice::create(name).await.attach(node(0));
    assert_eq!(connection.subscribed(&[REQUESTS]), [0]);
    connection
}

/// Sends `call`, and lets the device answer the method `m`. Returns the payload that the device got, and the response.
async fn answer(
    connection: &mut RawMqtt,
    call: RequestBuilder,
    payload: &str,
) -> (String, Response) {
    let response = tokio::spawn(call.send());
    let (rid, received) = tokio::task::block_in_place(|| request(connection, "m"));
    respond(connection, 200, &rid, payload);
    let received = String::from_utf8(received).unwrap();
    (received, response.await.unwrap().unwrap())
}

#[tokio::test]
async fn a_replacement_without_tags_empties_them_only_for_the_csharp_sdk() {
    TestDevice::create("sdk-tags").await;
    let module = with_body(Method::PUT, "/devices/sdk-tags/modules/m", "{}");
    assert_eq!(fetch_json(module).await.0, 201);
    for path in ["/twins/sdk-tags", "/twins/sdk-tags/modules/m"] {
        let twin = r#"{"tags":{"a":1},"properties":{"desired":{"b":2}}}"#;
        assert_eq!(
            fetch_json(with_body(Method::PATCH, path, twin)).await.0,
            200
        );
        for (method, agent, body, tag) in [
            (Method::PUT, JAVA, "{}", json!(1)),
            (Method::PATCH, CSHARP, "{}", json!(1)),
            (Method::PUT, CSHARP, r#"{"tags":{"a":3}}"#, json!(3)),
            (Method::PUT, CSHARP, "{}", Value::Null),
        ] {
            let change = with_body(method, path, body).header("User-Agent", agent);
            let (status, twin) = fetch_json(change).await;
            assert_eq!((status, &twin["tags"]["a"]), (200, &tag), "{agent}: {twin}");
            assert_eq!(twin["properties"]["desired"]["b"], 2);
        }
        // The SDK spells the header without a hyphen, and a proxy may add the usual one.
        for (method, body, tag) in [
            (Method::PATCH, twin, json!(1)),
            (Method::PUT, "{}", Value::Null),
        ] {
            let change = with_body(method, path, body).header("UserAgent", CSHARP);
            let (status, twin) = fetch_json(change.header("User-Agent", "proxy/1")).await;
            assert_eq!((status, &twin["tags"]["a"]), (200, &tag), "{twin}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_payload_in_the_syntax_of_json_net_reaches_the_device_as_json() {
    let mut connection = listening_device("sdk-payload").await;
    let method = |payload: &str| format!(r#"{{"methodName":"m","payload":{payload}}}"#);
    for (payload, json) in [
        ("'a line'", r#""a line""#),
        ("{a:'b'}", r#"{"a":"b"}"#),
        (r#"{"b": 1.0, "a": "'"}"#, r#"{"b": 1.0, "a": "'"}"#),
    ] {
        for (path, body) in [
            ("/twins/sdk-payload/methods", method(payload)),
            ("/digitaltwins/sdk-payload/commands/m", payload.to_owned()),
        ] {
            let call = with_body(Method::POST, path, body);
            let (received, response) = answer(&mut connection, call, "1").await;
            assert_eq!((received.as_str(), response.status().as_u16()), (json, 200));
        }
    }
    let job = format!(
        r#"{{"type":"scheduleDeviceMethod","deviceIds":["sdk-payload"],"cloudToDeviceMethod":{}}}"#,
        method("{a:'b'}")
    );
    let job = with_body(Method::PUT, "/jobs/v2/sdk-payload?dryRun=true", job);
    assert_eq!(fetch_json(job).await.0, 200);

    for (verb, path, body) in [
        (Method::POST, "/twins/sdk-payload/methods", method("a line")),
        (Method::PATCH, "/twins/sdk-payload", "{tags:{}}".to_owned()),
    ] {
        let request = with_body(verb, path, body);
        refused(path, request, ErrorCode::DeserializationError).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_command_returns_bare_text_and_a_direct_method_does_not() {
    let mut connection = listening_device("sdk-text").await;
    for (payload, body, content_type) in [
        ("all done", "all done", "text/plain; charset=utf-8"),
        ("[1]", "[1]", "application/json; charset=utf-8"),
        ("", "null", "application/json; charset=utf-8"),
    ] {
        let command = with_body(Method::POST, "/digitaltwins/sdk-text/commands/m", "");
        let (_, response) = answer(&mut connection, command, payload).await;
        assert_eq!(response.status(), 200);
        assert_eq!(response.headers()["x-ms-command-statuscode"], "200");
        assert_eq!(response.headers()["content-type"], content_type);
        assert_eq!(response.text().await.unwrap(), body);
    }
    let body = r#"{"methodName":"m"}"#;
    let method = with_body(Method::POST, "/twins/sdk-text/methods", body);
    let (_, response) = answer(&mut connection, method, "all done").await;
    assert_eq!(response.status(), 502);
}

#[tokio::test]
async fn the_patch_of_a_digital_twin_may_be_declared_as_text() {
    TestDevice::create("sdk-patch").await;
    let patch = r#"[{"op":"add","path":"/a","value":1}]"#;
    for (path, content_type, body, status) in [
        ("/digitaltwins", "text/plain; charset=utf-8", patch, 202),
        ("/digitaltwins", "text/plain", "a=2", 400),
        ("/digitaltwins", "application/xml", patch, 415),
        ("/twins", "text/plain", "{}", 415),
    ] {
        let request = with_body(Method::PATCH, &format!("{path}/sdk-patch"), body);
        let response = fetch_json(request.header("Content-Type", content_type)).await;
        assert_eq!(response.0, status, "{path}, {content_type}: {}", response.1);
    }
    let (_, twin) = fetch_json(owner(0).authorized(Method::GET, "/twins/sdk-patch")).await;
    assert_eq!(twin["properties"]["desired"]["a"], 1);
}

#[tokio::test]
async fn the_java_sdk_finds_the_code_of_a_method_error_inside_the_message() {
    TestDevice::create("sdk-offline").await;
    for (target, code) in [
        ("sdk-nobody", ErrorCode::DeviceNotFound),
        ("sdk-offline/modules/nobody", ErrorCode::ModuleNotFound),
        ("sdk-offline", ErrorCode::DeviceNotOnline),
    ] {
        let path = format!("/twins/{target}/methods");
        let call = || with_body(Method::POST, &path, r#"{"methodName":"m"}"#);
        let response = call().header("User-Agent", JAVA).send().await.unwrap();
        assert_eq!(response.status(), 404);
        assert_eq!(response.headers()["iothub-errorcode"], code.name());
        let body: Value = response.json().await.unwrap();
        assert_eq!(body["errorCode"], code.number());
        assert_eq!(body["ExceptionMessage"], "");
        let inner: Value = serde_json::from_str(body["Message"].as_str().unwrap()).unwrap();
        assert_eq!(inner["errorCode"], code.number());
        assert!(inner["trackingId"].is_string() && inner["message"].is_string());
        let mut fields = inner.as_object().unwrap().values();
        assert!(fields.all(|value| !value.is_object() && !value.is_array()));

        refused(target, call().header("User-Agent", CSHARP), code).await;
    }
    let twin = owner(0).authorized(Method::GET, "/twins/sdk-nobody");
    let twin = twin.header("User-Agent", JAVA);
    refused("a twin", twin, ErrorCode::DeviceNotFound).await;
}

#[tokio::test]
async fn the_java_sdk_rejects_a_message_with_a_misspelt_parameter() {
    let device = TestDevice::create("sdk-reject").await;
    for (parameter, dead_letters) in [("%3Freject=false", 0), ("%3Freject=true", 1)] {
        enqueue(0, &device, &[], parameter).await;
        let message = receive(1, &device, "").await.unwrap();
        let query = format!("?api-version=2020-09-30&{parameter}");
        let settled = settle(2, &device, Method::DELETE, &message.lock, &query).await;
        assert_eq!(settled.status(), 204);
        assert!(list(0, &device, "queue").await.is_empty());
        assert_eq!(list(0, &device, "deadletters").await.len(), dead_letters);
    }
}

#[tokio::test]
async fn registry_read_admits_queries_of_twins_and_service_connect_the_service_statistics() {
    let client = async |policy: &str| {
        let path = format!("/admin/policies/{policy}");
        let (_, document) = fetch_json(owner(0).authorized(Method::GET, &path)).await;
        let key = document["primaryKey"].as_str().unwrap();
        let host = &file().hostname;
        let text = format!("HostName={host};SharedAccessKeyName={policy};SharedAccessKey={key}");
        ServiceClient::new(file(), node(1), &text).unwrap()
    };
    let registry = client("registryRead").await;
    let service = client("service").await;
    for (source, statuses) in [
        ("devices", [200, 200]),
        ("devices.modules", [200, 200]),
        ("devices.jobs", [401, 200]),
    ] {
        let query = json!({ "query": format!("SELECT * FROM {source} WHERE deviceId = 'none'") });
        for (client, status) in [&registry, &service].into_iter().zip(statuses) {
            let request = client.authorized(Method::POST, "/devices/query");
            assert_eq!(fetch_json(request.json(&query)).await.0, status, "{source}");
        }
    }
    for (client, path, status) in [
        (&service, "/statistics/service", 200),
        (&service, "/statistics/devices", 401),
        (&registry, "/twins/none", 401),
    ] {
        let request = client.authorized(Method::GET, path);
        assert_eq!(fetch_json(request).await.0, status, "{path}");
    }
}

#[tokio::test]
async fn the_exported_modules_of_an_edge_device_are_not_edge_devices() {
    let edge = r#"{"capabilities":{"iotEdge":true}}"#;
    let created = with_body(Method::PUT, "/devices/sdk-export", edge);
    assert_eq!(fetch_json(created).await.0, 200);
    let export = owner(0).authorized(Method::GET, "/admin/export").send();
    let export = export.await.unwrap().text().await.unwrap();
    let lines = export
        .lines()
        .filter(|line| line.contains(r#""id":"sdk-export""#));
    let capabilities: Vec<_> = lines
        .map(|line| serde_json::from_str::<Value>(line).unwrap()["capabilities"].take())
        .collect();
    let expected = [true, false, false].map(|is_edge| json!({ "iotEdge": is_edge }));
    assert_eq!(capabilities, expected);
}

#[tokio::test]
async fn the_error_for_too_large_tags_gives_their_size_and_the_limit() {
    TestDevice::create("sdk-large").await;
    let text = "x".repeat(3_999);
    let patch = |tags: Value| {
        let body = json!({ "tags": tags }).to_string();
        fetch_json(with_body(Method::PATCH, "/twins/sdk-large", body))
    };
    assert_eq!(patch(json!({ "a": text, "b": text })).await.0, 200);
    let cause = "the twin's tags would have 12000 bytes: limits.max_tags_bytes allows at most 8192";

    let (status, error) = patch(json!({ "c": text })).await;
    assert_eq!(status, 413);
    assert_eq!(
        error["Message"],
        format!("ErrorCode:MessageTooLarge;{cause}")
    );

    let tags = json!({ "a": text, "b": text, "c": text });
    for (id, mode) in [("sdk-large", "updateTwin"), ("sdk-large-new", "create")] {
        let bulk = json!([{ "id": id, "importMode": mode, "tags": tags }]);
        let (_, result) = fetch_json(with_body(Method::POST, "/devices", bulk.to_string())).await;
        assert!(result.to_string().contains(cause), "{mode}: {result}");
    }
}

#[tokio::test]
async fn a_disabled_device_gets_401_on_its_own_routes_and_a_back_end_403() {
    let device = TestDevice::create("sdk-disabled").await;
    let disable = with_body(
        Method::PUT,
        "/devices/sdk-disabled",
        r#"{"status":"disabled"}"#,
    );
    assert_eq!(fetch_json(disable.header("If-Match", "*")).await.0, 200);
    for (method, end) in [
        (Method::POST, "messages/events"),
        (Method::GET, "messages/devicebound"),
        (Method::POST, "files"),
        (Method::GET, "modules"),
    ] {
        let request = owner(2).request(method, &format!("/devices/sdk-disabled/{end}"));
        let request = request.header("Authorization", device.credential.token());
        let response = request.send().await.unwrap();
        assert_error(end, response, 401, "DeviceDisabled", 403_012).await;
    }
    let body = r#"{"methodName":"m"}"#;
    let method = with_body(Method::POST, "/twins/sdk-disabled/methods", body);
    refused("a method", method, ErrorCode::DeviceDisabled).await;
}
