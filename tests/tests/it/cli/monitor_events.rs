use reqwest::Method;
use serde_json::Value;
use tokio::io::{AsyncBufReadExt as _, BufReader};

use super::{assert_refused, command, roost};
use crate::fixture::{TestDevice, owner};

async fn send_event(device: &TestDevice, body: &str) {
    let path = format!("/devices/{}/messages/events", device.id);
    let request = owner(0)
        .request(Method::POST, &path)
        .header("Authorization", device.credential.token())
        .header("iothub-app-room", "hall")
        .body(body.to_owned());
    assert_eq!(request.send().await.unwrap().status(), 204);
}

#[tokio::test]
async fn events_are_printed_from_the_beginning_and_live() {
    let device = TestDevice::create("cli-events").await;
    let partition = device.partition.to_string();
    let monitor = ["monitor-events", "--device", "cli-events"];
    let monitor = [&monitor[..], &["--partition", &partition]].concat();
    for body in ["one", "two"] {
        send_event(&device, body).await;
    }
    let earliest = [&monitor[..], &["--from", "earliest", "--count"]].concat();
    let stdout = roost(&[&earliest[..], &["3", "--json"]].concat()).await;
    let events = stdout
        .lines()
        .map(|line| serde_json::from_str(line).unwrap());
    let bodies: Vec<Value> = events
        .map(|event: Value| event["bodyText"].clone())
        .collect();
    // The first event is the device's creation.
    assert_eq!(bodies[1..], ["one", "two"]);
    let stdout = roost(&[&earliest[..], &["2"]].concat()).await;
    for part in ["cli-events", "one", "hall"] {
        assert!(stdout.contains(part), "{part}: {stdout}");
    }

    let mut live = command(&[&monitor[..], &["--count", "1"]].concat())
        .spawn()
        .unwrap();
    let mut notices = BufReader::new(live.stderr.take().unwrap()).lines();
    let notice = notices.next_line().await.unwrap().unwrap();
    assert!(notice.starts_with("reading 1 partitions from now on"));
    send_event(&device, "three").await;
    let output = live.wait_with_output().await.unwrap();
    let stdout = String::from_utf8(output.stdout).unwrap();
    assert!(
        stdout.contains("three") && !stdout.contains("two"),
        "{stdout}"
    );

    let unknown = ["monitor-events", "--partition", "99"];
    assert_refused(&unknown, "there is no partition 99; the hub has 4").await;
}
