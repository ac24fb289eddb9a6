//! A device that uses the unmodified Python SDK to connect to the hub's floating IP.

use std::fs::File;
use std::process::Stdio;
use std::sync::Arc;

use anyhow::Context;
use parking_lot::Mutex;
use serde_json::Value;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{Child, Command};
use tokio::task::spawn_blocking;

use crate::harness::{DeviceCredential, python, until};
use crate::nemesis::moves::site::{Site, WAIT_TIMEOUT};

const PROGRAM: &str = include_str!("../../../mixed/sdk.py");

#[derive(Debug)]
pub(super) struct SdkDevice {
    process: Child,
    /// The numbers of its acknowledged messages.
    acked: Arc<Mutex<Vec<u64>>>,
}

impl SdkDevice {
    pub(super) async fn start(site: &Site, device: &DeviceCredential) -> anyhow::Result<SdkDevice> {
        let folder = site.fleet.folder();
        let mut process = Command::new(spawn_blocking(python).await??)
            .args(["-c", PROGRAM])
            .arg(folder.join("ca.pem"))
            .args([
                "0.1",
                &format!(
                    "{};GatewayHostName={}",
                    device.connection_string(),
                    site.address()
                ),
            ])
            .env("PYTHONDONTWRITEBYTECODE", "1")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(File::create(folder.join("sdk.log"))?)
            .kill_on_drop(true)
            .spawn()
            .context("cannot start Python")?;
        let mut lines = BufReader::new(process.stdout.take().context("no output")?).lines();
        let acked = Arc::<Mutex<Vec<u64>>>::default();
        let recorded = Arc::clone(&acked);
        tokio::spawn(async move {
            while let Ok(Some(line)) = lines.next_line().await {
                let line: Value = serde_json::from_str(&line).unwrap_or_default();
                recorded
                    .lock()
                    .extend(line["sent"].as_u64().filter(|_| line["why"] == ""));
            }
        });
        Ok(SdkDevice { process, acked })
    }

    pub(super) async fn wait_for_progress(&self) -> anyhow::Result<()> {
        let before = self.acked.lock().len();
        let has_more = async || {
            (self.acked.lock().len() > before)
                .then_some(())
                .ok_or("none yet")
        };
        until(
            "an acknowledgement for the SDK's device",
            WAIT_TIMEOUT,
            has_more,
        )
        .await
    }

    /// Returns the numbers of its acknowledged messages.
    pub(super) async fn finish(mut self) -> anyhow::Result<Vec<u64>> {
        self.process.kill().await?;
        Ok(self.acked.lock().clone())
    }
}
