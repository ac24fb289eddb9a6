//! Untrusted text in command output must not control the terminal, and must reach programs intact.

use serde_json::{Value, json};

use super::roost;
use crate::fixture::TestDevice;

/// C1 and ESC start terminal control sequences. U+202E reverses the text direction.
const CONTROL_SEQUENCES: &str = "a\u{9b}31m\u{1b}[2J\u{202e}b";

fn assert_escaped(output: &str) {
    let is_control = |char: char| char != '\n' && char.is_control() || char == '\u{202e}';
    assert!(!output.contains(is_control), "{output:?}");
}

#[tokio::test]
async fn twin_content_is_printed_escaped_and_keeps_its_value() {
    let _device = TestDevice::create("cli-terminal").await;
    let desired = json!({ "text": CONTROL_SEQUENCES }).to_string();
    let update = ["twin", "update", "cli-terminal", "--desired", &desired];
    assert_escaped(&roost(&update).await);
    let plain = roost(&["twin", "show", "cli-terminal"]).await;
    assert_escaped(&plain);
    assert!(plain.contains(r"a\u009b31m\u001b[2J\u202eb"), "{plain}");

    let output = roost(&["twin", "show", "cli-terminal", "--json"]).await;
    assert_escaped(&output);
    let twin: Value = serde_json::from_str(&output).unwrap();
    assert_eq!(twin["properties"]["desired"]["text"], CONTROL_SEQUENCES);

    let query =
        "SELECT properties.desired.text AS text FROM devices WHERE deviceId = 'cli-terminal'";
    assert_escaped(&roost(&["query", query]).await);
    let output = roost(&["query", query, "--json"]).await;
    assert_escaped(&output);
    let row: Value = serde_json::from_str(&output).unwrap();
    assert_eq!(row["text"], CONTROL_SEQUENCES);

    let exported = roost(&["export", "-"]).await.replace("\r\n", "\n");
    assert_escaped(&exported);
    let line = exported.lines().find(|line| line.contains("cli-terminal"));
    let line: Value = serde_json::from_str(line.unwrap()).unwrap();
    assert_eq!(line["properties"]["desired"]["text"], CONTROL_SEQUENCES);
}

#[tokio::test]
async fn a_reason_and_a_message_id_are_shown_escaped() {
    let create = [
        "device",
        "create",
        "cli-terminal-2",
        "--reason",
        CONTROL_SEQUENCES,
    ];
    roost(&create).await;
    let output = roost(&["device", "show", "cli-terminal-2"]).await;
    assert_escaped(&output);
    assert!(output.contains(r"a\u{9b}31m\u{1b}[2J\u{202e}b"), "{output}");
    assert_escaped(&roost(&["device", "show", "cli-terminal-2", "--json"]).await);

    let send = ["c2d", "send", "cli-terminal-2", "x", "--message-id"];
    roost(&[&send[..], &["m\u{202e}"]].concat()).await;
    let output = roost(&["c2d", "list", "cli-terminal-2"]).await;
    assert_escaped(&output);
    assert!(output.contains(r"m\u{202e}"), "{output}");
    roost(&["device", "delete", "cli-terminal-2"]).await;
}
