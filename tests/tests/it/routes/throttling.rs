//! Endpoints that take ten messages a second.

use roost_harness::{Timeout, until};

use super::{has_all_servers, hub, numbered, numbers_at, route_all_to, send, target};

const DEVICES: u64 = 20;

#[tokio::test(flavor = "multi_thread")]
async fn a_backlog_arrives_whole_and_once_through_an_endpoint_that_throttles() {
    let hub = hub("routes-throttling").await;
    let mut targets = vec![target(&hub, "nginx").await];
    let mut each = 5;
    if has_all_servers() {
        targets.push(target(&hub, "small-rabbitmq").await);
        each = 50;
    }
    for number in 0..DEVICES {
        let device = hub.device(&format!("d{number}")).await;
        send(
            &hub,
            &device,
            &[],
            &numbered(number * each..(number + 1) * each),
        )
        .await;
    }
    route_all_to(&hub, &Vec::from_iter(&targets)).await;
    let started = std::time::Instant::now();
    for mut target in targets {
        let reader = tokio::sync::Mutex::new(&mut target);
        let arrived = until("the whole backlog", Timeout::seconds(300), async || {
            let numbers = numbers_at(*reader.lock().await).await;
            if numbers.len() as u64 >= DEVICES * each {
                Ok(numbers)
            } else {
                Err(numbers.len().to_string())
            }
        });
        let mut numbers = arrived.await.unwrap();
        println!(
            "{}: {} messages within {:?}",
            target.name,
            numbers.len(),
            started.elapsed()
        );
        // The sort is stable, so it keeps the order of each device.
        numbers.sort_by_key(|number| number / each);
        assert_eq!(
            numbers,
            Vec::from_iter(0..DEVICES * each),
            "{}",
            target.name
        );
        target.stop().await.unwrap();
    }
    assert!(hub.metric("roost_route_failures_total").await > 0.0);
}
