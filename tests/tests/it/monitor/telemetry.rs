//! `GET /messages/events/merged` and `roost monitor-events`.

use reqwest::Method;
use roost_harness::ServiceClient;

use super::events::EventStream;
use super::{attach, column, get, roost, send};
use crate::fixture::{Publish, TestCluster, TestDevice};

const PATH: &str = "/messages/events/merged";

async fn bodies(client: &ServiceClient, query: &str) -> Vec<String> {
    column(
        &get(client, &format!("{PATH}?{query}")).await["events"],
        "bodyText",
    )
}

/// Sends the numbers below `count` without waiting for each.
fn burst(hub: &TestCluster, device: &TestDevice, count: u16) {
    let mut connection = attach(hub, 1, device);
    for number in 0..count {
        let mut publish = Publish::new(&device.topic(), number.to_string());
        publish.id = number + 1;
        connection.send(&publish.bytes());
    }
    (1..=count).for_each(|id| connection.expect_ack(id).unwrap());
}

#[tokio::test]
async fn all_partitions_are_one_stream_that_is_filtered_and_resumed() {
    let mut hub = TestCluster::start("monitor-telemetry", 3, &[]).await;
    let owner = hub.owner();
    let mut devices = Vec::new();
    for number in 0..6 {
        devices.push(hub.device(&format!("lamp-{number}")).await);
    }
    assert!(
        devices
            .iter()
            .any(|device| device.partition != devices[0].partition)
    );
    send(&owner, &devices[0], "Too HOT here").await;
    let mut stream = EventStream::open(&hub.owner_at(3), PATH, None).await;
    for device in &devices {
        send(&owner, device, device.id.as_str()).await;
    }

    println!("a stream begins now, and resumes at another node when its own dies");
    let mut seen = Vec::new();
    for _ in 0..3 {
        seen.push(stream.record().await["bodyText"].to_string());
    }
    hub.kill(3);
    let mut stream = EventStream::open(&hub.owner_at(2), PATH, Some(&stream.id)).await;
    for _ in 0..3 {
        seen.push(stream.record().await["bodyText"].to_string());
    }
    seen.sort();
    assert_eq!(
        seen,
        (0..6)
            .map(|number| format!("\"lamp-{number}\""))
            .collect::<Vec<_>>()
    );

    println!("pages are filtered");
    assert_eq!(
        bodies(&owner, "from=earliest&device=lamp-0").await,
        ["Too HOT here", "lamp-0"]
    );
    assert_eq!(
        bodies(&owner, "from=earliest&text=too+hot").await,
        ["Too HOT here"]
    );
    assert_eq!(bodies(&owner, "last=1&device=lamp-0").await, ["lamp-0"]);
    assert_eq!(
        bodies(&owner, "from=2020-01-01T00:00:00Z&source=telemetry")
            .await
            .len(),
        7
    );
    assert!(
        bodies(&owner, "from=earliest&source=twinChangeEvents")
            .await
            .is_empty()
    );
    let first = get(&owner, &format!("{PATH}?from=earliest&max=4")).await;
    assert_eq!(first["more"], true);
    assert_eq!(
        bodies(
            &owner,
            &format!("cursor={}", first["cursor"].as_str().unwrap())
        )
        .await
        .len(),
        3
    );
    for query in [
        "cursor=0:99,1:0,2:0,3:0",
        "cursor=0:0",
        "partition=4",
        "source=none",
    ] {
        let response = hub
            .request(Method::GET, &format!("{PATH}?{query}"))
            .send()
            .await
            .unwrap();
        assert_eq!(response.status(), 400, "{query}");
    }
    let printed = roost(&hub, "monitor-events --from earliest --text hot --count 1").await;
    assert!(printed.ends_with("lamp-0  Too HOT here\n"), "{printed}");

    a_viewer_with_a_rate_skips_and_another_misses_nothing(&hub, &devices[1]).await;
    the_command_works_at_the_nodes_stream_limit(&hub).await;
}

async fn a_viewer_with_a_rate_skips_and_another_misses_nothing(
    hub: &TestCluster,
    device: &TestDevice,
) {
    let mut exact = EventStream::open(&hub.owner(), PATH, None).await;
    let mut rated = EventStream::open(&hub.owner(), &format!("{PATH}?rate=1"), None).await;
    burst(hub, device, 300);
    for number in 0..300 {
        assert_eq!(exact.record().await["bodyText"], number.to_string());
    }
    let mut shown = Vec::new();
    let mut skipped = 0;
    while shown.len() as u64 + skipped < 300 {
        match rated.event().await {
            (name, position) if name == "position" => {
                skipped += position["skipped"].as_u64().unwrap()
            }
            (_, mut event) => shown.push(event["bodyText"].take()),
        }
    }
    assert!(
        skipped > 0 && shown.len() as u64 + skipped == 300,
        "{skipped} and {shown:?}"
    );
    assert_eq!(shown.last().unwrap(), "299");
}

async fn the_command_works_at_the_nodes_stream_limit(hub: &TestCluster) {
    let owner = hub.owner();
    let mut open = Vec::new();
    loop {
        let request = owner.authorized(Method::GET, &format!("{PATH}?partition=0"));
        let response = request
            .header("Accept", "text/event-stream")
            .send()
            .await
            .unwrap();
        if response.status() == 429 {
            break;
        }
        assert!(
            response.status() == 200 && open.len() < 64,
            "{}",
            response.status()
        );
        open.push(response);
    }
    let printed = roost(hub, "monitor-events --from earliest --text hot --count 1").await;
    assert!(printed.ends_with("lamp-0  Too HOT here\n"), "{printed}");
}
