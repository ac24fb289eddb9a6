use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use reqwest::Method;
use roost_harness::{DeviceCredential, ServiceClient, Trust};
use roost_model::DeviceId;
use roost_mqtt::azure;
use roost_mqtt::client::{Client, Message, QoS};
use serde_json::{Value, json};
use tokio::time::timeout;

use super::options::Mix;
use crate::methods::{METHOD_FILTER, echo};
use crate::sensor::Sensor;
use crate::twins::{RESPONSE_PREFIX, parse_response_topic, patch_body};

const PAYLOAD_BYTES: usize = 256;
const DESIRED_PREFIX: &str = "$iothub/twin/PATCH/properties/desired/";
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(300);
/// The run ends early after this many failed rounds.
const MAX_FAILURES: u64 = 1000;

/// The counts of all workers.
#[derive(Debug)]
pub(super) struct Progress {
    goal: u64,
    operations: AtomicU64,
    failures: AtomicU64,
}

/// Runs rounds, one connection at a time.
#[derive(Debug)]
pub(super) struct Worker {
    pub(super) address: SocketAddr,
    pub(super) trust: Trust,
    pub(super) service: ServiceClient,
    pub(super) mix: Mix,
    pub(super) progress: Arc<Progress>,
}

// === impl Progress ===

impl Progress {
    pub(super) fn new(goal: u64) -> Self {
        Self {
            goal,
            operations: AtomicU64::new(0),
            failures: AtomicU64::new(0),
        }
    }

    pub(super) fn operations(&self) -> u64 {
        self.operations.load(Relaxed)
    }

    pub(super) fn failures(&self) -> u64 {
        self.failures.load(Relaxed)
    }

    fn add(&self, operations: u32) {
        self.operations.fetch_add(operations.into(), Relaxed);
    }

    fn is_finished(&self) -> bool {
        self.operations() >= self.goal || self.failures() >= MAX_FAILURES
    }
}

// === impl Worker ===

impl Worker {
    pub(super) async fn run(self, devices: Vec<DeviceCredential>) {
        for device in devices.iter().cycle() {
            if self.progress.is_finished() {
                return;
            }
            if let Err(error) = self.round(device).await {
                eprintln!("a round has failed: {error:#}");
                self.progress.failures.fetch_add(1, Relaxed);
            }
        }
    }

    async fn round(&self, permanent: &DeviceCredential) -> anyhow::Result<()> {
        self.visit(permanent).await?;
        let id: DeviceId = format!("soak-{:016x}", rand::random::<u64>()).parse()?;
        let temporary = self.service.create_device(&id).await?;
        let visited = self.visit(&temporary).await;
        let path = format!("/devices/{id}");
        let delete = self.service.authorized(Method::DELETE, &path);
        let response = delete.header("If-Match", "*").send().await?;
        response.error_for_status()?;
        self.progress.add(2);
        visited
    }

    /// Connects, runs the mix, and leaves. Half of the connections end without a DISCONNECT packet.
    async fn visit(&self, device: &DeviceCredential) -> anyhow::Result<()> {
        let client = Client::connect(self.trust.options(self.address, device)).await?;
        self.progress.add(1);
        let worked = timeout(CONNECTION_TIMEOUT, self.work(&client, device)).await;
        if rand::random::<bool>() {
            client.disconnect().await;
        } else {
            client.abort();
        }
        worked.context("a connection's operations have timed out")?
    }

    async fn work(&self, client: &Client, device: &DeviceCredential) -> anyhow::Result<()> {
        let filters = [
            azure::devicebound_filter(&device.identity),
            METHOD_FILTER.to_owned(),
            format!("{RESPONSE_PREFIX}#"),
            format!("{DESIRED_PREFIX}#"),
        ];
        let filters = filters
            .each_ref()
            .map(|filter| (filter.as_str(), QoS::AtLeastOnce));
        let granted = client.subscribe(&filters).await?;
        ensure!(
            granted.iter().all(Option::is_some),
            "a subscription was refused"
        );
        for _ in 0..self.mix.requests {
            self.send_to_device(client, &device.identity.device).await?;
            self.progress.add(3);
        }
        for number in 0..self.mix.twins {
            let patch = patch_body(rand::random(), PAYLOAD_BYTES);
            twin_request(client, "PATCH/properties/reported", number, &patch).await?;
            twin_request(client, "GET", number, "").await?;
            self.progress.add(2);
        }
        if self.mix.telemetry > 0 {
            let topic = device.topic(&[]);
            let mut sensor = Sensor::new(rand::random::<u16>().into(), PAYLOAD_BYTES);
            let messages = (0..self.mix.telemetry).map(|_| (topic.clone(), sensor.next_body()));
            client.publish_many(messages).await?.await?;
            self.progress.add(self.mix.telemetry);
        }
        Ok(())
    }

    /// Sends a message, a patch of desired properties and a method call, and waits until the device has each.
    async fn send_to_device(&self, client: &Client, id: &DeviceId) -> anyhow::Result<()> {
        let service = &self.service;
        service
            .send_message(id, &[], vec![b'x'; PAYLOAD_BYTES])
            .await?;
        receive(client, "devices/").await?;

        let path = format!("/twins/{id}");
        let patch = json!({ "properties": { "desired": { "value": rand::random::<u32>() } } });
        service
            .call::<Value>(Method::PATCH, &path, Some(&patch))
            .await?;
        receive(client, DESIRED_PREFIX).await?;

        let path = format!("/twins/{id}/methods");
        let call = json!({ "methodName": "echo", "payload": "x".repeat(PAYLOAD_BYTES) });
        let respond = async {
            let call = receive(client, METHOD_FILTER.trim_end_matches('#')).await?;
            anyhow::Ok(echo(client, &call).await?)
        };
        tokio::try_join!(
            service.call::<Value>(Method::POST, &path, Some(&call)),
            respond
        )?;
        Ok(())
    }
}

async fn twin_request(client: &Client, verb: &str, id: u32, body: &str) -> anyhow::Result<()> {
    let topic = format!("$iothub/twin/{verb}/?$rid={id}");
    drop(
        client
            .publish(&topic, body.as_bytes(), QoS::AtMostOnce)
            .await?,
    );
    let response = receive(client, RESPONSE_PREFIX).await?;
    match parse_response_topic(&response.topic) {
        Some(("200" | "204", _)) => Ok(()),
        _ => bail!("{topic} was answered with {}", response.topic),
    }
}

/// Returns the next message whose topic has this prefix. Others, such as redeliveries, are skipped.
async fn receive(client: &Client, prefix: &str) -> anyhow::Result<Message> {
    while let Some(message) = client.next_message().await {
        if message.topic.starts_with(prefix) {
            return Ok(message);
        }
    }
    bail!("the connection has ended: {:?}", client.closed().await)
}
