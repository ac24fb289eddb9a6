//! An operator skips a message, lists the dead letters and has them sent again.

use roost_harness::until;
use serde_json::{Value, json};

use super::commands::{assert_fails, assert_prints, run};
use super::refusals::invalid;
use super::{
    TIMEOUT, hub, numbered, numbers_at, records, restore, route_all_to, send, sum, target,
    until_caught_up, until_health,
};
use crate::fixture::TestCluster;

async fn until_dead_letters(hub: &TestCluster, endpoint: &str, count: usize) -> Vec<Value> {
    let listed = until("the dead letters", TIMEOUT, async || {
        let printed = hub
            .operator(1)
            .run(&["endpoint", "dead-letters", endpoint, "--json"])
            .await;
        let all: Vec<Value> = serde_json::from_str(&printed.unwrap()).unwrap();
        if all.len() == count {
            Ok(all)
        } else {
            Err(all.len().to_string())
        }
    });
    listed.await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_message_is_skipped_and_all_dead_letters_are_listed_and_sent_again_after_a_restore() {
    let mut hub = hub("routes-dead-letters").await;
    let mut hook = target(&hub, "webhook-batches").await;
    let pump = hub.device("pump").await;
    let name = "webhook-batches";
    let crash = json!({"n": 999, "crash": true}).to_string();
    send(
        &hub,
        &pump,
        &[],
        &[numbered(0..5), vec![crash], invalid(5..65), numbered([65])].concat(),
    )
    .await;
    route_all_to(&hub, &[&hook]).await;

    println!("a message on which the endpoint crashes holds up those after it, and only these");
    until_health(&hub, name, |health| {
        sum(health, "backlog") == 62 && health["healthStatus"] == "unhealthy"
    })
    .await;
    let skip = format!("endpoint skip {name} --event {}-5", pump.partition);
    assert_prints(&hub, &format!("endpoint show {name}"), &skip).await;
    assert_fails(
        &hub,
        &format!("endpoint skip {name} --event {}-4", pump.partition),
        "is not pending",
    )
    .await;
    assert_prints(&hub, &skip, "skipped").await;
    assert_eq!(sum(&until_caught_up(&hub, name).await, "setAsideCount"), 61);
    assert_eq!(numbers_at(&mut hook).await, [0, 1, 2, 3, 4, 65]);
    assert_eq!(
        until_dead_letters(&hub, name, 61).await[0]["reason"],
        "skipped by the hub's owner"
    );

    println!("they outlive a restore, and those that the repaired endpoint accepts leave the list");
    assert_prints(&hub, "endpoint pause --all", "paused all endpoints").await;
    let backup = hub.folder().join("hub.backup");
    run(&hub, &format!("backup|{}", backup.display()))
        .await
        .unwrap();
    restore(&mut hub, &backup).await;
    assert_prints(&hub, "endpoint resume --all", "resumed all endpoints").await;
    until_caught_up(&hub, name).await;
    until_dead_letters(&hub, name, 61).await;
    hook.call("relax").await.unwrap();
    assert_prints(
        &hub,
        &format!("endpoint resend {name} --event {}-7", pump.partition),
        "resending",
    )
    .await;
    until_dead_letters(&hub, name, 60).await;
    assert_prints(&hub, &format!("endpoint resend {name}"), "resending").await;
    let left = until_dead_letters(&hub, name, 1).await;
    assert_eq!(sum(&until_caught_up(&hub, name).await, "setAsideCount"), 1);
    assert!(
        left[0]["reason"]
            .as_str()
            .unwrap()
            .contains("cannot handle it")
    );
    let mut numbers = numbers_at(&mut hook).await;
    numbers.sort();
    numbers.dedup();
    assert_eq!(numbers, Vec::from_iter(0..66));

    println!("a dead letter whose event has expired is neither listed nor counted");
    let backup = hub.folder().join("without-events.backup");
    let command = format!("backup|{}|--no-events", backup.display());
    run(&hub, &command).await.unwrap();
    restore(&mut hub, &backup).await;
    until_dead_letters(&hub, name, 0).await;
    let health = until_caught_up(&hub, name).await;
    assert_eq!(sum(&health, "setAsideCount"), 0);
    assert!(!health.to_string().contains(r#""event":"#), "{health}");
    hook.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn dead_letters_of_an_archive_get_a_file_and_an_import_lists_removed_endpoints() {
    let hub = hub("routes-resend").await;
    assert_prints(&hub, "endpoint create objects archive --url folder://archive --encoding JSON --batch-frequency 1 --max-message-size 100", "created").await;
    assert_prints(&hub, "route create all --endpoint archive", "created").await;
    assert_fails(&hub, "endpoint resend archive", "has no dead letter").await;
    let large = json!({"n": 0, "text": "x".repeat(100)}).to_string();
    send(
        &hub,
        &hub.device("pump").await,
        &[],
        &[vec![large], numbered([1])].concat(),
    )
    .await;
    assert_eq!(records(&hub, "archive").await.len(), 1);
    assert_prints(
        &hub,
        "endpoint update archive --remove maxMessageSizeInBytes",
        "updated",
    )
    .await;
    assert_prints(&hub, "endpoint resend archive", "resending").await;
    until_dead_letters(&hub, "archive", 0).await;
    assert_eq!(records(&hub, "archive").await.len(), 2);

    let routing = json!({"endpoints": {"cosmosDbSqlCollections": []}, "routes": [{"name": "all", "endpointNames": ["events"]}]});
    let template = json!({"$schema": "", "resources": [{"type": "Microsoft.Devices/IotHubs", "properties": {"routing": routing}}]});
    let printed = run(&hub, &format!("route|import|{template}"))
        .await
        .unwrap();
    assert!(
        printed.starts_with("removed endpoint archive\nroute "),
        "{printed}"
    );
}
