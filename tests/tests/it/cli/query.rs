use reqwest::Method;
use serde_json::{Value, json};

use super::{assert_refused, roost};
use crate::fixture::{TestDevice, owner};

#[tokio::test]
async fn rows_are_printed_as_a_table_or_as_json() {
    for name in ["cli-query-a", "cli-query-b"] {
        TestDevice::create(name).await;
        let tags = json!({"tags": {"line": "cli-query"}});
        let path = format!("/twins/{name}");
        let twin: Value = owner(0)
            .call(Method::PATCH, &path, Some(&tags))
            .await
            .unwrap();
        assert_eq!(twin["tags"]["line"], "cli-query");
    }
    let query = "SELECT deviceId, tags.line AS line FROM devices \
                 WHERE tags.line = 'cli-query' ORDER BY deviceId";
    let output = roost(&["query", query]).await;
    let lines: Vec<Vec<&str>> = output
        .lines()
        .map(|line| line.split_whitespace().collect())
        .collect();
    let expected = [
        ["deviceId", "line"],
        ["cli-query-a", "cli-query"],
        ["cli-query-b", "cli-query"],
        ["(2", "rows)"],
    ];
    assert_eq!(lines, expected);

    let output = roost(&["query", query, "--max", "1", "--json"]).await;
    assert_eq!(
        output,
        "{\"deviceId\":\"cli-query-a\",\"line\":\"cli-query\"}\n"
    );
    let output = roost(&["query", query, "--max", "1"]).await;
    assert!(output.ends_with("(1 rows; there are more, see --max)\n"));

    assert_refused(&["query", "SELECT * FORM devices"], "invalid query").await;
    let unknown = ["query", "SELECT * FROM devices", "--via", "127.0.10.99"];
    assert_refused(&unknown, "cannot reach 127.0.10.99").await;
}

#[tokio::test]
async fn an_ambiguous_hyphen_is_refused_with_both_spellings() {
    const SPELLINGS: &str =
        "write tags.[[zone-2]] for a name with a hyphen, or tags.zone - 2 for a subtraction";
    let condition = "tags.zone-2 = 7";
    let query = format!("SELECT * FROM devices WHERE {condition}");
    let metric = format!("count={query}");
    let content = json!({"metrics": {"queries": {"count": query}}, "content": {"deviceContent": {"properties.desired.a": 1}}}).to_string();
    for (command, text) in [
        ("query", query.as_str()),
        ("device list --where", condition),
        ("fleet --where", condition),
        ("restore hub.backup --where", condition),
        ("job create cli-hyphen --method reboot --where", condition),
        (
            "job create cli-hyphen --method reboot --where * --fail-when",
            condition,
        ),
        (
            "configuration create cli-hyphen --where * --content",
            &content,
        ),
        ("configuration update cli-hyphen --where", condition),
        ("configuration update cli-hyphen --metric", &metric),
    ] {
        let arguments = Vec::from_iter(command.split(' ').chain([text]));
        assert_refused(&arguments, SPELLINGS).await;
    }

    TestDevice::create("cli-hyphen").await;
    let tags = r#"{"zone-2":7,"zone":9,"line-1":"x"}"#;
    roost(&["twin", "update", "cli-hyphen", "--tags", tags]).await;
    for condition in [
        "tags.[[zone-2]] = 7",
        "tags.zone - 2 = 7",
        "tags.line-1 = 'x'",
    ] {
        let listed = roost(&["device", "list", "--where", condition]).await;
        assert!(listed.contains("cli-hyphen"), "{condition}");
    }
}
