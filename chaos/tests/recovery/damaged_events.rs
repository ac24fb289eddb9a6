//! A damaged block of old events is repaired from another replica, while its node runs.

use std::fs;
use std::os::unix::fs::FileExt as _;

use anyhow::Context as _;

use crate::hub::Hub;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_damaged_block_of_events_is_repaired_while_its_node_runs() -> anyhow::Result<()> {
    let mut hub = Hub::small("damaged-events", 3).await?;
    for _ in 0..8 {
        let body = Vec::from_iter((0..200_000).map(|_| rand::random::<u8>()));
        hub.post_event(1, &body).await?;
    }

    println!("a restore sends node 3 snapshots, whose files have the events of one partition each");
    let backup = hub.file("backup");
    hub.fleet.operator(1).run(&["backup", &backup]).await?;
    for node in 1..=3 {
        hub.fleet.kill(node)?;
        hub.fleet.erase(node)?;
    }
    let config = hub.fleet.configure(1, 1..=3)?.display().to_string();
    hub.roost(&["restore", &backup, "--config", &config])
        .await?;
    hub.start(1..=3).await?;

    let files = fs::read_dir(hub.fleet.data(3).join("state"))?.flatten();
    let largest = files.max_by_key(|file| file.metadata().map_or(0, |file| file.len()));
    let path = largest.context("node 3 has no files")?.path();
    let file = fs::File::options().write(true).open(&path)?;
    for offset in (100_000..1_500_000).step_by(200_000) {
        file.write_all_at(b"damage", offset)?;
    }
    drop(file);

    println!("the background comparison or `verify` finds the damage");
    let operator = hub.fleet.operator(1);
    let verified = format!("{:?}", operator.run(&["cluster", "verify"]).await);
    println!("{verified}");
    assert!(!verified.contains("no answer"), "{verified}");
    hub.until_logged(3, "a damaged file of events is repaired")
        .await?;
    operator.run(&["cluster", "verify"]).await?;
    assert!(hub.fleet.log(3).contains(&*path.to_string_lossy()));
    assert_eq!(hub.fleet.ended(3)?, None);
    hub.wait_until_healthy(1..=3).await
}
