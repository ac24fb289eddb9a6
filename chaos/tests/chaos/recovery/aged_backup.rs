//! Time passes and the hub changes between a backup and its restore.

use anyhow::ensure;
use reqwest::Method;
use roost_chaos::harness::until;

use crate::recovery::hub::{Hub, WAIT_TIMEOUT, get};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_keeps_aged_data_and_jobs_and_reapplies_configurations() -> anyhow::Result<()> {
    let mut hub = Hub::new("aged-backup", 1).await?;
    let [file, partial] = ["hub.backup", "partial.backup"].map(|name| hub.file(name));
    let operator = hub.fleet.operator(1);
    let owner = hub.fleet.service(1)?;
    let run = async |line: &str| operator.run(&Vec::from_iter(line.split(' '))).await;
    let upload = owner.authorized(Method::PUT, "/admin/files/aged");
    upload.body("kept").send().await?.error_for_status()?;
    run("job create open --method reboot --for 30s --where tags.floor=1").await?;
    run("hub set files.max_age=30s").await?;
    operator.run(&["backup", &file]).await?;

    println!("a partial backup is reported");
    operator.run(&["backup", &partial, "--no-files"]).await?;
    let output = hub.roost(&["backup", "verify", &partial]).await?;
    assert!(
        output.contains("is partial") && output.contains("\n  left out"),
        "{output}"
    );

    println!("a device is configured and disabled after the backup");
    run(r#"configuration create base --content {"b":2} --where tags.floor=1"#).await?;
    until_shown(&hub, "/twins/lamp-1", r#""b":2"#).await?;
    let mut lamp = get(&owner, "/devices/lamp-1").await?;
    lamp["status"] = "disabled".into();
    let update = owner.authorized(Method::PUT, "/devices/lamp-1").json(&lamp);
    update
        .header("If-Match", "*")
        .send()
        .await?
        .error_for_status()?;
    let output = operator
        .run(&["restore", &file, "--device", "lamp-1", "--force"])
        .await?;
    assert!(output.contains("restored lamp-1"), "{output}");
    until_shown(&hub, "/twins/lamp-1", r#""b":2"#).await?;

    println!("the job and the file expire in the original hub, but not in the restored one");
    until_shown(&hub, "/jobs/v2/open", r#""status":"completed""#).await?;
    hub.fleet.kill(1)?;
    hub.fleet.erase(1)?;
    let config = hub.file("node-1.toml");
    let output = hub.roost(&["restore", &file, "--config", &config]).await?;
    assert!(output.contains("files expire at"), "{output}");
    hub.set(1, &["CLUSTER__CLOCK_SETTLE=0s"]);
    hub.start(1..=1).await?;
    until_logged(&hub, "grace period").await?;
    // While this job expires, the coordinator and the file sweep run several times.
    run("job create probe --method reboot --for 3s --where tags.floor=1").await?;
    until_shown(&hub, "/jobs/v2/probe", r#""status":"completed""#).await?;
    let owner = hub.fleet.service(1)?;
    let download = owner.authorized(Method::GET, "/admin/files/aged");
    assert_eq!(download.send().await?.text().await?, "kept");
    run("job resume open").await?;
    let job = get(&owner, "/jobs/v2/open").await?;
    assert!(
        job["maxExecutionTimeInSeconds"].as_u64() > Some(30),
        "{job}"
    );
    Ok(())
}

async fn until_shown(hub: &Hub, path: &str, text: &str) -> anyhow::Result<()> {
    let owner = hub.fleet.service(1)?;
    until(text, WAIT_TIMEOUT, async || {
        let document = get(&owner, path).await?.to_string();
        ensure!(document.contains(text), "{document}");
        Ok(())
    })
    .await
}

async fn until_logged(hub: &Hub, text: &str) -> anyhow::Result<()> {
    until(text, WAIT_TIMEOUT, async || {
        hub.fleet
            .log(1)
            .contains(text)
            .then_some(())
            .ok_or("not logged")
    })
    .await
}
