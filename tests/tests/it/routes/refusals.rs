//! Refused deliveries: a bad message is dead-lettered, while a faulty endpoint keeps messages queued.

use std::time::Duration;

use serde_json::{Value, json};

use super::commands::assert_prints;
use super::{
    hub, numbered, numbers_at, route_all_to, send, sum, target, until_caught_up, until_health,
};

/// The hub ignores a success in another partition within one second of the first refusal, because that request may have
/// been accepted before the endpoint broke. This is slightly longer, to allow for adjustments of the cluster's clock.
const PROOF_MARGIN: Duration = Duration::from_millis(1_200);

fn is_unhealthy(health: &Value) -> bool {
    health["healthStatus"] == "unhealthy"
}

pub(super) fn invalid(numbers: impl IntoIterator<Item = u64>) -> Vec<String> {
    (numbers.into_iter())
        .map(|n| json!({"n": n, "invalid": true}).to_string())
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_table_that_refuses_every_row_keeps_them_waiting_and_one_that_drops_rows_is_noticed() {
    let hub = hub("routes-table").await;
    let mut table = target(&hub, "postgresql").await;
    let device = hub.device("pump").await;
    route_all_to(&hub, &[&table]).await;
    send(&hub, &device, &[], &numbered([0])).await;
    until_caught_up(&hub, "postgresql").await;

    println!("a constraint that no row meets");
    table
        .call("sql ALTER TABLE events ADD CONSTRAINT closed CHECK (false) NOT VALID")
        .await
        .unwrap();
    send(&hub, &device, &[], &numbered(1..21)).await;
    let health = until_health(&hub, "postgresql", is_unhealthy).await;
    assert_eq!(
        (sum(&health, "backlog"), sum(&health, "setAsideCount")),
        (20, 0)
    );
    assert_prints(&hub, "endpoint list", "violates check constraint").await;
    table
        .call("sql ALTER TABLE events DROP CONSTRAINT closed")
        .await
        .unwrap();
    assert_eq!(
        until_caught_up(&hub, "postgresql").await["healthStatus"],
        "healthy"
    );
    assert_eq!(numbers_at(&mut table).await, Vec::from_iter(0..21));

    println!("a replay's duplicates are skipped, and a conflict in another index is dead-lettered");
    table
        .call("sql CREATE UNIQUE INDEX once ON events ((body->>'n'))")
        .await
        .unwrap();
    send(&hub, &device, &[], &numbered([20, 21])).await;
    assert_prints(
        &hub,
        "endpoint replay postgresql --from earliest",
        "replaying",
    )
    .await;
    assert_eq!(
        sum(&until_caught_up(&hub, "postgresql").await, "setAsideCount"),
        1
    );
    assert_prints(&hub, "endpoint show postgresql", "the unique index once").await;

    println!("bodies that jsonb cannot hold are kept as bytes");
    let bodies = [
        r#"{"s":"ab\ud83d"}"#,
        r#"{"s":1e999999}"#,
        r#"{"s":"C:\\u0000x"}"#,
        "{\"s\":1}\0",
    ];
    send(&hub, &device, &[("fw", "1.2\0")], &bodies.map(String::from)).await;
    assert_eq!(
        sum(&until_caught_up(&hub, "postgresql").await, "setAsideCount"),
        1
    );
    let rows = table.call("sql SELECT body->>'s', length(body_bytes) FROM events WHERE properties->>'fw' LIKE '1.2_' ORDER BY sequence");
    assert_eq!(rows.await.unwrap(), "|16\n|14\nC:\\u0000x|\n1|\n");

    println!("a unique index of one partition");
    table
        .call(
            "sql ALTER TABLE events RENAME TO plain; \
             CREATE TABLE events (LIKE plain, PRIMARY KEY (hub, partition, sequence, enqueued_at)) PARTITION BY RANGE (enqueued_at); \
             CREATE TABLE rest PARTITION OF events DEFAULT; CREATE UNIQUE INDEX own ON rest ((body->>'n'))",
        )
        .await
        .unwrap();
    send(&hub, &device, &[], &numbered([30, 31, 30, 31])).await;
    assert_eq!(
        sum(&until_caught_up(&hub, "postgresql").await, "setAsideCount"),
        3
    );
    table.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_messages_are_dead_lettered_once_the_endpoint_takes_another_one() {
    let hub = hub("routes-refusals").await;
    let mut hook = target(&hub, "webhook").await;
    let pump = hub.device("pump").await;
    let mut elsewhere = hub.device("valve").await;
    while elsewhere.partition == pump.partition {
        elsewhere = hub.device(&format!("{}x", elsewhere.id)).await;
    }
    route_all_to(&hub, &[&hook]).await;
    let dead = async || sum(&until_caught_up(&hub, "webhook").await, "setAsideCount");

    println!("a success in another partition");
    send(&hub, &pump, &[], &invalid(0..3)).await;
    let health = until_health(&hub, "webhook", is_unhealthy).await;
    assert_eq!(
        (sum(&health, "backlog"), sum(&health, "setAsideCount")),
        (3, 0)
    );
    tokio::time::sleep(PROOF_MARGIN).await;
    send(&hub, &elsewhere, &[], &numbered([3])).await;
    assert_eq!(dead().await, 3);

    println!("a success after more refusals than one round tries");
    send(
        &hub,
        &pump,
        &[],
        &[invalid(4..124), numbered(124..127)].concat(),
    )
    .await;
    assert_eq!(dead().await, 123);

    println!("a single refusal right after a success");
    send(&hub, &pump, &[], &invalid([127])).await;
    assert_eq!(dead().await, 124);
    assert_eq!(numbers_at(&mut hook).await, [3, 124, 125, 126]);
    hook.stop().await.unwrap();
}
