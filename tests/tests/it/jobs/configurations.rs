use reqwest::Method;
use serde_json::{Value, json};

use super::{call, desired, fleet, get, patch, query, wait_for};
use crate::fixture::owner;

#[tokio::test]
async fn the_higher_priority_configuration_sets_a_path_while_the_device_matches_it() {
    let (devices, condition) = fleet("layers", 2).await;
    let configuration = |condition: &str, priority: i32, content: Value| {
        json!({"targetCondition": condition, "priority": priority, "content": {"deviceContent": content},
            "metrics": {"queries": {"fast": "SELECT deviceId FROM devices WHERE properties.desired.layers.rate = 1"}}})
    };
    let base = json!({"properties.desired.layers": {"rate": 60, "unit": "s"}});
    let created = call(
        Method::PUT,
        "/configurations/layers-base",
        configuration(&condition, 0, base.clone()),
    )
    .await;
    assert_eq!(created["content"], json!({"deviceContent": base}));
    let fast = configuration(
        &format!("{condition} AND tags.fast = true"),
        5,
        json!({"properties.desired.layers.rate": 1}),
    );
    call(Method::PUT, "/configurations/layers-fast", fast).await;
    let twin = format!("/twins/{}", devices[0].id);
    let layers = "/properties/desired/layers";
    wait_for(&twin, layers, json!({"rate": 60, "unit": "s"})).await;

    patch(&devices[0], json!({"tags": {"fast": true}})).await;
    wait_for(&twin, layers, json!({"rate": 1, "unit": "s"})).await;
    let paths = get(&format!("{twin}/configurations")).await["paths"].take();
    assert_eq!(
        (&paths[1]["configuration"], &paths[1]["overridden"]),
        (&json!("layers-fast"), &json!(["layers-base"]))
    );
    let read = wait_for(
        "/configurations/layers-base",
        "/systemMetrics/results/appliedCount",
        2,
    )
    .await;
    for name in ["targetedCount", "appliedCount"] {
        let rows = query(read["systemMetrics"]["queries"][name].as_str().unwrap()).await;
        assert_eq!(rows.as_array().unwrap().len(), 2, "{name}");
    }
    wait_for("/configurations/layers-fast", "/metrics/results/fast", 1).await;

    patch(&devices[0], json!({"tags": {"fleet": null}})).await;
    wait_for(&twin, layers, Value::Null).await;
    assert_eq!(desired(&devices[1]).await["$version"], 2);
    for path in [
        "/configurations/layers-fast",
        "/configurations/layers-base?removeSettings=true",
    ] {
        assert_eq!(
            owner(0)
                .authorized(Method::DELETE, path)
                .send()
                .await
                .unwrap()
                .status(),
            204
        );
    }
    wait_for(&format!("/twins/{}", devices[1].id), layers, Value::Null).await;
}

/// Writes a configuration that exists, and returns the status.
async fn update(path: &str, body: &Value) -> u16 {
    let request = owner(1).authorized(Method::PUT, path);
    let response = request.header("If-Match", "*").json(body).send().await;
    response.unwrap().status().as_u16()
}

#[tokio::test]
async fn an_update_may_repeat_an_integer_of_the_content_as_a_float() {
    let path = "/configurations/by-value";
    let body = |priority: i32, value: Value| {
        let content = json!({"deviceContent": {"properties.desired.a": {"t": value}}});
        json!({"priority": priority, "content": content})
    };
    let created = call(Method::PUT, path, body(1, json!(66))).await;
    assert_eq!(update(path, &body(3, json!(66.5))).await, 400);
    assert_eq!(update(path, &body(3, json!("66"))).await, 400);
    assert_eq!(update(path, &body(2, json!(66.0))).await, 200);
    let updated = wait_for(path, "/priority", 2).await;
    assert_eq!(updated["content"], created["content"]);
}

#[tokio::test]
async fn a_configuration_with_empty_contents_is_created_with_a_warning() {
    let (devices, condition) = fleet("empty-content", 1).await;
    let empty = json!({"deviceContent": {}, "moduleContent": {}, "modulesContent": {}});
    let path = "/configurations/empty-content";
    let body = json!({"targetCondition": condition, "content": empty});
    let created = call(Method::PUT, path, body.clone()).await;
    let warning = created["warnings"][0].as_str().unwrap();
    assert!(warning.contains("changes no twin"), "{warning}");
    wait_for(path, "/systemMetrics/results/targetedCount", 1).await;
    assert_eq!(desired(&devices[0]).await["$version"], 1);
    assert_eq!(update(path, &body).await, 200);

    let for_modules = "FROM devices.modules WHERE tags.emptyContent = true";
    let body = json!({"targetCondition": for_modules, "content": empty});
    let created = call(Method::PUT, "/configurations/empty-modules", body).await;
    assert_eq!(created["content"], json!({"moduleContent": {}}));

    // A new configuration still needs the field, and in an update empty contents keep the stored one.
    let path = "/configurations/kept-content";
    let request = owner(1).authorized(Method::PUT, path).json(&json!({}));
    assert_eq!(request.send().await.unwrap().status(), 400);
    let content = json!({"deviceContent": {"properties.desired.a": 1}});
    call(Method::PUT, path, json!({"content": content})).await;
    let body = json!({"priority": 2, "content": empty});
    assert_eq!(update(path, &body).await, 200);
    let updated = wait_for(path, "/priority", 2).await;
    assert_eq!(updated["content"], content);
    assert_eq!(updated.get("warnings"), None);
}
