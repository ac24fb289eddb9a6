//! Conditions that are neither true nor false for a message.

use reqwest::Method;
use roost_harness::until;
use serde_json::json;

use super::{TIMEOUT, hub, send};

#[tokio::test(flavor = "multi_thread")]
async fn an_undefined_condition_counts_once_however_often_its_page_is_read() {
    let hub = hub("routes-undefined").await;
    let routing = |is_paused: bool| {
        // The hub's own address, where nobody listens on this port.
        let endpoint = json!({"name": "down", "url": format!("https://{}:9/", hub.host()), "isPaused": is_paused});
        let route = json!({"name": "hot", "condition": "$body.t > 80", "endpointNames": ["down"]});
        json!({"endpoints": {"http": [endpoint]}, "routes": [route]})
    };
    hub.call(Method::PUT, "/admin/routing", Some(&routing(true)))
        .await;
    let bodies = [r#"{"t":90}"#, "plain", "plain"].map(String::from);
    send(&hub, &hub.device("pump").await, &[], &bodies).await;
    hub.call(Method::PUT, "/admin/routing", Some(&routing(false)))
        .await;

    let retried = until("three failures", TIMEOUT, async || {
        match hub.metric("roost_route_failures_total").await {
            3.0.. => Ok(()),
            failures => Err(failures.to_string()),
        }
    });
    retried.await.unwrap();
    assert_eq!(hub.metric("roost_route_undefined_total").await, 2.0);
}
