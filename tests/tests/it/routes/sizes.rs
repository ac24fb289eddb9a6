//! Batches and files that exceed their endpoint's request size limit.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use reqwest::Method;
use roost_harness::Target;
use serde_json::{Value, json};

use super::kafka::{records_to, set};
use super::{hub, send, sum, until_caught_up, until_health};

/// JSON that does not compress well.
fn body(number: usize, bytes: usize) -> String {
    let mut state = number as u64 + 1;
    let noise = std::iter::repeat_with(|| {
        state = state.wrapping_mul(6_364_136_223_846_793_005);
        state.to_be_bytes()[0]
    });
    let noise: Vec<u8> = noise.take(bytes / 4 * 3).collect();
    json!({"n": number, "text": STANDARD.encode(noise)}).to_string()
}

fn parsed(body: &str) -> Value {
    serde_json::from_str(body).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_topic_that_refuses_whole_batches_loses_only_oversized_or_invalid_messages() {
    let hub = hub("routes-batches").await;
    let started = Target::start("small-kafka", &hub.host(), hub.folder()).await;
    let mut target = started.unwrap().unwrap();
    let size = |number| match number {
        17 | 60.. => 20_000,
        _ => 5_000,
    };
    let mut bodies: Vec<_> = (0..62).map(|number| body(number, size(number))).collect();
    bodies[40] = json!({"n": 40, "invalid": true}).to_string();
    let pump = hub.device("pump").await;
    send(&hub, &pump, &[], &bodies).await;

    let mut document = json!({});
    target.add_to(&mut document, "topic", "true")["startAt"] = json!("earliest");
    hub.call(Method::PUT, "/admin/routing", Some(&document))
        .await;
    let health = until_health(&hub, "topic", |health| sum(health, "backlog") == 0).await;
    assert_eq!(sum(&health, "setAsideCount"), 4, "{health}");

    let expected = (0..60).filter(|number| ![17, 40].contains(number));
    let records = records_to(&mut target, 59).await;
    let numbers = Vec::from_iter(records.iter().map(|(number, _)| *number));
    assert_eq!(numbers, Vec::from_iter(expected));

    println!("while the topic refuses everything, messages wait");
    set(&mut target, json!({"max_batch_bytes": 10})).await;
    let bodies: Vec<_> = (60..100).map(|number| body(number, 100)).collect();
    send(&hub, &pump, &[], &bodies).await;
    let health = until_health(&hub, "topic", |health| {
        health["healthStatus"] == "unhealthy"
    })
    .await;
    assert_eq!(
        (sum(&health, "backlog"), sum(&health, "setAsideCount")),
        (40, 4)
    );
    target.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn multipart_files_arrive_intact_even_if_their_names_collide() {
    let hub = hub("routes-parts").await;
    let writes_files = |name: &str| ["folder", "minio", "azurite"].contains(&name);
    let started = Target::start_chosen_among(writes_files, &hub.host(), hub.folder()).await;
    let targets = started.unwrap();
    // Enough data for several 8 MiB upload parts, even though compression saves a quarter.
    let bodies: Vec<_> = (0..100).map(|number| body(number, 250_000)).collect();
    let device = hub.device("camera").await;
    let send_start = std::time::Instant::now();
    send(&hub, &device, &[], &bodies).await;

    let mut document = json!({});
    // Both endpoints of a target generate the same file name.
    for (target, rest) in targets.iter().flat_map(|target| [(target, 0), (target, 1)]) {
        let name = format!("{}-{rest}", target.name);
        let endpoint = target.add_to(&mut document, &name, &format!("$body.n % 2 = {rest}"));
        endpoint["startAt"] = json!("earliest");
        endpoint["batchFrequencyInSeconds"] = json!(send_start.elapsed().as_secs() + 1);
    }
    hub.call(Method::PUT, "/admin/routing", Some(&document))
        .await;
    for mut target in targets {
        for rest in [0, 1] {
            until_caught_up(&hub, &format!("{}-{rest}", target.name)).await;
        }
        let arrivals = target.read().await.unwrap();
        let mut arrived: Vec<_> = arrivals.iter().map(|one| parsed(&one.body)).collect();
        arrived.sort_by_key(|body| body["n"].as_u64());
        assert!(
            arrived.into_iter().eq(bodies.iter().map(|one| parsed(one))),
            "{}",
            target.name
        );
        target.stop().await.unwrap();
    }
}
