//! Servers that acknowledge a message which they do not store, or which their consumers cannot read.

use roost_harness::{Target, until};
use serde_json::{Value, json};
use tokio::sync::Mutex;

use super::commands::{assert_prints, run};
use super::{
    TIMEOUT, hub, numbered, numbers_at, route_all_to, send, sum, target, until_caught_up,
    until_health,
};
use crate::fixture::TestCluster;

async fn dead_letters(hub: &TestCluster, endpoint: &str) -> u64 {
    sum(&until_caught_up(hub, endpoint).await, "setAsideCount")
}

async fn until_error(hub: &TestCluster, endpoint: &str, reason: &str) -> Value {
    until_health(hub, endpoint, |health| {
        health["lastKnownErrorReason"].to_string().contains(reason)
    })
    .await
}

async fn sql(table: &mut Target, statement: &str) -> Value {
    table.call(&format!("sql {statement}")).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn rows_outlive_a_crash_and_those_that_a_table_skips_are_dead_letters() {
    let hub = hub("routes-skipped-rows").await;
    let mut table = target(&hub, "postgresql").await;
    let device = hub.device("pump").await;
    let setup = "CREATE USER writer PASSWORD 'correct-horse'; GRANT INSERT ON events TO writer; \
                 ALTER USER writer SET synchronous_commit = off";
    for statement in [
        setup,
        "ALTER SYSTEM SET wal_writer_delay = '10s'",
        "SELECT pg_reload_conf()",
    ] {
        sql(&mut table, statement).await;
    }
    let url = &mut table.facts.endpoint["url"];
    *url = json!(url.as_str().unwrap().replace("//roost:", "//writer:"));
    route_all_to(&hub, &[&table]).await;
    let replay = async || {
        assert_prints(
            &hub,
            "endpoint replay postgresql --from earliest",
            "replaying",
        )
        .await
    };

    println!("a crash of a server that commits asynchronously");
    send(&hub, &device, &[], &numbered(0..3)).await;
    until_caught_up(&hub, "postgresql").await;
    table.down().await.unwrap();
    table.up().await.unwrap();
    assert_eq!(numbers_at(&mut table).await, [0, 1, 2]);

    println!("duplicates in a plain table need no right to read");
    replay().await;
    assert_eq!(dead_letters(&hub, "postgresql").await, 0);

    println!("a trigger that skips rows");
    let trigger = "CREATE FUNCTION even() RETURNS trigger LANGUAGE plpgsql AS \
                   $$ BEGIN RETURN CASE WHEN (NEW.body->>'n')::int % 2 = 0 THEN NEW END; END $$; \
                   CREATE TRIGGER only_even BEFORE INSERT ON events FOR EACH ROW EXECUTE FUNCTION even()";
    sql(&mut table, trigger).await;
    assert_prints(
        &hub,
        "endpoint test postgresql",
        "the trigger only_even can skip rows",
    )
    .await;
    send(&hub, &device, &[], &numbered(3..7)).await;
    until_error(&hub, "postgresql", "needs SELECT").await;
    sql(
        &mut table,
        "GRANT SELECT (hub, partition, sequence, enqueued_at) ON events TO writer",
    )
    .await;
    assert_eq!(dead_letters(&hub, "postgresql").await, 2);
    assert_prints(&hub, "endpoint show postgresql", "the trigger only_even").await;
    assert_eq!(numbers_at(&mut table).await, [0, 1, 2, 4, 6]);

    println!("a serial column whose sequence is behind");
    let serial = "DROP TRIGGER only_even ON events; ALTER TABLE events ADD id serial UNIQUE; \
                  GRANT USAGE ON events_id_seq TO writer; SELECT setval('events_id_seq', 4)";
    sql(&mut table, serial).await;
    send(&hub, &device, &[], &numbered(7..9)).await;
    assert_eq!(dead_letters(&hub, "postgresql").await, 3);

    println!("a unique index behind a view");
    let view = "CREATE UNIQUE INDEX ON events ((body->>'n')); ALTER TABLE events RENAME TO rows; \
                CREATE VIEW events AS TABLE rows; GRANT INSERT ON events TO writer";
    sql(&mut table, view).await;
    send(&hub, &device, &[], &numbered([8, 9])).await;
    until_error(&hub, "postgresql", "the table behind events").await;
    sql(&mut table, "GRANT SELECT ON events TO writer").await;
    assert_eq!(dead_letters(&hub, "postgresql").await, 4);
    assert_eq!(numbers_at(&mut table).await, [0, 1, 2, 4, 6, 8, 9]);
    table.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn messages_wait_for_an_mqtt_subscriber_unless_that_is_optional() {
    let hub = hub("routes-subscribers").await;
    let mut broker = target(&hub, "mosquitto").await;
    let mut document = json!({});
    broker.add_to(&mut document, "required", "true")["topic"] = json!("later/{deviceId}");
    let optional = broker.add_to(&mut document, "optional", "true");
    optional["topic"] = json!("never");
    optional["url"] = json!(format!(
        "{}?subscribers=optional",
        optional["url"].as_str().unwrap()
    ));
    hub.call(reqwest::Method::PUT, "/admin/routing", Some(&document))
        .await;
    let pump = hub.device("pump").await;
    send(&hub, &pump, &[], &numbered(0..3)).await;

    assert_eq!(dead_letters(&hub, "optional").await, 0);
    let health = until_error(&hub, "required", "no subscriber").await;
    assert_eq!(
        (sum(&health, "backlog"), sum(&health, "setAsideCount")),
        (3, 0)
    );
    broker.call("subscribe later/pump").await.unwrap();
    assert_eq!(dead_letters(&hub, "required").await, 0);
    let broker = Mutex::new(broker);
    let arrived = until("the messages", TIMEOUT, async || {
        let mut numbers = numbers_at(&mut *broker.lock().await).await;
        numbers.sort_unstable();
        if numbers == [0, 1, 2] {
            Ok(())
        } else {
            Err(format!("{numbers:?}"))
        }
    });
    arrived.await.unwrap();

    println!("a topic without a subscriber, beside one that has one");
    send(&hub, &hub.device("valve").await, &[], &numbered([3])).await;
    assert_eq!(dead_letters(&hub, "required").await, 1);
    broker.into_inner().stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn no_field_replaces_another_and_no_property_controls_a_stream() {
    let hub = hub("routes-names").await;
    let (mut influx, mut nats) = (target(&hub, "influxdb").await, target(&hub, "nats").await);
    route_all_to(&hub, &[&influx, &nats]).await;
    let body = json!({"a": {"b": 1}, "a.b": 2}).to_string();
    let properties = [("Nats-Expected-Stream", "other"), ("größe", "9")];
    send(&hub, &hub.device("pump").await, &properties, &[body]).await;
    for name in ["influxdb", "nats"] {
        assert_eq!(dead_letters(&hub, name).await, 0);
    }
    assert_eq!(
        influx.read().await.unwrap()[0].body,
        r#"{"a.b": 1, "a.b_": 2}"#
    );
    let headers = &nats.read().await.unwrap()[0].properties;
    assert_eq!(headers["Nats%2DExpected-Stream"], "other");
    assert_eq!(headers["gr%C3%B6%C3%9Fe"], "9");
    influx.stop().await.unwrap();
    nats.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs later releases of NATS; `make test-endpoints` runs it"]
async fn a_replicated_stream_that_was_full_gets_every_message_once() {
    let hub = hub("routes-full-stream").await;
    let mut clusters = Vec::new();
    for release in ["2.10", "2.11", "2.15"] {
        clusters.push(target(&hub, &format!("nats-cluster-{release}")).await);
    }
    route_all_to(&hub, &Vec::from_iter(&clusters)).await;
    send(&hub, &hub.device("pump").await, &[], &numbered(0..20)).await;
    for mut cluster in clusters {
        let name = cluster.name.clone();
        let health = until_error(&hub, &name, "maximum messages exceeded").await;
        assert_eq!(sum(&health, "backlog"), 15, "{health}");
        cluster.call("set_limit 100").await.unwrap();
        assert_eq!(dead_letters(&hub, &name).await, 0);
        assert_eq!(
            numbers_at(&mut cluster).await,
            Vec::from_iter(0..20),
            "{name}"
        );
        run(&hub, &format!("endpoint pause {name}")).await.unwrap();
        cluster.stop().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RabbitMQ; `make test-endpoints` runs it"]
async fn long_properties_block_no_consumer_of_rabbitmq() {
    let hub = hub("routes-long-properties").await;
    let mut queue = target(&hub, "classic-rabbitmq").await;
    route_all_to(&hub, &[&queue]).await;
    let device = hub.device("pump").await;
    let [fitting, long] = [255, 256].map(|length| "x".repeat(length));
    let properties = |text| ["$.ct", "$.ce", "$.mid", "$.cid"].map(|name| (name, text));
    send(&hub, &device, &properties(fitting.as_str()), &numbered([0])).await;
    send(&hub, &device, &properties(long.as_str()), &numbered([1])).await;
    send(&hub, &device, &[], &numbered([2])).await;
    assert_eq!(dead_letters(&hub, &queue.name).await, 0);

    let arrivals = queue.read().await.unwrap();
    assert_eq!(arrivals.len(), 3);
    for (arrival, text, field) in [
        (&arrivals[0], &fitting, &fitting[..]),
        (&arrivals[1], &long, "None"),
    ] {
        for name in [
            "content-type",
            "content-encoding",
            "message-id",
            "correlation-id",
        ] {
            assert_eq!(arrival.properties[name], *text, "{name}");
        }
        assert_eq!(arrival.properties["content_type"], field);
    }
    queue.stop().await.unwrap();
}
