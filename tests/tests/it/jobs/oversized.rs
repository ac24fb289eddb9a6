//! Input that is too large fails with its cause, and other work continues.

use reqwest::Method;
use roost_harness::until;
use roost_mqtt::client::{Client, ConnectOptions, QoS};
use serde_json::{Value, json};

use super::TIMEOUT;
use crate::fixture::TestCluster;

async fn wait_for(hub: &TestCluster, path: &str, pointer: &str, expected: Value) {
    let found = until(path, TIMEOUT, async || {
        let document = hub.call(Method::GET, path, None).await;
        match document.pointer(pointer) {
            Some(found) if *found == expected => Ok(()),
            found => Err(format!("{found:?}")),
        }
    });
    found.await.unwrap();
}

#[tokio::test]
async fn oversized_work_is_refused_and_blocks_nothing_else() {
    let hub = TestCluster::start("oversized", 1, &[]).await;
    Box::pin(an_import_reports_huge_lines(&hub)).await;
    Box::pin(a_filter_counts_against_the_limit_once_per_overlapping_template(&hub)).await;
    Box::pin(configurations_too_large_for_a_log_entry_fail_for_that_twin_only(&hub)).await;
}

async fn an_import_reports_huge_lines(hub: &TestCluster) {
    let devices = format!("{}\n", json!({"id": "a".repeat(1_000_000)})).repeat(12);
    let configuration = |count: usize| {
        let objects = r#"{"a":0},"#.repeat(count);
        format!(
            r#"{{"id":"c","content":{{"deviceContent":{{"properties.desired.a":[{objects}0]}}}}}}"#
        )
    };
    let configurations = [300_000, 100_000, 1].map(configuration).join("\n");
    for (name, text) in [("devices", devices), ("configurations", configurations)] {
        let put = hub.request(Method::PUT, &format!("/admin/files/in/{name}.txt"));
        put.body(text)
            .send()
            .await
            .unwrap()
            .error_for_status()
            .unwrap();
    }
    let name = hub.call(Method::GET, "/admin/hub", None).await["name"].take();
    let container = format!("https://{}/files/in", name.as_str().unwrap());
    let job = json!({"type": "import", "includeConfigurations": true,
        "inputBlobContainerUri": container, "outputBlobContainerUri": container});
    let job = hub.call(Method::POST, "/jobs/create", Some(&job)).await;
    let path = format!("/jobs/{}", job["jobId"].as_str().unwrap());
    wait_for(hub, &path, "/status", json!("completed")).await;

    let log = hub.request(Method::GET, "/admin/files/in/importErrors.log");
    let log = log.send().await.unwrap().text().await.unwrap();
    let errors = Vec::from_iter(log.lines());
    assert_eq!(errors.len(), 14);
    assert!(errors.iter().all(|line| line.len() < 4096));
    assert!(errors[12].contains("exceeds the limit of"), "{log}");
    assert!(errors[13].contains("100001 objects"), "{log}");
    hub.call(Method::GET, "/configurations/c", None).await;
}

async fn a_filter_counts_against_the_limit_once_per_overlapping_template(hub: &TestCluster) {
    let device = hub.device("subscriber").await;
    let profile =
        json!({"subscribe": Value::from_iter((0..50).map(|number| format!("t{number}/#")))});
    hub.call(Method::PUT, "/admin/profiles/wide", Some(&profile))
        .await;
    let login = json!({"profile": "wide", "primaryPassword": "a-long-password"});
    hub.call(Method::PUT, "/devices/subscriber/mqtt", Some(&login))
        .await;
    let options = ConnectOptions {
        username: Some("subscriber".to_owned()),
        password: Some("a-long-password".to_owned()),
        ..hub
            .trust()
            .options(hub.node(1).mqtt_address(), &device.credential)
    };
    let client = Client::connect(options).await.unwrap();
    let names = Vec::from_iter((0..256).map(|number| format!("+/{number}{}", "/".repeat(190))));
    let filters = Vec::from_iter(names.iter().map(|name| (name.as_str(), QoS::AtMostOnce)));
    let granted = client.subscribe(&filters).await.unwrap();
    assert!(granted[0].is_some());
    assert!(granted[255].is_none());
}

async fn configurations_too_large_for_a_log_entry_fail_for_that_twin_only(hub: &TestCluster) {
    for number in 0..11 {
        let paths = (0..1000).map(|name| {
            (
                format!("properties.desired.{number}-{name:0997}"),
                Value::Null,
            )
        });
        let large = json!({"targetCondition": "deviceId = 'a'", "content": {"deviceContent": Value::from_iter(paths)}});
        hub.call(
            Method::PUT,
            &format!("/configurations/large-{number}"),
            Some(&large),
        )
        .await;
    }
    let listed = hub.call(Method::GET, "/configurations", None).await;
    assert_eq!(listed.as_array().unwrap().len(), 12);

    let partition = hub.device("a").await.partition;
    let mut neighbour = "z".to_owned();
    while hub.device(&neighbour).await.partition != partition {
        neighbour.push('z');
    }
    let small = json!({"targetCondition": "deviceId != 'a'", "content": {"deviceContent": {"properties.desired.b": 1}}});
    hub.call(Method::PUT, "/configurations/small", Some(&small))
        .await;
    wait_for(
        hub,
        &format!("/twins/{neighbour}"),
        "/properties/desired/b",
        json!(1),
    )
    .await;
    wait_for(
        hub,
        "/configurations/large-10",
        "/systemMetrics/results/refusedCount",
        json!(1),
    )
    .await;
}
