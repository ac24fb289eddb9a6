//! Devices of the Python SDK, as they come from PyPI, in a process of their own.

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
use super::stage::{Stage, past};
use crate::harness::{Fleet, ServiceClient, python};

const PROGRAM: &str = include_str!("sdk.py");
/// Between two messages of a device.
const PAUSE: Duration = Duration::from_millis(100);

#[derive(Debug)]
pub(super) struct SdkDevices {
    process: Child,
    orders: ChildStdin,
    said: Lines<BufReader<ChildStdout>>,
    ledgers: BTreeMap<String, Arc<Ledger>>,
    /// When each device sent the message that has no answer yet.
    under_way: BTreeMap<String, (u64, Instant)>,
}

/// A line of the process. Each has one of these members.
#[derive(Debug, Deserialize)]
struct Line {
    #[serde(default)]
    device: String,
    sends: Option<u64>,
    sent: Option<u64>,
    /// Empty when the message was acknowledged.
    #[serde(default)]
    why: String,
    message: Option<String>,
    method: Option<String>,
}

impl SdkDevices {
    /// Creates `count` devices, at home at nodes 1 to `nodes` in turn, and connects them. Nothing is started
    /// for none.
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
            // The gateway changes where the SDK connects to, and nothing that it says.
            let gateway = fleet.mqtt_address(node).ip();
            let text = credential.connection_string();
            strings.push(format!("{text};GatewayHostName={gateway}"));
            ledgers.insert(device.to_string(), Arc::new(Ledger::new(device, 0)));
        }
        let mut process = Command::new(python)
            .args(["-c", PROGRAM])
            .arg(fleet.folder().join("ca.pem"))
            .arg(PAUSE.as_secs_f64().to_string())
            .args(strings)
            .env("PYTHONDONTWRITEBYTECODE", "1")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(File::create(fleet.folder().join("sdk.log"))?)
            .kill_on_drop(true)
            .spawn()
            .context("cannot start Python")?;
        let orders = process.stdin.take().context("no input")?;
        let said = process.stdout.take().context("no output")?;
        Ok(Some(Self {
            process,
            orders,
            said: BufReader::new(said).lines(),
            ledgers,
            under_way: BTreeMap::new(),
        }))
    }

    pub(super) fn ledgers(&self) -> Vec<Arc<Ledger>> {
        self.ledgers.values().cloned().collect()
    }

    /// Notes what they say until it is time to disconnect.
    pub(super) async fn run(mut self, mut stage: watch::Receiver<Stage>) {
        let mut working = stage.clone();
        let mut over = false;
        loop {
            tokio::select! {
                line = self.said.next_line() => match line {
                    Ok(Some(line)) => self.note(&line),
                    _ => break,
                },
                () = past(&mut working, Stage::Work), if !over => {
                    // A process that has ended says nothing any more either.
                    let _ = self.orders.write_all(b"rest\n").await;
                    over = true;
                }
                () = past(&mut stage, Stage::Rest) => break,
            }
        }
        drop(self.orders);
        let _ = self.process.wait().await;
        for (device, (number, begun)) in self.under_way {
            let outcome = Outcome::Unknown("no answer until the end".to_owned());
            if let Some(ledger) = self.ledgers.get(&device) {
                ledger.telemetry.note(number, begun, outcome);
            }
        }
    }

    fn note(&mut self, line: &str) {
        let line = serde_json::from_str::<Line>(line);
        let Ok(line) = line else { return };
        let Some(ledger) = self.ledgers.get(&line.device) else {
            return;
        };
        if let Some(number) = line.sends {
            self.under_way.insert(line.device, (number, Instant::now()));
        } else if let Some(number) = line.sent {
            let begun = self.under_way.remove(&line.device);
            let begun = begun.map_or_else(Instant::now, |(_, begun)| begun);
            let outcome = if line.why.is_empty() {
                Outcome::Acked(())
            } else {
                Outcome::Unknown(line.why)
            };
            ledger.telemetry.note(number, begun, outcome);
        } else if let Some(id) = line.message {
            // The SDK does not tell one connection from the next.
            let delivery = Delivery { id, connection: 0 };
            ledger.sent.lock().messages.push(delivery);
        } else if let Some(id) = line.method {
            ledger.sent.lock().runs.push(id);
        }
    }
}
