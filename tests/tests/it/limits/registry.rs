//! Limits on identities per hub and rows per response.

use reqwest::Method;
use roost_model::{ErrorCode, Limits};
use serde_json::{Value, json};

use super::expect_success;
use crate::fixture::{TestCluster, refused};

#[tokio::test]
async fn the_identity_limit_applies_across_partitions() {
    let limits = Limits {
        max_identities: 12,
        ..Limits::default()
    };
    let hub = TestCluster::limited("identities", &limits).await;
    let put = |path: &str| hub.request(Method::PUT, path).json(&json!({}));
    for number in 0..11 {
        expect_success("a device", put(&format!("/devices/d{number}"))).await;
    }
    expect_success("a module", put("/devices/d0/modules/m")).await;

    let full = ErrorCode::TooManyDevices;
    for number in 0..8 {
        // The limit applies regardless of the device's partition.
        refused("a device", put(&format!("/devices/more-{number}")), full).await;
    }
    refused("a module", put("/devices/d1/modules/m"), full).await;
    let bulk =
        json!([{ "id": "more-9", "importMode": "create" }, { "id": "d2", "status": "disabled" }]);
    let bulk = hub.request(Method::POST, "/devices").json(&bulk);
    let result: Value = bulk.send().await.unwrap().json().await.unwrap();
    let errors = result["errors"].as_array().unwrap();
    assert_eq!(errors.len(), 1, "existing devices can be updated: {result}");
    assert_eq!(errors[0]["errorCode"], full.name());
    let statistics = hub.call(Method::GET, "/statistics/devices", None).await;
    assert_eq!(statistics["totalDeviceCount"], 11);

    expect_success("less", hub.request(Method::DELETE, "/devices/d5")).await;
    expect_success("one in its place", put("/devices/other")).await;
    refused("one more", put("/devices/another"), full).await;
}

#[tokio::test]
async fn lists_and_pages_are_capped_at_the_hubs_row_limit() {
    let limits = Limits {
        max_list_identities: 3,
        max_query_page: 3,
        ..Limits::default()
    };
    let hub = TestCluster::limited("pages", &limits).await;
    for number in 0..4 {
        hub.device(&format!("d{number}")).await;
    }
    for (top, rows) in [("", 3), ("?top=2", 2), ("?top=3", 3), ("?top=4", 3)] {
        let list = hub.request(Method::GET, &format!("/devices{top}"));
        let response = list.send().await.unwrap();
        let has_next_page = response.headers().contains_key("x-ms-continuation");
        let list: Vec<Value> = response.json().await.unwrap();
        assert_eq!((list.len(), has_next_page), (rows, true), "{top}");
    }
    for (requested, rows) in [(None, 3), (Some("2"), 2), (Some("3"), 3), (Some("4"), 3)] {
        let mut query = hub
            .request(Method::POST, "/devices/query")
            .json(&json!({ "query": "SELECT deviceId FROM devices" }));
        if let Some(requested) = requested {
            query = query.header("x-ms-max-item-count", requested);
        }
        let response = query.send().await.unwrap();
        let has_next_page = response.headers().contains_key("x-ms-continuation");
        let page: Vec<Value> = response.json().await.unwrap();
        assert_eq!((page.len(), has_next_page), (rows, true), "{requested:?}");
    }
}
