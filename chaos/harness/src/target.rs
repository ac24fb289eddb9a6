//! Real servers that act as routing endpoints. The Python program in `chaos/targets` runs each server, and reads the
//! delivered messages back with a client that is independent of the hub.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Stdio;

use anyhow::{Context, bail};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};

use super::python;

/// The servers that install and start within seconds.
const QUICK: &str = "webhook,webhook-batches,folder,postgresql,influxdb,kafka,nats,mosquitto";
const SLOW: &str = "minio,azurite,rabbitmq,service-bus,apache-kafka";

/// A running server. Dropping this value stops the server and deletes its data.
#[derive(Debug)]
pub struct Target {
    pub name: String,
    pub facts: TargetFacts,
    input: ChildStdin,
    output: Lines<BufReader<ChildStdout>>,
    process: Child,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TargetFacts {
    /// The endpoint kind, as named in the routing document.
    pub kind: String,
    /// The endpoint definition, without a name.
    pub endpoint: Value,
    /// Whether the server stores a message only once, even if it is sent repeatedly.
    pub once: bool,
    /// Whether the server refuses a message of more than 50,000 bytes.
    pub refuses_large: bool,
    pub faults: Vec<TargetFault>,
}

/// An incorrect endpoint setting, with the `lastKnownError` and a substring of the reason that the hub must report.
#[derive(Debug, Deserialize)]
pub struct TargetFault {
    pub change: BTreeMap<String, Value>,
    pub error: String,
    pub reason: String,
    /// The number of oversized messages that the hub dead-letters despite the incorrect setting, because the server has
    /// reported its size limit.
    #[serde(default, rename = "setAside")]
    pub set_aside: u64,
}

/// A message that the target received.
#[derive(Debug, Deserialize)]
pub struct Arrival {
    pub device: String,
    /// The message body, as JSON text.
    pub body: String,
    pub properties: BTreeMap<String, String>,
}

impl Target {
    /// Starts the servers that `ROOST_TARGETS` names, separated by commas or as `all`; by default the quick ones. They
    /// listen on `host`, for which `pki` has a certificate.
    ///
    /// # Errors
    /// A server is missing or does not start.
    pub async fn start_chosen(host: &str, pki: &Path) -> anyhow::Result<Vec<Self>> {
        Self::start_chosen_among(|_| true, host, pki).await
    }

    /// Like [`Target::start_chosen`], but starts only the servers whose names satisfy `is_wanted`.
    ///
    /// # Errors
    /// A server is missing or does not start.
    pub async fn start_chosen_among(
        is_wanted: impl Fn(&str) -> bool,
        host: &str,
        pki: &Path,
    ) -> anyhow::Result<Vec<Self>> {
        let chosen = std::env::var("ROOST_TARGETS").ok();
        let names = chosen
            .unwrap_or(QUICK.into())
            .replace("all", &format!("{QUICK},{SLOW}"));
        let mut started = Vec::new();
        for name in names.split(',').filter(|name| is_wanted(name)) {
            match Self::start(name, host, pki)
                .await
                .with_context(|| name.to_owned())?
            {
                Ok(target) => started.push(target),
                Err(program) => {
                    bail!("{program} is not installed; `make test-endpoints` installs it")
                }
            }
        }
        Ok(started)
    }

    /// Starts a server regardless of `ROOST_TARGETS`. The inner error names a required program that is not installed.
    ///
    /// # Errors
    /// The server does not start.
    pub async fn start(name: &str, host: &str, pki: &Path) -> anyhow::Result<Result<Self, String>> {
        let mut process = Command::new(python()?)
            .arg("-B")
            .arg(concat!(env!("CARGO_MANIFEST_DIR"), "/../targets"))
            .args([name, host])
            .arg(pki)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()?;
        let (input, output) = process
            .stdin
            .take()
            .zip(process.stdout.take())
            .context("no pipes")?;
        let mut output = BufReader::new(output).lines();
        let first: Value = next_document(&mut output).await?;
        if let Some(program) = first["missing"].as_str() {
            return Ok(Err(program.to_owned()));
        }
        Ok(Ok(Self {
            name: name.to_owned(),
            facts: serde_json::from_value(first)?,
            input,
            output,
            process,
        }))
    }

    /// Adds the server to a routing document as the endpoint `name`, with a route of that name. Returns the endpoint.
    pub fn add_to<'d>(
        &self,
        document: &'d mut Value,
        name: &str,
        condition: &str,
    ) -> &'d mut Value {
        let mut endpoint = self.facts.endpoint.clone();
        endpoint["name"] = json!(name);
        push(
            &mut document["routes"],
            json!({"name": name, "condition": condition, "endpointNames": [name]}),
        );
        push(&mut document["endpoints"][&self.facts.kind], endpoint)
    }

    /// Kills the server, or only pauses it if it keeps its messages in memory.
    ///
    /// # Errors
    /// The helper process has exited.
    pub async fn down(&mut self) -> anyhow::Result<()> {
        self.send_command("down").await
    }

    /// # Errors
    /// The server fails to restart.
    pub async fn up(&mut self) -> anyhow::Result<()> {
        self.send_command("up").await
    }

    /// Returns all messages that the server has received, in the order in which it stores them.
    ///
    /// # Errors
    /// The messages cannot be read.
    pub async fn read(&mut self) -> anyhow::Result<Vec<Arrival>> {
        self.send_command("read").await
    }

    /// Calls a method of the server's Python class in `chaos/targets`, as in `sql SELECT 1`.
    ///
    /// # Errors
    /// The method fails.
    pub async fn call(&mut self, line: &str) -> anyhow::Result<Value> {
        self.send_command(line).await
    }

    /// Stops the server and waits for it to exit.
    ///
    /// # Errors
    /// Waiting for the helper process fails.
    pub async fn stop(mut self) -> anyhow::Result<()> {
        drop(self.input);
        Ok(self.process.wait().await.map(drop)?)
    }

    async fn send_command<T: DeserializeOwned>(&mut self, command: &str) -> anyhow::Result<T> {
        self.input
            .write_all(format!("{command}\n").as_bytes())
            .await?;
        next_document(&mut self.output)
            .await
            .with_context(|| format!("{}: {command}", self.name))
    }
}

async fn next_document<T: DeserializeOwned>(
    output: &mut Lines<BufReader<ChildStdout>>,
) -> anyhow::Result<T> {
    let line = output
        .next_line()
        .await?
        .context("the target's program has ended")?;
    Ok(serde_json::from_str(&line)?)
}

fn push(list: &mut Value, entry: Value) -> &mut Value {
    let mut entries: Vec<Value> = serde_json::from_value(list.take()).unwrap_or_default();
    entries.push(entry);
    let last = entries.len() - 1;
    *list = entries.into();
    &mut list[last]
}
