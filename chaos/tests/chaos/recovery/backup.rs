use std::fs::{self, File};
use std::path::Path;
use std::process::Stdio;

use anyhow::Context;
use rand::rngs::StdRng;
use rand::{Rng as _, SeedableRng as _};
use reqwest::Method;
use roost_chaos::harness::until;
use serde_json::{Value, json};

use crate::recovery::hub::{Hub, PARTITIONS, WAIT_TIMEOUT, device, get};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_hub_is_restored_from_its_backup_on_a_different_number_of_nodes()
-> anyhow::Result<()> {
    // With five nodes, no single node has a replica of every partition.
    let mut hub = Hub::new("restored", 5).await?;
    let file = hub.file("hub.backup");
    let key = hub.file("backup.key");
    let config = hub.file("node-1.toml");
    let operator = hub.fleet.operator(5);
    operator
        .run(&["policy", "rotate-key", "service", "primary"])
        .await?;
    let _connected = hub.send(2, b"kept").await?;
    let before = hub.contents(1).await?;
    let public = hub.roost(&["backup", "key", &key]).await?;
    operator
        .run(&["backup", &file, "--encrypt-to", &public])
        .await?;
    let output = hub
        .roost(&["backup", "verify", &file, "--key", &key])
        .await?;
    assert!(output.contains("events        48"), "{output}");

    // A reader advances past the end of the backup, and then all nodes lose their data.
    hub.send(1, b"lost").await?;
    let ahead = hub.fleet.service(1)?.end_of(0).await?;
    for id in 1..=5 {
        hub.fleet.kill(id)?;
        hub.fleet.erase(id)?;
    }

    hub.fleet.configure(1, 1..=4)?;
    hub.roost(&["restore", &file, "--key", &key, "--config", &config])
        .await?;
    hub.fleet.start(1, 1..=4)?;
    hub.fleet.until_ready(1).await?;
    for id in 2..=4 {
        hub.fleet.start(id, 1..=4)?;
    }
    hub.wait_until_healthy(1..=4).await?;
    hub.assert_contents(4, &before).await?;

    // The reader resumes after the skipped sequence numbers, and gets every new event. Devices use their old keys.
    let reader = hub.fleet.service(3)?;
    let page = reader
        .page(0, &format!("from=sequence&value={ahead}"))
        .await?;
    assert_eq!(page.next_sequence_number, reader.end_of(0).await?);
    hub.send(2, b"new").await?;
    let new = reader.events(0, ahead).await?;
    assert_eq!(new.len() as u64 * 3, ahead);
    assert_eq!(new[0].body()?, b"new");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_hubs_are_restored_in_a_different_order_under_a_new_cluster_key() -> anyhow::Result<()>
{
    let mut hub = Hub::new("two-hubs", 1).await?;
    let [first, second, config] =
        ["first.backup", "second.backup", "node-1.toml"].map(|name| hub.file(name));
    let owner = hub.create_second_hub().await?;
    let service = hub.fleet.service_as(1, &owner)?;
    let namesake = [service.create_device(&"lamp-0".parse()?).await?];
    hub.send_from(&namesake, 1, b"kept").await?;
    let before = hub.contents(1).await?;

    // One backup goes through standard output and standard input.
    let operator = hub.fleet.operator(1);
    let via = hub.fleet.mqtt_address(1).ip().to_string();
    let piped = ["backup", "-", "--via", &via];
    fs::write(&first, operator.pipe(&piped, Stdio::null()).await?)?;
    let of_second = operator.clone().with_connection_string(&owner);
    of_second.run(&["backup", &second]).await?;
    hub.fleet.kill(1)?;
    hub.fleet.erase(1)?;

    let twice = ["restore", &first, &first, "--config", &config];
    hub.assert_fails(&twice, "has the name or alias fleet.example.com")
        .await?;
    let left = fs::read_dir(hub.fleet.data(1))?.count();
    assert_eq!(left, 1, "only the lock file");
    let both = ["restore", &second, "-", "--config", &config];
    operator.pipe(&both, File::open(&first)?.into()).await?;
    hub.fleet.start(1, [1])?;
    hub.fleet.until_ready(1).await?;

    // Neither the old cluster key nor an owner has rights over the cluster.
    let old = hub.cluster_operator(1);
    let recover = ["policy", "recover", "--cluster", "--config", &config];
    hub.cluster_key = Some(hub.roost(&recover).await?.trim().to_owned());
    hub.wait_until_healthy(1..=1).await?;
    for refused in [old, operator, of_second] {
        assert!(refused.verify().await.is_err());
    }
    hub.assert_contents(1, &before).await?;
    hub.send_from(&namesake, 1, b"new").await?;
    let events = hub.fleet.service_as(1, &owner)?.events(0, 0).await?;
    assert_eq!(events.len(), 2);
    assert_eq!(events[0].body()?, b"kept");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_resumes_after_its_node_is_killed() -> anyhow::Result<()> {
    let mut hub = Hub::new("resumed", 1).await?;
    // Send more data than the socket buffers hold, so that the kill truncates a response.
    for round in 0..8 {
        let mut body = vec![0; 200_000];
        StdRng::seed_from_u64(round).fill_bytes(&mut body);
        hub.send(1, &body).await?;
    }
    let before = hub.contents(1).await?;
    let file = hub.file("hub.backup");
    let config = hub.file("node-1.toml");
    let operator = hub.fleet.operator(1);
    let args = ["backup", &file, "--rate", "6MiB"];
    let kill = async {
        until(
            "a backup that has come to the events",
            WAIT_TIMEOUT,
            async || match fs::metadata(format!("{file}.part")) {
                Ok(part) if part.len() > 1 << 20 => Ok(()),
                part => Err(format!("{part:?}")),
            },
        )
        .await?;
        hub.fleet.kill(1)?;
        assert!(!Path::new(&file).exists());
        hub.start(1..=1).await
    };
    tokio::try_join!(operator.run(&args), kill)?;

    hub.fleet.kill(1)?;
    hub.fleet.erase(1)?;
    hub.roost(&["restore", &file, "--config", &config]).await?;
    hub.start(1..=1).await?;
    hub.assert_contents(1, &before).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restored_hub_has_its_configurations_and_its_unfinished_jobs_paused() -> anyhow::Result<()>
{
    let mut hub = Hub::new("jobs", 1).await?;
    let file = hub.file("hub.backup");
    let config = hub.file("node-1.toml");
    let operator = hub.fleet.operator(1);
    let floor = ["--where", "tags.floor = 1"];
    for args in [
        &["job", "create", "done", "--tags", r#"{"a":1}"#, "--wait"][..],
        &["job", "create", "open", "--method", "reboot"],
        &["configuration", "create", "base", "--content", r#"{"b":2}"#],
    ] {
        operator.run(&[args, &floor].concat()).await?;
    }
    operator.run(&["backup", &file]).await?;
    hub.fleet.kill(1)?;
    hub.fleet.erase(1)?;
    hub.roost(&["restore", &file, "--config", &config]).await?;
    hub.start(1..=1).await?;

    assert!(
        operator
            .run(&["job", "show", "open"])
            .await?
            .contains("paused")
    );
    let records = operator.run(&["job", "devices", "done"]).await?;
    assert_eq!(records.matches("completed").count(), 8, "{records}");
    until("the configuration", WAIT_TIMEOUT, async || {
        let explained = operator
            .run(&["configuration", "explain", "lamp-1"])
            .await?;
        anyhow::ensure!(explained.contains("properties.desired.b"), "{explained}");
        Ok(())
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_single_deleted_device_is_restored_from_a_backup() -> anyhow::Result<()> {
    let hub = Hub::new("one-device", 1).await?;
    let file = hub.file("hub.backup");
    let operator = hub.fleet.operator(1);
    let owner = hub.fleet.service(1)?;
    let before = device(&owner, 1).await?;
    operator.run(&["backup", &file]).await?;
    // The module's twin was never written before the backup.
    let version = |twin: Value| {
        twin["properties"]["desired"]["$version"]
            .as_u64()
            .context("no $version")
    };
    let later = json!({"properties": {"desired": {"tür": "later"}}});
    let mut seen = Vec::new();
    for path in ["/twins/lamp-1", "/twins/lamp-1/modules/dimmer"] {
        let twin = owner.call(Method::PATCH, path, Some(&later)).await?;
        seen.push((path, version(twin)?));
    }
    for id in ["lamp-1", "lamp-10"] {
        operator.run(&["device", "delete", id]).await?;
    }
    let unknown = ["restore", &file, "--device", "lamp-10", "--device", "lamp"];
    let refusal = format!("{:?}", operator.run(&unknown).await);
    assert!(refusal.contains("has no device lamp;"), "{refusal}");
    operator
        .run(&["restore", &file, "--device", "lamp-1"])
        .await?;
    assert_eq!(device(&owner, 1).await?, before);
    assert!(device(&owner, 10).await.is_err());
    for (path, seen) in seen {
        assert!(version(get(&owner, path).await?)? > seen, "{path}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failed_restore_reports_its_cause_and_leaves_no_data() -> anyhow::Result<()> {
    let mut hub = Hub::new("refused", 1).await?;
    let [file, bad, key, other, config] =
        ["hub.backup", "bad", "key", "other", "node-1.toml"].map(|name| hub.file(name));
    let operator = hub.fleet.operator(1);
    operator.run(&["backup", &file, "--no-events"]).await?;
    let public = hub.roost(&["backup", "key", &key]).await?;
    hub.assert_fails(&["backup", "key", &key], "already exists")
        .await?;
    hub.roost(&["backup", "key", &other]).await?;
    operator
        .run(&["backup", &bad, "--encrypt-to", &public])
        .await?;
    hub.assert_fails(&["backup", "verify", &bad], "it is encrypted")
        .await?;
    hub.assert_fails(
        &["backup", "verify", &bad, "--key", &other],
        "not encrypted to the key",
    )
    .await?;

    let restore = ["restore", &file, "--config", &config];
    hub.assert_fails(&restore, "already runs a node").await?;
    hub.fleet.kill(1)?;
    hub.assert_fails(&restore, "needs an empty folder").await?;
    hub.fleet.erase(1)?;
    let whole = fs::read(&file)?;
    let encrypted = fs::read(&bad)?;
    let flipped =
        |bytes: &[u8], at: usize| [&bytes[..at], &[bytes[at] ^ 4], &bytes[at + 1..]].concat();
    for (bytes, cause) in [
        (whole[..whole.len() - 1].to_vec(), "cut off"),
        (encrypted[..encrypted.len() - 1].to_vec(), "cut off"),
        (flipped(&whole, whole.len() - 100), "damaged"),
        (flipped(&encrypted, encrypted.len() - 100), "damaged"),
        (flipped(&whole, 13), "later release, or damaged"),
    ] {
        fs::write(&bad, bytes)?;
        hub.assert_fails(
            &["restore", &bad, "--key", &key, "--config", &config],
            cause,
        )
        .await?;
        assert_eq!(
            fs::read_dir(hub.fleet.data(1))?.count(),
            1,
            "only the lock file"
        );
    }

    hub.roost(&restore).await?;
    hub.start(1..=1).await?;
    hub.send(1, b"new").await?;
    let mut events = 0;
    for partition in 0..PARTITIONS {
        events += hub.fleet.service(1)?.events(partition, 0).await?.len();
    }
    assert_eq!(events, hub.devices.len());
    Ok(())
}
