//! Endpoints that fall behind retention, and file rotation by size.

use reqwest::Method;
use serde_json::json;

use super::{files_below, hub, records, send, sum, until_health};

const MESSAGES: u64 = 200;
const CHUNK_BYTES: u64 = 9 << 20;

#[tokio::test(flavor = "multi_thread")]
async fn messages_lost_to_retention_are_counted_and_the_rest_is_delivered_in_bounded_files() {
    let hub = hub("routes-retention").await;
    let retention = json!({"retention": {"partition_size": "16MiB"}});
    hub.call(Method::PATCH, "/admin/hub", Some(&retention))
        .await;
    let routing = |is_paused: bool| {
        let endpoint = json!({"name": "archive", "url": "folder://archive", "encoding": "JSON", "isPaused": is_paused,
                              "batchFrequencyInSeconds": 10, "maxChunkSizeInBytes": CHUNK_BYTES});
        json!({"endpoints": {"objects": [endpoint]}, "routes": [{"name": "all", "endpointNames": ["archive"]}]})
    };
    hub.call(Method::PUT, "/admin/routing", Some(&routing(true)))
        .await;
    let body = |n| json!({"n": n, "text": "x".repeat(200_000)}).to_string();
    send(
        &hub,
        &hub.device("pump").await,
        &[],
        &(0..MESSAGES).map(body).collect::<Vec<_>>(),
    )
    .await;
    let trimmed = until_health(&hub, "archive", |health| {
        sum(health, "backlog") * 200_000 <= 16 << 20
    })
    .await;

    hub.call(Method::PUT, "/admin/routing", Some(&routing(false)))
        .await;
    let records = records(&hub, "archive").await;
    let numbers: Vec<_> = records
        .iter()
        .map(|record| record["Body"]["n"].as_u64().unwrap())
        .collect();
    let lost = MESSAGES - sum(&trimmed, "backlog");
    assert_eq!(numbers, (lost..MESSAGES).collect::<Vec<_>>());
    let health = until_health(&hub, "archive", |health| {
        health["healthStatus"] == "degraded"
    })
    .await;
    assert_eq!(
        (
            sum(&health, "lostCount"),
            hub.metric("roost_route_lost_total").await
        ),
        (lost, lost as f64)
    );
    assert!(hub.log(1).contains("retention deleted events"));
    for file in files_below(&hub.folder().join("routed")) {
        assert!(
            file.metadata().unwrap().len() < CHUNK_BYTES + (1 << 20),
            "{}",
            file.display()
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_file_does_not_wait_for_the_end_of_its_batch_interval() {
    let hub = hub("routes-full").await;
    let endpoint = json!({"name": "archive", "url": "folder://archive", "batchFrequencyInSeconds": 720, "maxChunkSizeInBytes": 1 << 20});
    let routing = json!({"endpoints": {"objects": [endpoint]}, "routes": [{"name": "all", "endpointNames": ["archive"]}]});
    hub.call(Method::PUT, "/admin/routing", Some(&routing))
        .await;
    send(
        &hub,
        &hub.device("pump").await,
        &[],
        &vec!["x".repeat(200_000); 20],
    )
    .await;
    until_health(&hub, "archive", |health| sum(health, "backlog") <= 6).await;
    assert!(files_below(&hub.folder().join("routed")).len() >= 2);
}
