//! Updates of devices, modules and consumer groups, and their terminal output.

use std::process::Stdio;

use reqwest::Method;
use roost_harness::roost_binary;
use serde_json::{Value, json};
use tokio::process::Command;

use super::{assert_refused, roost, run};
use crate::fixture::{POLICIES, file, owner};

async fn piped(line: &str) -> String {
    roost(&Vec::from_iter(line.split(' '))).await
}

async fn document(line: &str) -> Value {
    serde_json::from_str(&piped(&format!("{line} --json")).await).unwrap()
}

async fn refused(line: &str, cause: &str) {
    assert_refused(&Vec::from_iter(line.split(' ')), cause).await;
}

/// Runs a command on a pseudoterminal, and returns its output with single spaces between the words.
async fn on_terminal(line: &str) -> String {
    let output = Command::new("python3")
        .args([
            "-c",
            "import pty, sys; sys.exit(pty.spawn(sys.argv[1:]) != 0)",
        ])
        .arg(roost_binary().unwrap())
        .args(line.split(' '))
        .env("ROOST_DATA", file().ca.parent().unwrap())
        .env("NO_COLOR", "1")
        .env_remove("ROOST_CONNECTION_STRING")
        .env_remove("ROOST_CA")
        .stdin(Stdio::null())
        .output()
        .await
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    let text = String::from_utf8(output.stdout).unwrap();
    Vec::from_iter(text.split_whitespace()).join(" ")
}

#[tokio::test]
async fn an_update_keeps_the_fields_that_it_does_not_name() {
    piped("device create cli-update-gateway --edge").await;
    let created =
        document("device create cli-update --parent cli-update-gateway --reason new").await;
    let update =
        async |options: &str| document(&format!("device update cli-update {options}")).await;
    for options in ["--edge", "--status disabled", "--no-edge"] {
        let updated = update(options).await;
        for field in ["authentication", "parentScopes", "statusReason"] {
            assert_eq!(updated[field], created[field], "{options}");
        }
        assert_eq!(updated["capabilities"]["iotEdge"], options != "--no-edge");
    }
    assert_eq!(update("--no-parent").await["parentScopes"], json!([]));
    assert_eq!(
        update("--parent cli-update-gateway").await["deviceScope"],
        created["deviceScope"]
    );

    refused("device update cli-update", "nothing to change").await;
    refused(
        "device update cli-update --no-secondary-thumbprint",
        "no primary thumbprint",
    )
    .await;
    let first = "1".repeat(40);
    let second = "2".repeat(40);
    update(&format!("--thumbprint {first}")).await;
    let updated = update(&format!("--secondary-thumbprint {second}")).await;
    assert_eq!(
        updated["authentication"]["x509Thumbprint"],
        json!({"primaryThumbprint": first, "secondaryThumbprint": second})
    );
    let updated = update("--generate-keys").await;
    assert_eq!(updated["authentication"]["type"], "sas");
    assert_eq!(updated["status"], "disabled");
    assert_eq!(document("device subscriptions cli-update").await, json!([]));
    piped("device delete cli-update cli-update-gateway").await;
}

#[tokio::test]
async fn a_terminal_shows_the_whole_identity_and_keys_only_on_request() {
    piped("device create cli-shown --edge").await;
    piped("device create cli-shown-child --parent cli-shown").await;
    let shown = on_terminal("device show cli-shown").await;
    for part in [
        "last activity never",
        "IoT Edge yes",
        "children cli-shown-child",
    ] {
        assert!(shown.contains(part), "{part}: {shown}");
    }
    assert!(!shown.contains("SharedAccessKey"), "{shown}");
    let shown = on_terminal("device show cli-shown-child --keys").await;
    assert!(
        shown.contains("parent cli-shown") && shown.contains("SharedAccessKey"),
        "{shown}"
    );
    assert!(
        on_terminal("c2d purge cli-shown --yes")
            .await
            .contains("0 messages")
    );
    piped("c2d send cli-shown-child hello").await;
    assert!(
        on_terminal("c2d purge cli-shown-child --yes")
            .await
            .contains("1 message for")
    );
    piped("device delete cli-shown-child cli-shown").await;
}

#[tokio::test]
async fn a_deletion_names_an_unknown_device_and_deletes_the_others() {
    piped("device create cli-gone").await;
    let output = run(&["device", "delete", "cli-never", "cli-gone"], b"").await;
    assert!(!output.status.success());
    assert_eq!(output.stdout, b"deleted cli-gone\n");
    assert!(
        output
            .stderr
            .starts_with(b"error: cannot delete cli-never: ")
    );
    refused("device delete cli-gone", "cannot delete cli-gone").await;
}

#[tokio::test]
async fn modules_are_created_changed_and_deleted() {
    piped("device create cli-host").await;
    assert!(
        piped("module create cli-host camera")
            .await
            .contains("ModuleId=camera")
    );
    refused("module create cli-host camera", "(409)").await;
    // These are valid both as keys and as thumbprints.
    let [a, b, c, d] = ["A", "B", "C", "D"].map(|digit| digit.repeat(40));
    for (change, is_replaced) in [
        ("update cli-host --generate-keys", true),
        ("regenerate-key cli-host --key both", true),
        ("regenerate-key cli-host --key secondary", false),
        (
            &format!("update cli-host --primary-key {a} --secondary-key {b}"),
            true,
        ),
        (
            &format!("update cli-host --primary-key {c} --secondary-key {a}"),
            false,
        ),
        (&format!("update cli-host --thumbprint {d}"), true),
        (
            &format!("update cli-host --secondary-thumbprint {b}"),
            false,
        ),
        (&format!("update cli-host --thumbprint {c}"), false),
        ("update cli-host --x509-ca", true),
        ("update cli-host --x509-ca", false),
        ("update cli-host --reason serviced", false),
    ] {
        let keys = async || document("module show cli-host camera").await["authentication"].take();
        let before = keys().await;
        piped(&format!("device {change}")).await;
        assert_eq!(keys().await != before, is_replaced, "{change}");
    }
    piped(&format!("module update cli-host camera --thumbprint {a}")).await;
    piped("device update cli-host --generate-keys").await;
    assert_eq!(
        document("module show cli-host camera").await["authentication"]["type"],
        "sas"
    );
    piped("module update cli-host camera --x509-ca").await;
    piped("device update cli-host --generate-keys").await;
    for line in ["module list cli-host", "module show cli-host camera"] {
        assert!(piped(line).await.contains("certificateAuthority"), "{line}");
    }
    piped("module delete cli-host camera").await;
    refused("module show cli-host camera", "(404)").await;
    piped("device delete cli-host").await;
}

#[tokio::test]
async fn new_keys_for_a_stolen_device_remove_its_passwords() {
    piped("device create cli-plain --profile tasmota").await;
    for (change, is_removed) in [
        ("update cli-plain --generate-keys", true),
        ("regenerate-key cli-plain --key both", true),
        ("regenerate-key cli-plain --key primary", false),
        ("update cli-plain --x509-ca", false),
    ] {
        piped("device password cli-plain").await;
        piped("device password cli-plain --key secondary").await;
        piped(&format!("device {change}")).await;
        let login: Value = owner(0)
            .call(Method::GET, "/devices/cli-plain/mqtt", None)
            .await
            .unwrap();
        assert_eq!(login["profile"], "tasmota");
        for field in ["primaryPassword", "secondaryPassword"] {
            assert_eq!(login[field], !is_removed, "{change}");
        }
    }
    piped("device delete cli-plain").await;
}

#[tokio::test]
async fn consumer_groups_are_created_listed_and_deleted() {
    let created = piped("consumer-group create cli-group CLI-GROUP").await;
    assert_eq!(created, "created cli-group\nCLI-GROUP already exists\n");
    assert!(piped("consumer-group list").await.contains("cli-group\n"));
    piped("consumer-group delete cli-group").await;
    refused("consumer-group delete cli-group", "404").await;
    refused("consumer-group delete $Default", "cannot be deleted").await;
}

#[tokio::test]
async fn text_has_no_existing_keys_and_no_keys_removes_all() {
    let _guard = POLICIES.lock().await;
    piped("device create cli-no-keys").await;
    piped("module create cli-no-keys m").await;
    piped("policy create cli-no-keys --permissions ServiceConnect").await;
    let key = |document: Value, pointer: &str| {
        let key = document.pointer(pointer).and_then(Value::as_str);
        key.unwrap().to_owned()
    };
    let pointer = "/authentication/symmetricKey/secondaryKey";
    let device = key(document("device show cli-no-keys").await, pointer);
    let module = key(document("module show cli-no-keys m").await, pointer);
    let policy = key(document("policy show cli-no-keys").await, "/secondaryKey");
    for (line, key) in [
        ("device show cli-no-keys --json", &device),
        ("module list cli-no-keys --json", &module),
        ("policy show cli-no-keys --json", &policy),
    ] {
        assert!(piped(line).await.contains(key), "{line}");
        let shown = piped(&format!("{line} --no-keys")).await;
        assert!(
            shown.contains("cli-no-keys") && !shown.contains(key),
            "{shown}"
        );
    }
    for (line, key) in [
        ("device show cli-no-keys", &device),
        ("module show cli-no-keys m", &module),
        ("policy show cli-no-keys", &policy),
    ] {
        assert!(!piped(line).await.contains(key), "{line}");
        assert!(
            piped(&format!("{line} --keys")).await.contains(key),
            "{line}"
        );
    }
    for (line, key) in [
        ("device list", &device),
        ("device update cli-no-keys --reason serviced", &device),
        ("device regenerate-key cli-no-keys --key primary", &device),
        ("device regenerate-key cli-no-keys --key swap", &device),
        ("module list cli-no-keys", &module),
        ("policy update cli-no-keys --rights RegistryRead", &policy),
        ("policy rotate-key cli-no-keys primary", &policy),
    ] {
        assert!(!piped(line).await.contains(key), "{line}");
    }
    let listed = piped("device list --json --no-keys").await;
    assert!(listed.contains(r#""primaryKey":null"#) && !listed.contains(r#""primaryKey":""#));
    assert!(
        piped("device show cli-no-keys --no-keys")
            .await
            .contains("IoT Edge")
    );
    piped("policy rm cli-no-keys").await;
    piped("device rm cli-no-keys").await;
}

#[tokio::test]
async fn devices_are_listed_by_a_condition_in_the_order_of_their_ids() {
    piped("device create cli-where-c cli-where-a cli-where-b").await;
    for id in ["cli-where-c", "cli-where-a"] {
        piped(&format!(r#"twin update {id} --tags {{"cliWhere":1}}"#)).await;
    }
    assert_eq!(
        on_terminal("device ls --where tags.cliWhere=1").await,
        "device status connection authentication last activity \
         cli-where-a enabled Disconnected sas never cli-where-c enabled Disconnected sas never"
    );
    for (limit, has_more) in [(1, true), (2, false)] {
        let shown = on_terminal(&format!(
            "device ls --where tags.cliWhere=1 --limit {limit}"
        ))
        .await;
        assert_eq!(shown.contains("more devices match"), has_more, "{shown}");
        assert_eq!(shown.contains("cli-where-c"), !has_more, "{shown}");
    }
    let twin = document("device list --where deviceId='cli-where-a'").await;
    assert_eq!(twin["tags"], json!({"cliWhere": 1}));
    assert_eq!(piped("device list --where tags.cliWhere=2").await, "");
    refused("device list --where cliWhere=1", "cliWhere=1\n^").await;
    piped("device delete cli-where-a cli-where-b cli-where-c").await;
}

#[tokio::test]
async fn a_header_is_in_lower_case_on_a_terminal_and_as_released_in_a_pipe() {
    assert!(on_terminal("lag").await.starts_with("group unread"));
    assert!(piped("lag").await.starts_with("GROUP"));
}

#[tokio::test]
async fn a_backup_or_an_export_replaces_only_its_own_kind() {
    let folder = crate::fixture::scratch("cli-replaces");
    std::fs::create_dir_all(&folder).unwrap();
    let file = folder.join("backup.key");
    piped("device create cli-replaces").await;
    for command in ["backup --no-events --no-files", "export"] {
        std::fs::write(&file, "a secret").unwrap();
        let line = format!("{command} {}", file.display());
        refused(&line, "it exists and is not").await;
        assert_eq!(std::fs::read(&file).unwrap(), b"a secret");
        piped(&format!("{line} --force")).await;
        piped(&line).await;
    }
    piped("device delete cli-replaces").await;
}
