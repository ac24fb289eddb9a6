//! Clients that send small, frequent requests and measure their latency.

use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use reqwest::Method;
use roost_amqp::codec::Encode as _;
use roost_amqp::codec::delivery_state::DeliveryState;
use roost_amqp::codec::message::Message;
use roost_harness::ServiceClient;
use roost_harness::amqp::Peer;
use roost_mqtt::client::{Client, QoS};
use serde::Serialize;
use serde_json::Value;
use tokio::task::{JoinSet, block_in_place};
use tokio::time::{sleep_until, timeout};

use super::node::{Node, TELEMETRY, TIMEOUT};
use crate::measurement::Measurement;

/// Interval between a client's requests.
const REQUEST_INTERVAL: Duration = Duration::from_millis(25);
const DEVICES: usize = 4;
const BACK_ENDS: usize = 2;

const BODY: &[u8] = b"{\"temperature\":21.5}";

/// A client whose latency should not depend on other clients' requests.
#[derive(Debug)]
enum Neighbour {
    /// A device that sends telemetry with QoS 1.
    Mqtt { client: Client, topic: String },
    /// A back end that reads a twin.
    Https { client: ServiceClient, path: String },
    /// A device that sends telemetry over AMQP.
    Amqp(Box<Peer>),
}

/// The other clients' latencies, by protocol.
#[derive(Debug, Default, Serialize)]
pub(super) struct NeighbourLatencies {
    pub(super) mqtt: Latency,
    pub(super) https: Latency,
    pub(super) amqp: Latency,
    /// The errors of failed requests.
    pub(super) errors: Vec<String>,
}

/// Latencies of one protocol, in milliseconds.
#[derive(Debug, Clone, Copy, Default, Serialize)]
pub(super) struct Latency {
    pub(super) p99: f64,
    pub(super) longest: f64,
}

/// Runs the given work while measuring the neighbours' latency.
///
/// # Errors
/// A neighbour cannot connect, or the work fails.
pub(super) async fn with_neighbours<T>(
    node: &Node,
    work: impl Future<Output = anyhow::Result<T>>,
) -> anyhow::Result<(T, NeighbourLatencies)> {
    let end = Arc::new(OnceLock::new());
    let mut running = JoinSet::new();
    for (number, neighbour) in neighbours(node).await?.into_iter().enumerate() {
        let end = Arc::clone(&end);
        running.spawn(async move {
            let protocol = neighbour.protocol();
            let measured =
                send_on_schedule(neighbour, REQUEST_INTERVAL / 10 * number as u32, &end).await?;
            Ok::<_, anyhow::Error>((protocol, measured))
        });
    }
    let result = work.await;
    let _ = end.set(Instant::now());
    let mut sums = [
        Measurement::new()?,
        Measurement::new()?,
        Measurement::new()?,
    ];
    while let Some(measured) = running.join_next().await {
        let (protocol, measured) = measured??;
        sums[protocol].add(measured)?;
    }
    Ok((result?, NeighbourLatencies::new(sums)))
}

/// Connects all neighbours and completes one request on each.
async fn neighbours(node: &Node) -> anyhow::Result<Vec<Neighbour>> {
    let mut neighbours = Vec::new();
    for number in 0..DEVICES {
        let device = node.device(&format!("neighbour-{number}")).await?;
        let client = node.client(&device).await?;
        let topic = device.topic(&[]);
        neighbours.push(Neighbour::Mqtt { client, topic });
    }
    for _ in 0..BACK_ENDS {
        // A cloned client would share its connection pool.
        let client = node.back_end()?;
        let path = "/twins/neighbour-0".to_owned();
        neighbours.push(Neighbour::Https { client, path });
    }
    let device = node.device("neighbour-amqp").await?;
    let peer = block_in_place(|| node.sender(&device))?;
    neighbours.push(Neighbour::Amqp(Box::new(peer)));
    for neighbour in &mut neighbours {
        neighbour.send_request().await?;
    }
    Ok(neighbours)
}

/// Sends requests on a fixed schedule, one at a time. Latency counts from the scheduled time, so a stall also counts
/// against the requests that it delays (no coordinated omission).
async fn send_on_schedule(
    mut neighbour: Neighbour,
    after: Duration,
    end: &OnceLock<Instant>,
) -> anyhow::Result<Measurement> {
    let mut measured = Measurement::new()?;
    let mut due = Instant::now() + after;
    while end.get().is_none_or(|end| due < *end) {
        sleep_until(due.into()).await;
        let response = timeout(TIMEOUT, neighbour.send_request()).await;
        if let Err(error) = response.context("the request timed out").flatten() {
            measured.errors.push(format!("{error:#}"));
            break;
        }
        let latency = u64::try_from(due.elapsed().as_micros())?;
        measured.latency.record(latency)?;
        due += REQUEST_INTERVAL;
    }
    Ok(measured)
}

// === impl Neighbour ===

impl Neighbour {
    /// Returns the index of this client's protocol in [`NeighbourLatencies`].
    fn protocol(&self) -> usize {
        match self {
            Self::Mqtt { .. } => 0,
            Self::Https { .. } => 1,
            Self::Amqp(_) => 2,
        }
    }

    async fn send_request(&mut self) -> anyhow::Result<()> {
        match self {
            Self::Mqtt { client, topic } => {
                let sent = client.publish(topic, BODY, QoS::AtLeastOnce);
                sent.await?.await?;
            }
            Self::Https { client, path } => {
                client.call::<Value>(Method::GET, path, None).await?;
            }
            Self::Amqp(peer) => {
                let message = Message::data(BODY).to_bytes();
                let state = block_in_place(|| peer.send(TELEMETRY, 0, &message))?;
                ensure!(state == DeliveryState::Accepted, "{state:?}");
            }
        }
        Ok(())
    }
}

// === impl NeighbourLatencies ===

impl NeighbourLatencies {
    fn new(sums: [Measurement; 3]) -> Self {
        let [mqtt, https, amqp] = sums.each_ref().map(Latency::of);
        let errors = sums.into_iter().flat_map(|sum| sum.errors).collect();
        Self {
            mqtt,
            https,
            amqp,
            errors,
        }
    }
}

// === impl Latency ===

impl Latency {
    fn of(measured: &Measurement) -> Self {
        let millis = |micros| Duration::from_micros(micros).as_secs_f64() * 1e3;
        Self {
            p99: millis(measured.latency.value_at_quantile(0.99)),
            longest: millis(measured.latency.max()),
        }
    }
}
