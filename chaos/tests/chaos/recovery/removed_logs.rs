//! A clean-up job or an incomplete copy takes away the `*.log` files of the Raft log.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use anyhow::Context as _;

use crate::recovery::files::files_below;
use crate::recovery::hub::Hub;

/// What `find -delete` and logrotate do to a file.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Damage {
    Remove,
    Rename,
    CopyTruncate,
}

impl Damage {
    pub(crate) const ALL: [Self; 3] = [Self::Remove, Self::Rename, Self::CopyTruncate];

    pub(crate) fn apply(self, file: &Path) -> std::io::Result<()> {
        let rotated = file.with_added_extension("1");
        match self {
            Self::Remove => fs::remove_file(file),
            Self::Rename => fs::rename(file, rotated),
            Self::CopyTruncate => {
                fs::copy(file, rotated).and_then(|_| File::create(file).map(drop))
            }
        }
    }

    /// Damages all `*.log` files of a node, and returns the newest one of its Raft log.
    fn apply_to_logs(self, hub: &Hub, node: u64) -> anyhow::Result<PathBuf> {
        let data = hub.fleet.data(node);
        let mut logs = files_below(&data);
        logs.retain(|file| file.extension().is_some_and(|end| end == "log"));
        logs.iter().try_for_each(|file| self.apply(file))?;
        logs.retain(|file| file.starts_with(data.join("log")));
        logs.pop().context("no log file")
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn running_nodes_rewrite_their_logs_and_stopped_ones_do_without() -> anyhow::Result<()> {
    let mut hub = Hub::small("rotated-logs", 3).await?;

    println!("each running node loses its log in another way, and reports it");
    let mut reports = Vec::new();
    for (node, damage) in (1..).zip(Damage::ALL) {
        let file = damage.apply_to_logs(&hub, node)?;
        reports.push((node, format!("emptied {} at node {node}", file.display())));
        hub.add_device(node).await?;
    }
    for (node, report) in reports {
        hub.until_logged(node, &report).await?;
        hub.until_status(&report).await?;
        hub.add_device(node).await?;
    }
    for node in 1..=3 {
        hub.fleet.kill(node)?;
    }
    hub.start(1..=3).await?;
    hub.check_devices(1).await?;

    println!("after a normal stop, the tables are enough");
    hub.add_device(1).await?;
    for (node, damage) in (1..).zip(Damage::ALL) {
        hub.stop(node).await?;
        damage.apply_to_logs(&hub, node)?;
    }
    hub.start(1..=3).await?;
    hub.until_logged(1, "has no *.log file").await?;
    hub.add_device(2).await?;
    hub.check_devices(3).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_killed_node_does_not_start_without_its_log_until_it_is_rescued() -> anyhow::Result<()> {
    let mut hub = Hub::small("lost-log", 1).await?;

    println!("the node names the file, and has all its data once that is back");
    for damage in [Damage::Rename, Damage::CopyTruncate] {
        hub.add_device(1).await?;
        hub.fleet.kill(1)?;
        let file = damage.apply_to_logs(&hub, 1)?;
        hub.fleet.start(1, [1])?;
        hub.until_failed(1, &file.to_string_lossy()).await?;
        fs::rename(file.with_added_extension("1"), file)?;
        hub.start(1..=1).await?;
        hub.check_devices(1).await?;
    }

    println!("neither a second start nor an inspection hides the loss");
    hub.fleet.kill(1)?;
    let file = Damage::Remove.apply_to_logs(&hub, 1)?;
    for cause in [&file.to_string_lossy(), "roost rescue"] {
        hub.fleet.start(1, [1])?;
        hub.until_failed(1, cause).await?;
    }
    let config = hub.file("node-1.toml");
    hub.roost(&["rescue", "--config", &config]).await?;
    hub.fleet.start(1, [1])?;
    hub.until_failed(1, "has lost acknowledged writes").await?;

    println!("a rescue keeps what was written before the lost file");
    hub.rescue_first_node(&[]).await?;
    hub.start(1..=1).await?;
    hub.add_device(1).await?;
    hub.check_devices(1).await
}
