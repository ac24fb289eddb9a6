//! Devices that use the unmodified Python SDK from PyPI, in a separate process.

use std::collections::BTreeMap;
use std::fs::File;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use roost_model::DeviceId;
use serde::Deserialize;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::Instant;

use super::journal::Outcome;
use super::ledger::{Delivery, Ledger};
use super::stage::{Stage, wait_until_after};
use crate::harness::{Fleet, ServiceClient, python};

const PROGRAM: &str = include_str!("sdk.py");
/// The interval between messages of a device.
const SEND_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Debug)]
pub(super) struct SdkDevices {
    process: Child,
    stdin: ChildStdin,
    stdout: Lines<BufReader<ChildStdout>>,
    ledgers: BTreeMap<String, Arc<Ledger>>,
    /// When each device sent its unacknowledged message.
    in_flight: BTreeMap<String, (u64, Instant)>,
}

/// A line of the process's output. Exactly one optional field is set.
#[derive(Debug, Deserialize)]
struct Line {
    #[serde(default)]
    device: String,
    sends: Option<u64>,
    sent: Option<u64>,
    /// The failure reason, or empty if the message was acknowledged.
    #[serde(default)]
    why: String,
    message: Option<String>,
    method: Option<String>,
}

impl SdkDevices {
    /// Creates `count` devices and connects them to the nodes round-robin. Returns `None` if `count` is zero.
    ///
    /// # Errors
    /// There is no Python with the SDK, or the registry cannot be used.
    pub(super) async fn start(
        fleet: &Fleet,
        owner: &ServiceClient,
        nodes: u64,
        count: usize,
    ) -> anyhow::Result<Option<Self>> {
        if count == 0 {
            return Ok(None);
        }
        let python = spawn_blocking(python).await??;
        let mut ledgers = BTreeMap::new();
        let mut strings = Vec::new();
        for (number, node) in (0..count).zip((1..=nodes).cycle()) {
            let device: DeviceId = format!("sdk-{number}").parse()?;
            let credential = owner.create_device(&device).await?;
            // `GatewayHostName` changes the address that the SDK connects to, but not the packets that it sends.
            let gateway = fleet.mqtt_address(node).ip();
            let text = credential.connection_string();
            strings.push(format!("{text};GatewayHostName={gateway}"));
            ledgers.insert(device.to_string(), Arc::new(Ledger::new(device, 0)));
        }
        let mut process = Command::new(python)
            .args(["-c", PROGRAM])
            .arg(fleet.folder().join("ca.pem"))
            .arg(SEND_INTERVAL.as_secs_f64().to_string())
            .args(strings)
            .env("PYTHONDONTWRITEBYTECODE", "1")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(File::create(fleet.folder().join("sdk.log"))?)
            .kill_on_drop(true)
            .spawn()
            .context("cannot start Python")?;
        let stdin = process.stdin.take().context("no input")?;
        let stdout = process.stdout.take().context("no output")?;
        Ok(Some(Self {
            process,
            stdin,
            stdout: BufReader::new(stdout).lines(),
            ledgers,
            in_flight: BTreeMap::new(),
        }))
    }

    pub(super) fn ledgers(&self) -> Vec<Arc<Ledger>> {
        self.ledgers.values().cloned().collect()
    }

    /// Records the process's output until the workload has drained.
    pub(super) async fn run(mut self, mut stage: watch::Receiver<Stage>) {
        let mut working = stage.clone();
        let mut is_draining = false;
        loop {
            tokio::select! {
                line = self.stdout.next_line() => match line {
                    Ok(Some(line)) => self.record(&line),
                    _ => break,
                },
                () = wait_until_after(&mut working, Stage::Work), if !is_draining => {
                    // If the process has exited, EOF on its output ends the loop.
                    let _ = self.stdin.write_all(b"rest\n").await;
                    is_draining = true;
                }
                () = wait_until_after(&mut stage, Stage::Drain) => break,
            }
        }
        drop(self.stdin);
        let _ = self.process.wait().await;
        for (device, (number, started_at)) in self.in_flight {
            let outcome = Outcome::Unknown("no response until the end".to_owned());
            if let Some(ledger) = self.ledgers.get(&device) {
                ledger.telemetry.record(number, started_at, outcome);
            }
        }
    }

    fn record(&mut self, line: &str) {
        let line = serde_json::from_str::<Line>(line);
        let Ok(line) = line else { return };
        let Some(ledger) = self.ledgers.get(&line.device) else {
            return;
        };
        if let Some(number) = line.sends {
            self.in_flight.insert(line.device, (number, Instant::now()));
        } else if let Some(number) = line.sent {
            let started_at = self.in_flight.remove(&line.device);
            let started_at = started_at.map_or_else(Instant::now, |(_, started_at)| started_at);
            let outcome = if line.why.is_empty() {
                Outcome::Acked(())
            } else {
                Outcome::Unknown(line.why)
            };
            ledger.telemetry.record(number, started_at, outcome);
        } else if let Some(id) = line.message {
            // The SDK does not expose which connection delivered a message.
            let delivery = Delivery { id, connection: 0 };
            ledger.sent.lock().messages.push(delivery);
        } else if let Some(id) = line.method {
            ledger.sent.lock().runs.push(id);
        }
    }
}
