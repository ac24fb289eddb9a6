//! Archived messages are never overwritten by later writes to the same destination.

use std::collections::BTreeSet;

use reqwest::Method;
use roost_harness::Target;
use serde_json::json;

use super::commands::run;
use super::{hub, numbered, numbers_at, restore, send, until_caught_up};
use crate::fixture::TestCluster;

/// Routes to each target twice, as the endpoints `{name}-a` and `{name}-b`.
async fn route(hub: &TestCluster, targets: &[Target], conditions: [&str; 2], start: Option<&str>) {
    let mut document = json!({});
    for target in targets {
        for (suffix, condition) in ["a", "b"].into_iter().zip(conditions) {
            let endpoint = target.add_to(
                &mut document,
                &format!("{}-{suffix}", target.name),
                condition,
            );
            endpoint["startAt"] = json!(start);
            if endpoint.get("batchFrequencyInSeconds").is_some() {
                endpoint["batchFrequencyInSeconds"] = json!(5);
            }
        }
    }
    hub.call(Method::PUT, "/admin/routing", Some(&document))
        .await;
}

async fn assert_all_received(hub: &TestCluster, targets: &mut [Target], count: u64) {
    for target in targets {
        for suffix in ["a", "b"] {
            until_caught_up(hub, &format!("{}-{suffix}", target.name)).await;
        }
        let numbers = BTreeSet::from_iter(numbers_at(target).await);
        assert_eq!(numbers, (0..count).collect(), "{}", target.name);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_endpoint_a_restore_and_a_replay_overwrite_nothing() {
    let mut hub = hub("routes-archive").await;
    let is_persistent =
        |name: &str| ["folder", "minio", "azurite", "postgresql", "nats"].contains(&name);
    let mut targets = Target::start_chosen_among(is_persistent, &hub.host(), hub.folder())
        .await
        .unwrap();
    let device = hub.device("pump").await;
    route(&hub, &targets, ["$body.n % 2 = 0", "$body.n % 2 = 1"], None).await;

    println!("the backup is taken during a batch interval of two endpoints with one destination");
    send(&hub, &device, &[], &numbered(0..3)).await;
    let backup = hub.folder().join("hub.backup");
    run(&hub, &format!("backup|{}", backup.display()))
        .await
        .unwrap();
    send(&hub, &device, &[], &numbered(3..10)).await;
    assert_all_received(&hub, &mut targets, 10).await;

    println!("the restored hub writes that interval again, with fewer events");
    restore(&mut hub, &backup).await;
    send(&hub, &device, &[], &numbered(10..12)).await;
    assert_all_received(&hub, &mut targets, 12).await;

    println!("so does a replay with narrower conditions");
    route(
        &hub,
        &targets,
        ["$body.n = 2", "$body.n = 11"],
        Some("earliest"),
    )
    .await;
    assert_all_received(&hub, &mut targets, 12).await;

    println!("a stream keeps an event for each endpoint that sends it");
    route(&hub, &targets, ["true", "true"], None).await;
    send(&hub, &device, &[], &numbered([12])).await;
    assert_all_received(&hub, &mut targets, 13).await;
    for mut target in targets {
        if target.name == "nats" {
            assert!(numbers_at(&mut target).await.ends_with(&[12, 12]));
        }
        target.stop().await.unwrap();
    }
}
