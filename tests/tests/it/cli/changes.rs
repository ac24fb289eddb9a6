//! Commands that remove something ask first on a terminal, and say what they removed.

use reqwest::Method;
use roost_harness::roost_binary;
use serde_json::{Value, json};
use tokio::process::Command;

use super::{assert_refused, folder, path_in, roost, run};
use crate::fixture::{TestDevice, file, owner};

/// Runs the arguments after the first on a pseudoterminal, at which the first has been typed.
const TYPE_AT_TERMINAL: &str = "\
import os, pty, subprocess, sys
outer, inner = pty.openpty()
os.write(outer, sys.argv[1].encode() + b'\\n')
status = subprocess.call(sys.argv[2:], stdin=inner, stderr=inner)
os.write(inner, b'END')
shown = b''
while not shown.endswith(b'END'):
    shown += os.read(outer, 4096)
print(shown.decode())
sys.exit(status)";

/// Returns whether the command succeeded, and its output.
async fn answering(answer: &str, line: &str) -> (bool, String) {
    let output = Command::new("python3")
        .args(["-c", TYPE_AT_TERMINAL, answer])
        .arg(roost_binary().unwrap())
        .args(line.split(' '))
        .env("ROOST_DATA", file().ca.parent().unwrap())
        .env_remove("ROOST_CONNECTION_STRING")
        .env_remove("ROOST_CA")
        .output()
        .await
        .unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    (output.status.success(), text)
}

/// Runs a command that must succeed, and returns its standard error.
async fn warnings(arguments: &[&str]) -> String {
    let output = run(arguments, b"").await;
    assert!(output.status.success(), "{arguments:?}: {output:?}");
    String::from_utf8(output.stderr).unwrap()
}

#[tokio::test]
async fn a_terminal_is_asked_before_something_is_deleted() {
    for line in [
        "device delete cli-asked",
        "module delete cli-asked m",
        "policy delete cli-asked",
        "files delete cli-asked",
        "enrollment delete cli-asked",
        "registration delete cli-asked",
        "consumer-group delete cli-asked",
        "configuration delete cli-asked",
        "profile delete cli-asked",
        "retained delete cli-asked",
        "alarm rule delete cli-asked",
        "route delete cli-asked",
        "endpoint delete cli-asked",
        "enrichment delete cli-asked",
        "issuer delete cli-asked",
        "ca delete cli-asked",
        "backup slot delete cli-asked",
        "c2d dead-letters cli-asked --clear",
        "c2d purge cli-asked",
        "device regenerate-key cli-asked --key both",
        "policy rotate-key cli-asked secondary",
        "hub certificate remove",
        "cluster remove --id 99",
        "hub set retention.age=1m",
    ] {
        let (has_succeeded, shown) = answering("", line).await;
        let was_declined = shown.contains("[y/N]") && shown.contains("not confirmed");
        assert!(!has_succeeded && was_declined, "{line}: {shown}");
    }
    for (answer, option, is_asked) in [("y", "", true), ("n", " --yes", false)] {
        TestDevice::create("cli-asked").await;
        let line = format!("device delete cli-asked{option}");
        let (has_succeeded, shown) = answering(answer, &line).await;
        assert!(has_succeeded, "{shown}");
        assert_eq!(shown.contains("the device cli-asked"), is_asked, "{shown}");
        assert_refused(&["device", "show", "cli-asked"], "cli-asked").await;
    }
    TestDevice::create("cli-asked").await;
    assert_eq!(warnings(&["device", "delete", "cli-asked"]).await, "");
}

#[tokio::test]
async fn an_alarm_rule_keeps_what_an_update_omits_and_a_replacement_names_it() {
    let path = "/alarms/rules/cli-kept";
    let rule = async |arguments: &[&str]| {
        let shown = warnings(&[&["alarm", "rule"], arguments].concat()).await;
        let rule: Value = owner(0).call(Method::GET, path, None).await.unwrap();
        (json!([rule["silentFor"], rule["targetCondition"]]), shown)
    };
    let (old, new) = ("tags.kept = 1", "tags.kept = 2");
    let create = ["create", "cli-kept", "--replace", "--silent-for", "2h"];
    let (_, shown) = rule(&[&create[..], &["--where", old]].concat()).await;
    assert!(!shown.contains("--replace"), "{shown}");
    let read = owner(0).authorized(Method::GET, path).send().await.unwrap();
    let updated = rule(&["update", "cli-kept", "--silent-for", "3h"]).await;
    assert_eq!(updated.0, json!(["3h", old]));
    let updated = rule(&["update", "cli-kept", "--where", new]).await;
    assert_eq!(updated.0, json!(["3h", new]));

    let stale = owner(1)
        .authorized(Method::PUT, path)
        .header("If-Match", &read.headers()["etag"])
        .json(&json!({"silentFor": "4h"}));
    assert_eq!(stale.send().await.unwrap().status(), 412);

    let (replaced, shown) = rule(&create).await;
    assert_eq!(replaced, json!(["2h", ""]));
    assert!(
        shown.contains(new) && shown.contains("all devices"),
        "{shown}"
    );
    roost(&["alarm", "rule", "delete", "cli-kept"]).await;
    let update = ["alarm", "rule", "update", "cli-kept", "--silent-for", "3h"];
    assert_refused(&update, "there is no alarm rule").await;
    assert_refused(&update[..4], "--where").await;
}

#[tokio::test]
async fn replacing_a_section_of_a_twin_lists_what_it_removed() {
    TestDevice::create("cli-replaced").await;
    let update = ["twin", "update", "cli-replaced", "--replace", "--tags"];
    let first = [
        r#"{"a": {"b": 1, "c": 2}, "d": 3}"#,
        "--desired",
        r#"{"e": 4}"#,
    ];
    assert_eq!(warnings(&[&update[..], &first].concat()).await, "");
    let shown = warnings(&[&update[..], &[r#"{"a": {"b": 5}}"#]].concat()).await;
    assert!(shown.ends_with("removed tags.a.c, tags.d\n"), "{shown}");
}

#[tokio::test]
async fn the_check_of_a_configuration_reads_its_policy_file() {
    let folder = folder("policy-file");
    let config = path_in(&folder, "node.toml");
    let example = roost(&["config", "example"]).await;
    let mut table: toml::Table = example.parse().unwrap();
    table["storage"]["dir"] = "data".into();
    table["hub"]["policies_file"] = "policies.toml".into();
    std::fs::write(&config, table.to_string()).unwrap();
    let check = ["config", "print", "--config", &config];
    assert!(warnings(&check).await.contains("is not checked"));

    let key = format!("\"{}=\"", "A".repeat(43));
    let write = |name: &str| {
        let text = format!(
            "[[policy]]\nname = {name}\npermissions = \"RegistryRead\"\nprimary_key = {key}\nsecondary_key = {key}\n"
        );
        std::fs::write(folder.join("policies.toml"), text).unwrap();
    };
    write("\"reader\"");
    assert!(!warnings(&check).await.contains("policies"));
    for name in ["reader", "\"\""] {
        write(name);
        assert_refused(&check, "policies.toml: line 2: ").await;
    }
    // A node with data may have created its hub from this file, and must still start.
    std::fs::create_dir_all(folder.join("data/state")).unwrap();
    assert!(warnings(&check).await.contains("line 2: policy \"\""));
}
