//! Kafka's quotas, outages and settings, as the mock in `chaos/targets/kafka_mock.py` imitates them.

use std::collections::BTreeSet;
use std::ops::Range;

use reqwest::Method;
use roost_harness::{Target, until};
use serde_json::{Value, json};

use super::commands::{assert_fails, assert_prints, run};
use super::{TIMEOUT, hub, route_all_to, send, sum, target, until_caught_up, until_health};
use crate::fixture::{TestCluster, TestDevice};

/// Changes the mock's behaviour, and returns its counters.
pub(super) async fn set(kafka: &mut Target, changes: Value) -> Value {
    kafka.call(&format!("set {changes}")).await.unwrap()
}

/// Sends a message `{"n": …}` of about 1 kB for each number.
async fn send_numbers(hub: &TestCluster, device: &TestDevice, numbers: Range<u64>) {
    let bodies = numbers.map(|n| json!({"n": n, "padding": "x".repeat(1000)}).to_string());
    send(hub, device, &[], &Vec::from_iter(bodies)).await;
}

/// Waits for the record with the number `last`. Returns the number and the partition of every record.
pub(super) async fn records_to(kafka: &mut Target, last: u64) -> Vec<(u64, u64)> {
    let kafka = tokio::sync::Mutex::new(kafka);
    let record = |one: &Value| {
        let body: Value = serde_json::from_str(one["body"].as_str().unwrap()).unwrap();
        (
            body["n"].as_u64().unwrap(),
            one["partition"].as_u64().unwrap(),
        )
    };
    let found = until("the last record", TIMEOUT, async || {
        let all = kafka.lock().await.call("read").await.unwrap();
        let records = Vec::from_iter(all.as_array().unwrap().iter().map(record));
        if records.iter().any(|(number, _)| *number == last) {
            Ok(records)
        } else {
            Err(format!("{records:?}"))
        }
    });
    found.await.unwrap()
}

/// Checks that the topic has the numbers below `end`, each once and in order.
async fn assert_complete(kafka: &mut Target, end: u64) {
    let records = records_to(kafka, end - 1).await;
    let numbers = Vec::from_iter(records.iter().map(|(number, _)| *number));
    assert_eq!(numbers, Vec::from_iter(0..end));
}

/// Waits until an endpoint's last error contains `text`, and returns its health.
async fn until_error(hub: &TestCluster, endpoint: &str, text: &str) -> Value {
    let has_error = |health: &Value| {
        let reason = health["lastKnownErrorReason"].as_str();
        reason.is_some_and(|reason| reason.contains(text))
    };
    until_health(hub, endpoint, has_error).await
}

#[tokio::test(flavor = "multi_thread")]
async fn kafka_gets_each_message_once_and_in_order_through_quotas_and_outages() {
    let hub = hub("routes-kafka").await;
    let mut kafka = target(&hub, "kafka").await;
    let pump = hub.device("pump").await;

    println!("a quota, and SASL sessions that end meanwhile");
    let start = json!({"quota": 20_000, "password": "correct-horse", "leaders": [1, 1, 1, 1], "partitions": 2});
    set(&mut kafka, start).await;
    kafka.facts.endpoint["username"] = json!("roost");
    kafka.facts.endpoint["password"] = json!("correct-horse");
    send_numbers(&hub, &pump, 0..60).await;
    route_all_to(&hub, &[&kafka]).await;
    let health = until_error(&hub, "kafka", "producer_byte_rate").await;
    assert_eq!(health["lastKnownError"], "Throttled");
    assert_complete(&mut kafka, 60).await;

    println!("responses are lost");
    set(&mut kafka, json!({"quota": null, "lost_responses": 2})).await;
    send_numbers(&hub, &pump, 60..70).await;
    assert_complete(&mut kafka, 70).await;
    until_caught_up(&hub, "kafka").await;

    println!("a leader stalls, and another is elected");
    set(&mut kafka, json!({"silent": [1]})).await;
    send_numbers(&hub, &pump, 70..80).await;
    records_to(&mut kafka, 70).await;
    set(&mut kafka, json!({"leaders": [2, 2, 2, 2]})).await;
    assert_complete(&mut kafka, 80).await;
    until_caught_up(&hub, "kafka").await;

    println!("too few replicas until the endpoint is unhealthy, and the routing is saved");
    set(&mut kafka, json!({"lacks_replicas": true})).await;
    send_numbers(&hub, &pump, 80..90).await;
    let health = until_error(&hub, "kafka", "min.insync.replicas").await;
    assert_eq!(health["healthStatus"], "unhealthy");
    assert_prints(
        &hub,
        "endpoint test kafka",
        "the last delivery failed in 1 of",
    )
    .await;
    let mut document = hub.call(Method::GET, "/admin/routing", None).await;
    document["routes"][0]["condition"] = json!("$body.n >= 0");
    hub.call(Method::PUT, "/admin/routing", Some(&document))
        .await;
    set(&mut kafka, json!({"lacks_replicas": false})).await;
    assert_complete(&mut kafka, 90).await;
    until_caught_up(&hub, "kafka").await;

    println!("the leader forgets the producer");
    set(&mut kafka, json!({"forgets_producers": true})).await;
    send_numbers(&hub, &pump, 90..100).await;
    assert_complete(&mut kafka, 100).await;
    let health = until_caught_up(&hub, "kafka").await;
    assert_eq!(health["healthStatus"], "healthy");
    assert!(hub.log(1).contains("OUT_OF_ORDER_SEQUENCE_NUMBER"));
    let feed = hub
        .call(
            Method::GET,
            "/admin/events?category=Routes&from=earliest",
            None,
        )
        .await;
    assert!(feed.to_string().contains("endpointWarning"), "{feed}");
    let counts = set(&mut kafka, json!({})).await;
    assert!(counts["duplicates"].as_u64() >= Some(4), "{counts}");
    assert_eq!(counts["listings"], 0);
    kafka.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_route_and_its_test_rely_on_no_broker_that_is_cut_off() {
    let hub = hub("routes-kafka-cut-off").await;
    let mut kafka = target(&hub, "plain-kafka").await;
    let pump = hub.device("pump").await;

    println!("the only broker in the URL has missed the topic's creation");
    set(&mut kafka, json!({"cut_off": [1], "leaders": [2, 2, 2, 2]})).await;
    let url = &mut kafka.facts.endpoint["url"];
    *url = json!(url.as_str().unwrap().split(',').next());
    route_all_to(&hub, &[&kafka]).await;
    send_numbers(&hub, &pump, 0..5).await;
    assert_complete(&mut kafka, 5).await;
    until_caught_up(&hub, "plain-kafka").await;

    println!("the leader is cut off, and connecting takes longer than a check of the leader");
    set(
        &mut kafka,
        json!({"cut_off": [1, 2], "leaders": [3, 3, 3, 3], "latency": 1.1}),
    )
    .await;
    send_numbers(&hub, &pump, 5..10).await;
    records_to(&mut kafka, 5).await;
    set(&mut kafka, json!({"latency": 0})).await;
    let health = until_caught_up(&hub, "plain-kafka").await;
    assert_eq!(health["lastKnownError"], Value::Null, "{health}");

    println!("the test goes by the newest metadata");
    let test = "endpoint test plain-kafka";
    assert_prints(&hub, test, "has outdated metadata").await;
    set(&mut kafka, json!({"in_sync_replicas": 2})).await;
    assert_prints(&hub, test, "2 of 3 replicas in sync").await;
    set(&mut kafka, json!({"in_sync_replicas": 1})).await;
    assert_fails(&hub, test, "min.insync.replicas is 2").await;
    set(&mut kafka, json!({"leaders": [3, 3, 3, -1]})).await;
    assert_fails(&hub, test, "has no leader").await;

    println!("a refusal comes with a pause");
    set(
        &mut kafka,
        json!({"cut_off": [], "leaders": [3, 3, 3, 3], "policy_pause": 2}),
    )
    .await;
    send_numbers(&hub, &pump, 10..15).await;
    until_health(&hub, "plain-kafka", |health| {
        health["lastKnownError"] == "Throttled"
    })
    .await;
    let counts = set(&mut kafka, json!({"policy_pause": null})).await;
    assert_eq!(counts["early_batches"], 0);
    assert_complete(&mut kafka, 15).await;
    kafka.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn batches_are_repeated_together_unless_their_request_is_too_large() {
    let hub = hub("routes-kafka-repeats").await;
    let mut kafka = target(&hub, "kafka").await;
    let mut pumps = vec![hub.device("pump").await];
    for number in 0..20 {
        let pump = hub.device(&format!("pump-{number}")).await;
        if pump.partition == pumps[0].partition {
            pumps.push(pump);
        }
    }
    route_all_to(&hub, &[&kafka]).await;
    let mut sent = 0;
    for (behaviour, counter) in [
        (
            json!({"leaders": [1, 1, 1, 1], "lost_responses": 1}),
            "largest_repeat",
        ),
        (json!({"max_request_batches": 1}), "oversized_requests"),
    ] {
        run(&hub, "endpoint pause kafka").await.unwrap();
        set(&mut kafka, behaviour).await;
        for pump in &pumps {
            send_numbers(&hub, pump, sent..sent + 1).await;
            sent += 1;
        }
        run(&hub, "endpoint resume kafka").await.unwrap();
        for number in 0..sent {
            records_to(&mut kafka, number).await;
        }
        until_caught_up(&hub, "kafka").await;
        let counts = set(&mut kafka, json!({})).await;
        assert!(counts[counter].as_u64() >= Some(2), "{counts}");
    }
    assert_eq!(records_to(&mut kafka, 0).await.len() as u64, sent);
    kafka.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn neither_a_rebuilt_cluster_nor_a_skipped_message_costs_other_messages() {
    let hub = hub("routes-kafka-rebuilt").await;
    let mut kafka = target(&hub, "kafka").await;
    let pump = hub.device("pump").await;
    route_all_to(&hub, &[&kafka]).await;
    send_numbers(&hub, &pump, 0..10).await;
    assert_complete(&mut kafka, 10).await;
    until_caught_up(&hub, "kafka").await;

    println!("a rebuilt cluster has given the producer's id to another");
    set(&mut kafka, json!({"is_rebuilt": true, "lost_responses": 1})).await;
    send_numbers(&hub, &pump, 10..20).await;
    assert_complete(&mut kafka, 20).await;
    until_caught_up(&hub, "kafka").await;

    println!("a message whose batch stays in doubt is skipped");
    let poison = json!({"n": 999, "poison": true}).to_string();
    send(&hub, &pump, &[], &[poison]).await;
    until_health(&hub, "kafka", |health| {
        health["healthStatus"] == "unhealthy"
    })
    .await;
    send_numbers(&hub, &pump, 20..30).await;
    let skip = format!("endpoint skip kafka --event {}-20", pump.partition);
    assert_prints(&hub, &skip, "skipped").await;
    assert_complete(&mut kafka, 30).await;
    kafka.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn kafka_gets_full_batches_and_its_added_partitions_are_used() {
    let hub = hub("routes-kafka-growth").await;
    let mut kafka = target(&hub, "plain-kafka").await;
    kafka.facts.endpoint["maxMessageSizeInBytes"] = Value::Null;
    // Kafka's Java producer puts this key into partition 1 of 2, and 7 of 8.
    let pump = hub.device("pump-1").await;
    set(&mut kafka, json!({"partitions": 2})).await;
    send_numbers(&hub, &pump, 0..400).await;
    route_all_to(&hub, &[&kafka]).await;
    assert_complete(&mut kafka, 400).await;
    let counts = set(&mut kafka, json!({"partitions": 8})).await;
    assert!(counts["largest_batch"].as_u64() > Some(120_000), "{counts}");

    let state = tokio::sync::Mutex::new((&mut kafka, 400));
    let moved = until("a record in a new partition", TIMEOUT, async || {
        let (kafka, next) = &mut *state.lock().await;
        send_numbers(&hub, &pump, *next..*next + 1).await;
        let records = records_to(kafka, *next).await;
        *next += 1;
        match records.last() {
            Some((_, 7)) => Ok(records),
            last => Err(format!("{last:?}")),
        }
    });
    let records = moved.await.unwrap();
    let numbers = records.iter().map(|(number, _)| *number);
    assert!(numbers.eq(0..records.len() as u64), "{records:?}");
    let partitions = BTreeSet::from_iter(records.iter().map(|(_, partition)| *partition));
    assert_eq!(partitions, BTreeSet::from([1, 7]));
    kafka.stop().await.unwrap();
}

/// Returns a behaviour of the mock and a change to the endpoint, with the error, reason and failed step that they cause.
fn mistakes(host: &str, other_certificate: &str) -> Vec<(Value, Value, [&'static str; 3])> {
    let closed = std::net::TcpListener::bind((host, 0)).unwrap();
    let closed = closed.local_addr().unwrap().port();
    let secured = || json!({"password": "correct-horse"});
    let login = |password, mechanism| json!({"username": "roost", "password": password, "mechanism": mechanism});
    vec![
        (
            json!({"advertised": [host, closed]}),
            json!({}),
            ["Transient", "its advertised.listeners", "address"],
        ),
        (
            json!({"leaders": [-1, -1, -1, -1]}),
            json!({}),
            ["Transient", "of the topic events has no leader", "target"],
        ),
        (
            json!({"may_write": false}),
            json!({}),
            ["Unauthorized", "Write on the topic events", "right"],
        ),
        (
            json!({"allows_idempotence": false}),
            json!({}),
            ["Transient", "must allow idempotent producers", "right"],
        ),
        (
            json!({}),
            json!({"caCertificate": other_certificate}),
            ["Transient", "invalid peer certificate", "tls"],
        ),
        (
            json!({"requires_certificate": true}),
            json!({}),
            ["Transient", "--client-certificate", "tls"],
        ),
        (
            secured(),
            json!({}),
            ["Transient", "give a username and a password", "login"],
        ),
        (
            secured(),
            login("wrong-battery", "PLAIN"),
            [
                "Unauthorized",
                "password for PLAIN: Authentication failed",
                "login",
            ],
        ),
        (
            secured(),
            login("correct-horse", "SCRAM-SHA-256"),
            ["Unauthorized", "SCRAM-SHA-256, but PLAIN", "login"],
        ),
        (
            json!({}),
            login("correct-horse", "PLAIN"),
            ["Unauthorized", "does not use SASL", "login"],
        ),
    ]
}

#[tokio::test(flavor = "multi_thread")]
async fn a_kafka_endpoint_and_its_test_name_the_cause_while_messages_wait() {
    let hub = hub("routes-kafka-causes").await;
    let pem = |name: &str| std::fs::read_to_string(hub.folder().join(name)).unwrap();
    let first_certificate = |name| {
        let end = "-----END CERTIFICATE-----";
        format!("{}{end}\n", pem(name).split(end).next().unwrap())
    };
    let mistakes = mistakes(&hub.host(), &first_certificate("node-1.pem"));
    let mut document = json!({});
    let mut targets = Vec::new();
    for (number, (behaviour, change, _)) in mistakes.iter().enumerate() {
        let mut kafka = target(&hub, "kafka").await;
        set(&mut kafka, behaviour.clone()).await;
        // The broker's own certificate is trusted like its CA's.
        kafka.facts.endpoint["caCertificate"] = json!(first_certificate("server.pem"));
        let endpoint = kafka.add_to(&mut document, &format!("wrong-{number}"), "true");
        for (field, value) in change.as_object().unwrap() {
            endpoint[field] = value.clone();
        }
        targets.push(kafka);
    }
    hub.call(Method::PUT, "/admin/routing", Some(&document))
        .await;
    send_numbers(&hub, &hub.device("pump").await, 0..3).await;

    for (number, (.., [error, reason, step])) in mistakes.iter().enumerate().rev() {
        let name = format!("wrong-{number}");
        let path = format!("/admin/routing/endpoints/{name}/test");
        let result = hub.call(Method::POST, &path, None).await;
        let mut checks = result["checks"].as_array().unwrap().iter();
        let failed = checks.find(|check| check["outcome"] == "failed");
        assert_eq!(failed.unwrap()["step"], *step, "{result}");
        let health = until_error(&hub, &name, reason).await;
        assert_eq!(health["lastKnownError"], *error, "{health}");
        assert_eq!(sum(&health, "backlog"), 3, "{health}");
    }

    println!("the messages arrive once the cluster is repaired");
    let repaired = json!({"advertised": null, "leaders": [1, 2, 3, 1], "may_write": true});
    for kafka in &mut targets[..3] {
        set(kafka, repaired.clone()).await;
    }
    document["routes"][0]["condition"] = json!("$body.n >= 0");
    hub.call(Method::PUT, "/admin/routing", Some(&document))
        .await;
    for kafka in &mut targets[..3] {
        assert_complete(kafka, 3).await;
    }
    for kafka in targets {
        kafka.stop().await.unwrap();
    }
}
