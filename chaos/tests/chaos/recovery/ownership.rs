//! Wrong paths and missing mounts must not lose a file.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use roost_chaos::harness::until;
use rustix::process::Signal;

use crate::recovery::files::{blocks, until_blocks};
use crate::recovery::hub::{Hub, WAIT_TIMEOUT};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn files_survive_a_missing_data_mount_a_foreign_cluster_and_a_restore() -> anyhow::Result<()>
{
    let mut hub = Hub::new("owned-files", 1).await?;
    let before = hub.contents(1).await?;
    let backup = hub.file("hub.backup");
    hub.fleet.operator(1).run(&["backup", &backup]).await?;
    let snapshot = hub.file("snapshot");
    hub.fleet.signal(1, Signal::STOP)?;
    assert!(
        Command::new("cp")
            .arg("-r")
            .arg(hub.fleet.data(1))
            .arg(&snapshot)
            .status()?
            .success()
    );
    hub.fleet.signal(1, Signal::CONT)?;
    assert!(
        hub.upload(1, "newer-than-the-backup", 10)
            .await?
            .is_success()
    );
    hub.fleet.kill(1)?;
    let data = hub.fleet.data(1);
    let disk = PathBuf::from(hub.file("file-disk"));
    let on_disk = format!("FILES__DIR={}", disk.display());
    fs::rename(data.join("files"), &disk)?;
    let stored = blocks(&disk);

    println!("the data folder is rolled back to a snapshot of the running node");
    hub.fleet.erase(1)?;
    fs::rename(snapshot, &data)?;
    hub.set(1, &[&on_disk]);
    hub.start(1..=1).await?;
    let has_warned = async || {
        hub.fleet
            .log(1)
            .contains("keeping uploads")
            .then_some(())
            .ok_or("not logged")
    };
    until("the warning about the newer file", WAIT_TIMEOUT, has_warned).await?;
    assert_eq!(blocks(&disk), stored);
    hub.fleet.kill(1)?;

    println!("the data folder is missing, or swapped with the folder of files");
    let unmounted = hub.file("unmounted");
    fs::rename(&data, &unmounted)?;
    for (setting, cause) in [
        (&on_disk, "hub 0 on node 1 of cluster"),
        (&format!("FILES__DIR={unmounted}"), "swapped"),
    ] {
        hub.set(1, &[setting]);
        hub.fleet.start(1, [1])?;
        hub.until_failed(1, cause).await?;
        assert!(!data.exists());
    }

    println!("the data folder is another program's");
    hub.set(1, &[]);
    for name in ["staging", "replacement", "log"] {
        fs::create_dir_all(data.join(name).join("precious"))?;
        hub.fleet.start(1, [1])?;
        hub.until_failed(1, "belongs to no node").await?;
        fs::remove_dir(data.join(name).join("precious"))?;
        hub.fleet.erase(1)?;
    }

    println!("another cluster is pointed at the files");
    hub.start(1..=1).await?;
    hub.fleet.kill(1)?;
    hub.set(1, &[&on_disk]);
    hub.fleet.start(1, [1])?;
    hub.until_failed(1, "not those of hub 0").await?;
    assert_eq!(blocks(&disk), stored);

    println!("a restore adopts them, and frees only what its own rows have named");
    hub.fleet.erase(1)?;
    let config = hub.fleet.configure(1, [1])?;
    fs::write(
        &config,
        fs::read_to_string(&config)? + &format!("[files]\ndir = {disk:?}\n"),
    )?;
    hub.roost(&["restore", &backup, "--config", &config.to_string_lossy()])
        .await?;
    hub.start(1..=1).await?;
    hub.assert_contents(1, &before).await?;
    assert_eq!(blocks(&disk), stored);
    let delete = hub
        .fleet
        .service(1)?
        .authorized(reqwest::Method::DELETE, "/admin/files/lamp-2/tür.log");
    delete.send().await?.error_for_status()?;
    until_blocks(&disk, stored.len() - 1).await
}
