//! Keeps a continuous backup during the scenario, with the script in `chaos/archive`.

use std::process::Stdio;

use anyhow::{Context as _, bail};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{Child, Command};

use super::report::Report;
use crate::harness::{Fleet, python, roost_binary};

#[derive(Debug)]
pub(super) struct Archive(Child);

impl Archive {
    /// Starts the continuous backup, and returns once its initial full backup is stored.
    pub(super) async fn start(fleet: &Fleet) -> anyhow::Result<Self> {
        let mut script = Command::new(tokio::task::spawn_blocking(python).await??)
            .args(["-B", concat!(env!("CARGO_MANIFEST_DIR"), "/archive")])
            .arg(roost_binary()?)
            .arg(fleet.folder())
            .arg(fleet.mqtt_address(1).ip().to_string())
            .envs(fleet.operator(1).environment())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true)
            .spawn()?;
        let output = script.stdout.take().context("no pipe")?;
        if BufReader::new(output).lines().next_line().await?.is_none() {
            let cause = script.wait_with_output().await?.stderr;
            bail!(
                "cannot start the archive: {}",
                String::from_utf8_lossy(&cause)
            );
        }
        Ok(Self(script))
    }

    /// Compares what the archive restores with the hub, which must be idle, and adds any difference to `report`.
    pub(super) async fn compare(mut self, report: &mut Report) -> anyhow::Result<()> {
        drop(self.0.stdin.take());
        let output = self.0.wait_with_output().await?;
        let message = String::from_utf8_lossy(&output.stderr);
        if output.status.success() {
            print!("{message}");
        } else {
            report.add_violations([format!("the archive does not restore the hub: {message}")]);
        }
        Ok(())
    }
}
