//! Devices that manage their own modules, as the C service SDK and the identity service of IoT Edge do it.

use reqwest::{Method, RequestBuilder};
use serde_json::{Value, json};

use super::{fetch_json, json_request};
use crate::fixture::{TestDevice, owner};

/// A request with the device's own credential.
fn as_device(device: &TestDevice, index: usize, method: Method, path: &str) -> RequestBuilder {
    let request = owner(index).request(method, path);
    request.header("Authorization", device.credential.token())
}

#[tokio::test]
async fn an_enabled_device_manages_its_modules_and_nothing_else() {
    let device = TestDevice::create("modules-own").await;
    TestDevice::create("modules-other").await;
    let module = "/devices/modules-own/modules/filter";
    let put = |index| as_device(&device, index, Method::PUT, module);
    let (status, created) = fetch_json(put(0).json(&json!({"managedBy": "iotEdge"}))).await;
    assert_eq!((status, &created["managedBy"]), (201, &json!("iotEdge")));
    let (_, found) = fetch_json(as_device(&device, 1, Method::GET, module)).await;
    assert_eq!(found["authentication"], created["authentication"]);
    let (_, all) = fetch_json(as_device(
        &device,
        2,
        Method::GET,
        "/devices/modules-own/modules",
    ))
    .await;
    let ids: Vec<&Value> = all
        .as_array()
        .unwrap()
        .iter()
        .map(|one| &one["moduleId"])
        .collect();
    assert!(ids.contains(&&json!("filter")), "{all}");

    for (method, path) in [
        (Method::GET, "/devices/modules-own"),
        (Method::PUT, "/devices/modules-own"),
        (Method::GET, "/devices/modules-other/modules"),
        (Method::PUT, "/devices/modules-other/modules/filter"),
        (Method::GET, "/devices/modules-nobody/modules"),
        (Method::GET, "/twins/modules-own/modules/filter"),
        (Method::GET, "/devices"),
    ] {
        let request = as_device(&device, 0, method.clone(), path).json(&json!({}));
        assert_eq!(fetch_json(request).await.0, 401, "{method} {path}");
    }
    let delete = as_device(&device, 2, Method::DELETE, module).header("If-Match", "*");
    assert_eq!(fetch_json(delete).await.0, 204);

    let disabled = json!({"status": "disabled"});
    let update =
        json_request(0, Method::PUT, "/devices/modules-own", &disabled).header("If-Match", "*");
    assert_eq!(fetch_json(update).await.0, 200);
    let (status, error) = fetch_json(put(1).json(&json!({}))).await;
    assert_eq!((status, &error["errorCode"]), (401, &json!(403_012)));
}
