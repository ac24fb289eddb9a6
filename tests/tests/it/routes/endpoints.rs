//! Every kind of endpoint against its real server.

use reqwest::Method;
use roost_harness::{Target, until};
use serde_json::{Value, json};

use super::endpoint_test::check_tests;
use super::{TIMEOUT, has_all_servers, hub, send, sum, target, until_health};
use crate::fixture::TestCluster;

/// Characters that are special in SQL, JSON, headers and the line protocol.
const SPECIAL_CHARACTERS: &str = "O'Neil said \"a,b=c\" \\ -- ü";
const CLUSTER: &str = "hall B";

/// Returns a routing document with an endpoint for each target, and another for each of its invalid settings.
fn routing(targets: &[Target]) -> Value {
    let names: Vec<_> = targets.iter().map(|target| &target.name).collect();
    let mut document = json!({"enrichments": [{"key": "site", "value": "$twin.tags.site", "endpointNames": names}]});
    for target in targets {
        target.add_to(
            &mut document,
            &target.name,
            "$body.n != 0 AND $twin.tags.site != 'cellar'",
        );
        for (number, fault) in target.facts.faults.iter().enumerate() {
            let endpoint =
                target.add_to(&mut document, &format!("{}-{number}", target.name), "true");
            for (member, value) in &fault.change {
                endpoint[member] = value.clone();
            }
        }
    }
    document
}

#[tokio::test(flavor = "multi_thread")]
async fn every_endpoint_gets_its_messages_and_reports_its_errors() {
    let hub = hub("routes-endpoints").await;
    let targets = Target::start_chosen(&hub.host(), hub.folder()).await;
    check_all(&hub, targets.unwrap()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn endpoints_work_without_tls_self_signed_or_behind_a_proxy() {
    let hub = hub("routes-variants").await;
    let names = [
        "nginx",
        "plain-kafka",
        "self-signed-kafka",
        "plain-nats",
        "nats-credentials",
        "plain-mosquitto",
        "old-mqtt",
        "plain-influxdb",
        "self-signed-postgresql",
        "pgbouncer",
    ];
    let names = names.into_iter().chain(
        ["small-rabbitmq", "locked-minio", "tls-first-nats"]
            .into_iter()
            .filter(|_| has_all_servers()),
    );
    let mut targets = Vec::new();
    for name in names {
        targets.push(target(&hub, name).await);
    }
    check_all(&hub, targets).await;
}

async fn check_all(hub: &TestCluster, mut targets: Vec<Target>) {
    hub.call(Method::PUT, "/admin/routing", Some(&routing(&targets)))
        .await;

    let body = |n: u32, text: &str| json!({"n": n, "text": text}).to_string();
    let bodies = [
        body(1, SPECIAL_CHARACTERS),
        body(0, "no route"),
        body(2, &"x".repeat(60_000)),
        body(3, ""),
    ];
    for (name, site) in [("pump", CLUSTER), ("unrouted", "cellar")] {
        let device = hub.device(name).await;
        let tags = json!({"tags": {"site": site}});
        hub.call(Method::PATCH, &format!("/twins/{name}"), Some(&tags))
            .await;
        send(
            hub,
            &device,
            &[("site", "forged"), ("note", SPECIAL_CHARACTERS)],
            &bodies,
        )
        .await;
    }
    for target in &mut targets {
        check_delivery(hub, target).await;
        check_faults(hub, target).await;
        check_tests(hub, target).await;
    }
    let shown = [
        hub.call(Method::GET, "/admin/routing", None).await,
        hub.call(Method::GET, "/admin/routing/health", None).await,
    ];
    let shown = format!("{} {} {}", shown[0], shown[1], hub.log(1));
    for secret in [
        "correct-horse",
        "wrong-battery",
        "whsec_",
        "PRIVATE KEY",
        "Y29ycmVjdC1ob3JzZQ",
    ] {
        assert!(!shown.contains(secret), "{secret} is shown");
    }
    assert!(
        shown.contains("the endpoint is failing") && shown.contains("dead-lettering a message")
    );
    assert!(hub.metric("roost_route_failures_total").await > 0.0);
    for target in targets {
        target.stop().await.unwrap();
    }
}

async fn check_delivery(hub: &TestCluster, target: &mut Target) {
    let name = target.name.clone();
    let refuses_large = target.facts.refuses_large;
    let health = until_health(hub, &name, |health| sum(health, "backlog") == 0).await;
    let (status, numbers) = if refuses_large {
        ("degraded", vec![1, 3])
    } else {
        ("healthy", vec![1, 2, 3])
    };
    assert_eq!(health["healthStatus"], status, "{health}");
    assert_eq!(
        sum(&health, "setAsideCount"),
        u64::from(refuses_large),
        "{health}"
    );
    let delivered = hub
        .metric(&format!(
            "roost_route_delivered_total{{endpoint=\"{name}\"}}"
        ))
        .await;
    assert_eq!(delivered, numbers.len() as f64, "{name}");

    let target = tokio::sync::Mutex::new(target);
    let arrivals = until(&name, TIMEOUT, async || {
        let arrivals = target.lock().await.read().await.unwrap();
        if arrivals.len() < numbers.len() {
            Err(format!("{arrivals:?}"))
        } else {
            Ok(arrivals)
        }
    });
    let arrivals = arrivals.await.unwrap();
    let bodies: Vec<Value> = arrivals
        .iter()
        .map(|one| serde_json::from_str(&one.body).unwrap())
        .collect();
    assert_eq!(
        bodies
            .iter()
            .map(|body| body["n"].as_u64().unwrap())
            .collect::<Vec<_>>(),
        numbers,
        "{name}"
    );
    assert_eq!(bodies[0]["text"], SPECIAL_CHARACTERS, "{name}");
    let first = &arrivals[0];
    assert_eq!(
        (first.device.as_str(), first.properties["site"].as_str()),
        ("pump", CLUSTER),
        "{name}"
    );
    // InfluxDB has only enrichments as tags.
    assert!(
        name.ends_with("influxdb") || first.properties["note"] == SPECIAL_CHARACTERS,
        "{name}: {first:?}"
    );
}

async fn check_faults(hub: &TestCluster, target: &Target) {
    for (number, fault) in target.facts.faults.iter().enumerate() {
        let name = format!("{}-{number}", target.name);
        let health = until_health(hub, &name, |health| {
            health["healthStatus"] == "unhealthy" && sum(health, "setAsideCount") >= fault.set_aside
        })
        .await;
        let reason = health["lastKnownErrorReason"].as_str().unwrap();
        println!("{name}: {}: {reason}", health["lastKnownError"]);
        assert!(reason.contains(&fault.reason), "{name}: {reason}");
        assert_eq!(health["lastKnownError"], *fault.error, "{name}: {reason}");
        assert_eq!(
            (sum(&health, "backlog"), sum(&health, "setAsideCount")),
            (8, fault.set_aside),
            "{name}"
        );
    }
}
