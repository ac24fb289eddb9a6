//! Parts of a backup are restored while the hub serves.

use std::fs;

use anyhow::ensure;
use reqwest::Method;
use serde_json::{Value, json};

use crate::recovery::hub::{Hub, device, get};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mistakes_are_undone_without_undoing_revocations() -> anyhow::Result<()> {
    let hub = Hub::new("undo", 1).await?;
    run(&hub, "device create gateway --edge").await?;
    run(&hub, "device create child --parent gateway").await?;
    let login = json!({"primaryPassword": "correct horse battery"});
    let owner = hub.fleet.service(1)?;
    owner
        .call::<serde_json::Value>(Method::PUT, "/devices/child/mqtt", Some(&login))
        .await?;
    run(&hub, r#"twin update lamp-2 --tags {"wing":"north"}"#).await?;
    upload(&hub, &"first".repeat(100_000)).await?;
    run(&hub, "backup FILE").await?;

    restore(&hub, "--list devices", "gateway").await?;
    restore(&hub, "--list files", "notes").await?;
    for (options, cause) in [
        ("--force", "required"),
        ("--cluster --dry-run", "cannot be used with"),
        ("--where connectionState='Connected'", "may use only"),
        ("--where tags.wing='west'", "no device in the backup"),
        ("--file absent", "has no file absent"),
    ] {
        let error = restore(&hub, options, "").await.unwrap_err();
        assert!(error.to_string().contains(cause), "{error}");
    }
    Box::pin(undo_deletion(&hub)).await?;
    Box::pin(undo_twin_update(&hub)).await?;
    Box::pin(undo_file_changes(&hub)).await
}

async fn undo_deletion(hub: &Hub) -> anyhow::Result<()> {
    let before = identities(hub).await?;
    for id in ["gateway", "child", "lamp-1"] {
        run(hub, &format!("device delete {id}")).await?;
    }
    restore(hub, "--where *", "child stays deleted").await?;
    restore(hub, "--missing --dry-run", " 6 creations").await?;
    restore(hub, "--missing --where deviceId='child'", " 1 creation,").await?;
    restore(hub, "--missing", "create lamp-1/dimmer").await?;
    assert_eq!(identities(hub).await?, before);
    restore(
        hub,
        "--where * --force",
        " 0 creations, 0 updates, 0 warnings",
    )
    .await
}

async fn undo_twin_update(hub: &Hub) -> anyhow::Result<()> {
    let owner = hub.fleet.service(1)?;
    let before = device(&owner, 2).await?;
    let mistake = r#"--tags {"wing":"south"} --desired {"wrong":1}"#;
    for id in ["lamp-2", "lamp-3"] {
        run(hub, &format!("twin update {id} {mistake}")).await?;
    }
    run(
        hub,
        "device update lamp-2 --status disabled --generate-keys",
    )
    .await?;
    let revoked = get(&owner, "/devices/lamp-2").await?;

    restore(
        hub,
        "--where tags.wing='north' --only twins",
        "lamp-2: tags, desired",
    )
    .await?;
    restore(
        hub,
        "--where tags.wing='north'",
        "keeps its new credentials",
    )
    .await?;
    for (path, wrong) in [("/twins/lamp-2", Value::Null), ("/twins/lamp-3", json!(1))] {
        assert_eq!(
            get(&owner, path).await?["properties"]["desired"]["wrong"],
            wrong
        );
    }
    let after = get(&owner, "/devices/lamp-2").await?;
    assert_eq!(after["status"], "disabled");
    assert_eq!(after["authentication"], revoked["authentication"]);

    restore(hub, "--device lamp-2 --force", "restored lamp-2").await?;
    assert_eq!(device(&owner, 2).await?, before);
    Ok(())
}

async fn undo_file_changes(hub: &Hub) -> anyhow::Result<()> {
    let before = run(hub, "files get notes -").await?;
    run(hub, "files delete notes").await?;
    restore(hub, "--file notes --dry-run", "would create").await?;
    restore(hub, "--file notes", "restored notes").await?;
    restore(hub, "--file notes", "is unchanged").await?;
    upload(hub, "second").await?;
    let error = restore(hub, "--file notes", "")
        .await
        .expect_err("a newer file needs --force");
    assert!(error.to_string().contains("another version"), "{error}");
    restore(hub, "--file notes --force", "restored notes").await?;
    assert_eq!(run(hub, "files get notes -").await?, before);
    Ok(())
}

async fn upload(hub: &Hub, content: &str) -> anyhow::Result<()> {
    let path = hub.file("notes");
    fs::write(&path, content)?;
    hub.fleet
        .operator(1)
        .run(&["files", "put", &path, "--force"])
        .await?;
    Ok(())
}

/// Returns the sorted lines of an export, without the fields that hold versions.
async fn identities(hub: &Hub) -> anyhow::Result<Vec<String>> {
    let mut lines = Vec::new();
    for line in run(hub, "export -").await?.lines() {
        let mut line: Value = serde_json::from_str(line)?;
        for field in ["eTag", "twinETag", "properties"] {
            line[field] = Value::Null;
        }
        lines.push(line.to_string());
    }
    lines.sort();
    Ok(lines)
}

async fn restore(hub: &Hub, options: &str, expected: &str) -> anyhow::Result<()> {
    let output = run(hub, &format!("restore FILE {options}")).await?;
    ensure!(output.contains(expected), "{options}: {output}");
    Ok(())
}

/// Runs a command line in which `FILE` stands for the backup.
async fn run(hub: &Hub, line: &str) -> anyhow::Result<String> {
    let file = hub.file("hub.backup");
    let args = Vec::from_iter(
        line.split(' ')
            .map(|word| if word == "FILE" { file.as_str() } else { word }),
    );
    hub.fleet.operator(1).run(&args).await
}
