use reqwest::Method;
use serde_json::Value;

use super::{assert_refused, roost, roost_with_input};
use crate::c2d::back_end::{complete, receive, settle};
use crate::fixture::{FEEDBACK, TestDevice};

/// Parses a listing with one JSON message per line.
fn messages(output: &str) -> Vec<Value> {
    let lines = output.lines();
    lines
        .map(|line| serde_json::from_str(line).unwrap())
        .collect()
}

#[tokio::test]
async fn messages_are_sent_listed_and_purged() {
    let device = TestDevice::create("cli-c2d").await;
    let output = roost(&["c2d", "list", "cli-c2d"]).await;
    assert_eq!(output, "no message waits for cli-c2d\n");

    let send = ["c2d", "send", "cli-c2d"];
    let rest = ["heat", "--message-id", "m-1", "--property", "kind=config"];
    let output = roost(&[&send[..], &rest].concat()).await;
    assert!(
        output.contains(" for cli-c2d; 1 waiting, expires 20"),
        "{output}"
    );
    roost_with_input(&[&send[..], &["--file", "-"]].concat(), b"from a pipe").await;

    let output = messages(&roost(&["c2d", "list", "cli-c2d", "--json"]).await);
    let bodies: Vec<_> = output.iter().map(|message| &message["bodyText"]).collect();
    assert_eq!(bodies, ["heat", "from a pipe"]);
    let first = receive(2, &device, "").await.unwrap();
    assert_eq!(first.header("iothub-messageid"), "m-1");
    assert_eq!(first.header("iothub-app-kind"), "config");
    assert_eq!(complete(2, &device, &first.lock).await, 204);

    let output = roost(&["c2d", "purge", "cli-c2d"]).await;
    assert_eq!(output, "purged 1 messages for cli-c2d\n");
    assert!(receive(0, &device, "").await.is_none());

    assert_refused(&["c2d", "send", "cli-nobody", "x"], "DeviceNotFound (404)").await;
    let nameless = [&send[..], &["x", "--property", "=config"]].concat();
    assert_refused(&nameless, "write NAME=VALUE").await;
    assert!(receive(0, &device, "").await.is_none());
}

#[tokio::test]
async fn dead_letters_are_listed_resent_and_deleted() {
    let device = TestDevice::create("cli-dead").await;
    let letters = ["c2d", "dead-letters", "cli-dead"];
    for body in ["one", "two"] {
        roost(&["c2d", "send", "cli-dead", body]).await;
        let message = receive(0, &device, "").await.unwrap();
        let rejected = settle(0, &device, Method::DELETE, &message.lock, "?reject").await;
        assert_eq!(rejected.status(), 204);
    }
    let output = messages(&roost(&[&letters[..], &["--json"]].concat()).await);
    let numbers: Vec<_> = output
        .iter()
        .map(|one| one["sequenceNumber"].to_string())
        .collect();
    assert_eq!(numbers.len(), 2, "{output:?}");

    roost(&[&letters[..], &["--resubmit", &numbers[0]]].concat()).await;
    let again = receive(1, &device, "").await.unwrap();
    assert_eq!(again.body, b"one");
    let output = roost(&letters).await;
    assert!(
        output.contains("two") && !output.contains("one"),
        "{output}"
    );

    let unknown = [&letters[..], &["--delete", "999999999"]].concat();
    assert_refused(&unknown, "GenericNotFound (404)").await;
    roost(&[&letters[..], &["--clear"]].concat()).await;
    let output = roost(&letters).await;
    assert_eq!(output, "cli-dead has no dead letters\n");
}

#[tokio::test]
async fn feedback_is_printed_once() {
    let _guard = FEEDBACK.lock().await;
    let device = TestDevice::create("cli-feedback").await;
    let send = ["c2d", "send", "cli-feedback", "x", "--ack", "positive"];
    roost(&[&send[..], &["--message-id", "cli-42"]].concat()).await;
    let message = receive(0, &device, "").await.unwrap();
    assert_eq!(complete(0, &device, &message.lock).await, 204);

    let output = roost(&["c2d", "feedback", "--wait", "20s"]).await;
    let line = output.lines().find(|line| line.ends_with("cli-42"));
    let line = line.unwrap_or_else(|| panic!("{output}"));
    assert!(line.contains("Success  cli-feedback"), "{line}");
    let output = roost(&["c2d", "feedback"]).await;
    assert!(!output.contains("cli-42"), "{output}");
}
