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
