//! `roost endpoint test`

use futures::future::join_all;
use reqwest::Method;
use roost_harness::{Target, until};
use serde_json::{Value, json};

use super::commands::{assert_fails, assert_prints, run};
use super::{TIMEOUT, hub, target};
use crate::fixture::TestCluster;

async fn test(hub: &TestCluster, endpoint: &str, send: bool) -> Value {
    let path = format!("/admin/routing/endpoints/{endpoint}/test?send={send}");
    let result = hub.call(Method::POST, &path, None).await;
    let text = result.to_string();
    println!("{endpoint}, send={send}: {text}");
    assert!(!text.contains("correct-horse") && !text.contains("wrong-battery"));
    result
}

fn first_check<'r>(result: &'r Value, outcome: &str) -> Option<&'r Value> {
    let mut checks = result["checks"].as_array().unwrap().iter();
    checks.find(|check| check["outcome"] == outcome)
}

/// Tests the endpoint that is named after `target`, and the endpoint `{name}-{number}` of each of its faults.
pub(super) async fn check_tests(hub: &TestCluster, target: &mut Target) {
    let name = target.name.clone();
    let faults = (0..target.facts.faults.len()).map(|number| format!("{name}-{number}"));
    join_all(faults.map(async |faulty| {
        let silent = test(hub, &faulty, false).await;
        let is_admitted = silent["passed"] == false || first_check(&silent, "skipped").is_some();
        assert!(is_admitted, "{faulty} passes every check: {silent}");
        assert_eq!(test(hub, &faulty, true).await["passed"], false, "{faulty}");
    }))
    .await;

    assert_eq!(test(hub, &name, false).await["passed"], true, "{name}");
    let sent = test(hub, &name, true).await;
    assert_eq!(sent["passed"], true, "{name}");
    assert_eq!(first_check(&sent, "skipped"), None, "{name}");
    let target = tokio::sync::Mutex::new(target);
    let arrived = until(&name, TIMEOUT, async || {
        let mut arrivals = target.lock().await.read().await.unwrap();
        arrivals.retain(|arrival| arrival.device == "roost-endpoint-test");
        match arrivals.len() {
            0 => Err("no test message".to_owned()),
            count => Ok(count),
        }
    });
    assert_eq!(arrived.await.unwrap(), 1, "{name}");
}

/// Returns the index of a target, a wrong setting for it, and the step and first field that a test must blame.
fn mistakes(host: &str) -> Vec<(usize, Value, &'static str, Option<&'static str>)> {
    let (database, broker, bus) = (0, 1, 2);
    let no_certificate = json!({"clientCertificate": null, "clientKey": null});
    let closed = std::net::TcpListener::bind((host, 0)).unwrap();
    let closed = json!({"url": format!("mqtts://{}", closed.local_addr().unwrap())});
    vec![
        (broker, closed, "address", Some("url")),
        (
            broker,
            json!({"caCertificate": null}),
            "tls",
            Some("caCertificate"),
        ),
        (broker, no_certificate, "tls", Some("clientCertificate")),
        (
            broker,
            json!({"password": "wrong-battery"}),
            "login",
            Some("username"),
        ),
        (
            database,
            json!({"caCertificate": null}),
            "tls",
            Some("caCertificate"),
        ),
        (
            database,
            json!({"table": "absent"}),
            "target",
            Some("table"),
        ),
        (
            database,
            json!({"table": "narrow"}),
            "target",
            Some("table"),
        ),
        (database, json!({"table": "forbidden"}), "right", None),
        (
            bus,
            json!({"subject": "absent.{deviceId}"}),
            "target",
            Some("subject"),
        ),
    ]
}

#[tokio::test(flavor = "multi_thread")]
async fn a_test_of_an_endpoint_names_the_setting_to_change() {
    let hub = hub("routes-test").await;
    let mut targets = Vec::new();
    for name in ["postgresql", "mosquitto", "nats"] {
        targets.push(target(&hub, name).await);
    }
    let tables = "sql CREATE TABLE narrow (hub text); CREATE TABLE forbidden (LIKE events); \
                  CREATE USER writer PASSWORD 'correct-horse'; GRANT INSERT ON events, narrow TO writer";
    targets[0].call(tables).await.unwrap();
    let url = &mut targets[0].facts.endpoint["url"];
    *url = json!(url.as_str().unwrap().replace("//roost:", "//writer:"));
    let mistakes = mistakes(&hub.host());
    let mut document = json!({});
    targets[0].add_to(&mut document, "db", "true");
    for (number, (index, change, ..)) in mistakes.iter().enumerate() {
        let endpoint = targets[*index].add_to(&mut document, &format!("wrong-{number}"), "true");
        for (field, value) in change.as_object().unwrap() {
            endpoint[field] = value.clone();
        }
    }
    hub.call(Method::PUT, "/admin/routing", Some(&document))
        .await;

    for (number, (_, change, step, field)) in mistakes.iter().enumerate() {
        let result = test(&hub, &format!("wrong-{number}"), false).await;
        let failed = first_check(&result, "failed").unwrap();
        assert_eq!(failed["step"], *step, "{change}");
        assert_eq!(failed["settings"][0].as_str(), *field, "{change}");
    }

    println!("the command names options, and says what it has not checked");
    assert_fails(&hub, "endpoint test wrong-1", "(check --ca-certificate)").await;
    assert_fails(&hub, "endpoint test wrong-1 --json", "fails its test").await;
    assert_fails(&hub, "endpoint test nowhere", "there is no endpoint").await;
    assert_prints(&hub, "endpoint test DB", "roost endpoint test db --send").await;
    assert!(targets[0].read().await.unwrap().is_empty());
    for _ in 0..2 {
        assert_prints(&hub, "endpoint test db --send --json", "\"passed\": true").await;
    }
    assert_eq!(targets[0].read().await.unwrap().len(), 2);
    assert!(hub.log(1).contains("test endpoint") && hub.log(1).contains("send=true"));

    println!("an endpoint without a route passes, with a warning");
    run(&hub, "endpoint create objects own --url hub://archive")
        .await
        .unwrap();
    assert_prints(&hub, "endpoint test own", "no enabled route").await;
    assert_prints(&hub, "endpoint test own --send", "is in the file").await;
    for target in targets {
        target.stop().await.unwrap();
    }
}
