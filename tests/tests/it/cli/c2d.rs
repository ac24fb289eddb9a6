use reqwest::Method;
use serde_json::Value;

use super::{assert_refused, roost, roost_given};
use crate::c2d::back_end::{complete, receive, settle};
use crate::fixture::{FEEDBACK, TestDevice};

/// Parses a listing with one JSON message per line.
fn messages(told: &str) -> Vec<Value> {
    let lines = told.lines();
    lines
        .map(|line| serde_json::from_str(line).unwrap())
        .collect()
}

#[tokio::test]
async fn messages_are_sent_listed_and_purged() {
    let device = TestDevice::create("cli-c2d").await;
    let told = roost(&["c2d", "list", "cli-c2d"]).await;
    assert_eq!(told, "no message waits for cli-c2d\n");

    let send = ["c2d", "send", "cli-c2d"];
    let rest = ["heat", "--message-id", "m-1", "--property", "kind=config"];
    let told = roost(&[&send[..], &rest].concat()).await;
    assert!(
        told.contains(" for cli-c2d; 1 waiting, expires 20"),
        "{told}"
    );
    roost_given(&[&send[..], &["--file", "-"]].concat(), b"from a pipe").await;

    let told = messages(&roost(&["c2d", "list", "cli-c2d", "--json"]).await);
    let bodies: Vec<_> = told.iter().map(|message| &message["bodyText"]).collect();
    assert_eq!(bodies, ["heat", "from a pipe"]);
    let first = receive(2, &device, "").await.unwrap();
    assert_eq!(first.header("iothub-messageid"), "m-1");
    assert_eq!(first.header("iothub-app-kind"), "config");
    assert_eq!(complete(2, &device, &first.lock).await, 204);

    let told = roost(&["c2d", "purge", "cli-c2d"]).await;
    assert_eq!(told, "purged 1 messages for cli-c2d\n");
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
    let told = messages(&roost(&[&letters[..], &["--json"]].concat()).await);
    let numbers: Vec<_> = told
        .iter()
        .map(|one| one["sequenceNumber"].to_string())
        .collect();
    assert_eq!(numbers.len(), 2, "{told:?}");

    roost(&[&letters[..], &["--resubmit", &numbers[0]]].concat()).await;
    let again = receive(1, &device, "").await.unwrap();
    assert_eq!(again.body, b"one");
    let told = roost(&letters).await;
    assert!(told.contains("two") && !told.contains("one"), "{told}");

    let unknown = [&letters[..], &["--delete", "999999999"]].concat();
    assert_refused(&unknown, "GenericNotFound (404)").await;
    roost(&[&letters[..], &["--clear"]].concat()).await;
    let told = roost(&letters).await;
    assert_eq!(told, "cli-dead has no dead letters\n");
}

#[tokio::test]
async fn feedback_is_printed_once() {
    let _alone = FEEDBACK.lock().await;
    let device = TestDevice::create("cli-feedback").await;
    let send = ["c2d", "send", "cli-feedback", "x", "--ack", "positive"];
    roost(&[&send[..], &["--message-id", "cli-42"]].concat()).await;
    let message = receive(0, &device, "").await.unwrap();
    assert_eq!(complete(0, &device, &message.lock).await, 204);

    let told = roost(&["c2d", "feedback", "--wait", "20s"]).await;
    let line = told.lines().find(|line| line.ends_with("cli-42"));
    let line = line.unwrap_or_else(|| panic!("{told}"));
    assert!(line.contains("Success  cli-feedback"), "{line}");
    let told = roost(&["c2d", "feedback"]).await;
    assert!(!told.contains("cli-42"), "{told}");
}
