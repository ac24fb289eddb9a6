//! How many paths of twins are indexed.

use reqwest::Method;
use roost_harness::until;
use roost_model::Limits;
use serde_json::json;

use crate::fixture::{TestCluster, WAIT_TIMEOUT};

/// Returns the plan of a query on `path`.
async fn plan(hub: &TestCluster, path: &str) -> String {
    let text = format!("SELECT * FROM devices WHERE {path} = 1");
    let query = hub.request(Method::POST, "/devices/query");
    let response = query.json(&json!({ "query": text })).send().await.unwrap();
    assert_eq!(response.status(), 200);
    let plan = response.headers()["roost-query-plan"].to_str().unwrap();
    plan.split(';').next().unwrap().to_owned()
}

async fn until_indexed(hub: &TestCluster, path: &str) {
    let built = until("an index", WAIT_TIMEOUT, async || {
        let plan = plan(hub, path).await;
        if plan == format!("index {path}") {
            Ok(())
        } else {
            Err(plan)
        }
    });
    built.await.unwrap();
}

#[tokio::test]
async fn indexes_are_limited_and_those_in_use_are_kept() {
    let limits = Limits {
        max_indexed_paths: 2,
        ..Limits::default()
    };
    let hub = TestCluster::limited("indexes", &limits).await;
    until_indexed(&hub, "tags.a").await;
    until_indexed(&hub, "tags.b").await;
    for _ in 0..20 {
        assert_eq!(plan(&hub, "tags.c").await, "scan");
        assert_eq!(plan(&hub, "tags.a").await, "index tags.a");
        assert_eq!(plan(&hub, "tags.b").await, "index tags.b");
    }
}
