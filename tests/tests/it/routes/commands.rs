//! `roost endpoint`, `roost route` and `roost enrichment`, as an operator types them.

use std::fs;

use super::{hub, records, restore, send, sum, until_health};
use crate::fixture::TestCluster;

/// Runs a `roost` command. `line` is split into arguments at `|` if it contains one, and otherwise at spaces.
pub(super) async fn run(hub: &TestCluster, line: &str) -> Result<String, String> {
    let words: Vec<_> = line
        .split(if line.contains('|') { '|' } else { ' ' })
        .collect();
    let printed = hub
        .operator(1)
        .run(&words)
        .await
        .map_err(|error| format!("{error:#}"));
    println!(
        "$ roost {}\n{}",
        words.join(" "),
        printed.as_ref().unwrap_or_else(|error| error)
    );
    printed
}

pub(super) async fn assert_prints(hub: &TestCluster, line: &str, part: &str) {
    assert!(
        run(hub, line).await.unwrap().contains(part),
        "{line}: no {part}"
    );
}

pub(super) async fn assert_fails(hub: &TestCluster, line: &str, cause: &str) {
    assert!(
        run(hub, line).await.unwrap_err().contains(cause),
        "{line}: no {cause}"
    );
}

async fn temperatures(hub: &TestCluster) -> Vec<u64> {
    let records = records(hub, "archive").await.into_iter();
    records
        .map(|record| record["Body"]["t"].as_u64().unwrap())
        .collect()
}

fn bodies(temperatures: &[u64]) -> Vec<String> {
    temperatures
        .iter()
        .map(|t| format!(r#"{{"t":{t}}}"#))
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn an_operator_makes_a_route_pauses_it_replays_it_and_finds_it_after_a_restore() {
    let mut hub = hub("routes-commands").await;
    let device = hub.device("pump").await;
    send(&hub, &device, &[], &bodies(&[81])).await;

    assert_prints(&hub, "endpoint create objects archive --url folder://archive --encoding JSON --batch-frequency 1", "created").await;
    assert_prints(&hub, "endpoint list", "no route").await;
    assert_fails(
        &hub,
        "route|create|hot|--endpoint|archive|--condition|t > 80",
        "\n  t > 80\n  ^^^^^^",
    )
    .await;
    assert_fails(
        &hub,
        "route create hot --endpoint archiv",
        "did you mean archive?",
    )
    .await;
    assert_prints(
        &hub,
        "route|create|hot|--endpoint-name|archive|--condition|$body.t > 80",
        "created hot",
    )
    .await;
    assert_prints(
        &hub,
        "enrichment create hub $iothubname --endpoints archive",
        "created hub",
    )
    .await;
    assert_prints(
        &hub,
        "route list",
        "hot    DeviceMessages  archive   true     $body.t > 80",
    )
    .await;
    assert_prints(&hub, "route test", "hot    true    archive").await;
    assert_prints(
        &hub,
        "route test hot --body {\"t\":90} --system-properties {}",
        "content encoding utf-8",
    )
    .await;
    assert_fails(
        &hub,
        "route test --event 9-1",
        "the stream has no event 9-1",
    )
    .await;
    send(&hub, &device, &[], &bodies(&[82, 20])).await;
    assert_eq!(temperatures(&hub).await, [82]);

    assert_prints(&hub, "endpoint pause archive", "paused").await;
    send(&hub, &device, &[], &bodies(&[83])).await;
    assert_prints(&hub, "endpoint list", "paused  1").await;
    let backup = hub.folder().join("hub.backup");
    run(&hub, &format!("backup|{}", backup.display()))
        .await
        .unwrap();
    restore(&mut hub, &backup).await;
    assert_prints(&hub, "endpoint resume archive", "resumed").await;
    send(&hub, &device, &[], &bodies(&[84])).await;
    assert_eq!(temperatures(&hub).await, [82, 83, 84]);

    println!("a missing folder loses nothing, and a replay begins before the route did");
    let routed = hub.folder().join("routed");
    fs::remove_dir_all(&routed).unwrap();
    assert_prints(&hub, "endpoint replay archive --from earliest", "replaying").await;
    until_health(&hub, "archive", |health| {
        health["healthStatus"] == "unhealthy"
    })
    .await;
    assert_prints(&hub, "endpoint show archive", "No such file or directory").await;
    fs::create_dir(&routed).unwrap();
    assert_eq!(temperatures(&hub).await, [81, 82, 83, 84]);
    let health = until_health(&hub, "archive", |health| {
        health["healthStatus"] == "healthy"
    })
    .await;
    assert_eq!(sum(&health, "lostCount"), 0);

    assert_fails(&hub, "endpoint delete archive", "--force").await;
    assert_prints(&hub, "endpoint delete archive --force", "deleted").await;
    assert!(!run(&hub, "route export").await.unwrap().contains("archive"));
}
