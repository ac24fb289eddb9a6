//! The devices that connect to the hub's floating IP: busy ones, idle ones, one that uses the Python SDK, and some that
//! measure acknowledgement latency.

mod fill;
mod sdk;

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use futures::future::try_join_all;
use parking_lot::Mutex;
use roost_mqtt::client::{Client, ConnectOptions, QoS};
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval, timeout};

use self::sdk::SdkDevice;
use super::Plan;
use super::site::{Site, WAIT_TIMEOUT};
use crate::harness::{DeviceCredential, Trust};
use crate::load::{Findings, Journal, Load, Publisher, Reading, audit};

const IDLE_DEVICES: usize = 20;
/// The number of devices that measure acknowledgement latency, and the interval between their messages.
const LATENCY_DEVICES: usize = 8;
const LATENCY_INTERVAL: Duration = Duration::from_millis(50);

/// When each timed message was sent, and how long its acknowledgement took.
type Latencies = Arc<Mutex<Vec<(Instant, Duration)>>>;

#[derive(Debug)]
pub(super) struct Clients {
    load: Load,
    sdk: SdkDevice,
    idle: Vec<ConnectOptions>,
    latencies: Latencies,
    timers: JoinSet<()>,
    /// Each partition's next sequence number before these clients started sending.
    start_sequences: Vec<u64>,
}

/// Connected devices that send nothing, not even a keep-alive.
#[derive(Debug)]
pub(super) struct IdleDevices(JoinSet<Instant>);

// === impl Clients ===

impl Clients {
    pub(super) async fn start(site: &Site, plan: &Plan) -> anyhow::Result<Clients> {
        let owner = site.fleet.service(site.via)?;
        let trust = site.fleet.trust()?;
        let address = SocketAddr::new(site.address(), 8883);
        let devices = async |prefix: &str, count: usize| {
            let mut devices = Vec::new();
            for number in 0..count {
                devices.push(
                    owner
                        .create_device(&format!("{prefix}-{number}").parse()?)
                        .await?,
                );
            }
            anyhow::Ok(devices)
        };
        fill::register(site, plan.registered).await?;
        let start_sequences =
            fill::store_events(site, &devices("filler", 32).await?, plan.event_bytes).await?;
        let publishers = devices("busy", plan.publishers).await?;
        let publishers = publishers
            .iter()
            .map(|device| Publisher::new(device, &trust, [(0, address)], 16));
        let latencies = Latencies::default();
        let mut timers = JoinSet::new();
        for device in devices("timer", LATENCY_DEVICES).await? {
            timers.spawn(time_acknowledgements(
                device,
                trust.clone(),
                address,
                Arc::clone(&latencies),
            ));
        }
        let idle = devices("idle", IDLE_DEVICES).await?;
        let clients = Clients {
            load: Load::start(publishers.collect(), plan.rate),
            sdk: SdkDevice::start(site, &devices("sdk", 1).await?[0]).await?,
            idle: idle
                .iter()
                .map(|device| trust.options(address, device))
                .collect(),
            latencies,
            timers,
            start_sequences,
        };
        clients.wait_for_acks().await?;
        Ok(clients)
    }

    /// Waits until every device that sends has had something acknowledged.
    pub(super) async fn wait_for_acks(&self) -> anyhow::Result<()> {
        self.load.wait_for_progress(WAIT_TIMEOUT, |_| true).await?;
        self.sdk.wait_for_progress().await
    }

    pub(super) async fn connect_idle(&self, ip: IpAddr) -> anyhow::Result<IdleDevices> {
        let connect = |options: &ConnectOptions| {
            let mut options = options.clone();
            options.address = SocketAddr::new(ip, 8883).to_string();
            options.keep_alive = 1000;
            Client::connect(options)
        };
        let clients = try_join_all(self.idle.iter().map(connect)).await?;
        let ends = clients.into_iter().map(|client| async move {
            client.closed().await;
            Instant::now()
        });
        Ok(IdleDevices(ends.collect()))
    }

    /// Returns the p99 latency of the messages sent between `begin` and `end`.
    pub(super) fn p99(&self, (begin, end): (Instant, Instant)) -> Duration {
        let latencies = self.latencies.lock();
        let within = latencies
            .iter()
            .filter(|(sent, _)| (begin..end).contains(sent));
        let mut within: Vec<Duration> = within.map(|(_, took)| *took).collect();
        within.sort_unstable();
        within
            .get(within.len() * 99 / 100)
            .copied()
            .unwrap_or_default()
    }

    /// Stops the clients and compares their acknowledged messages with the stored ones.
    pub(super) async fn finish(mut self, site: &Site) -> anyhow::Result<(Vec<Journal>, Findings)> {
        self.timers.shutdown().await;
        let journals = self.load.finish().await;
        let acked_of_sdk = self.sdk.finish().await?;
        let nodes = [site.fleet.service(site.via)?].into();
        let mut stored = Reading::start_at(&nodes, self.start_sequences.iter().copied().map(Some))
            .finish()
            .await?
            .telemetry;
        (0..LATENCY_DEVICES).for_each(|number| drop(stored.remove(&format!("timer-{number}"))));
        let runs = stored.remove("sdk-0");
        let mut findings = audit(&journals, stored);
        let lost = acked_of_sdk
            .iter()
            .filter(|number| !runs.iter().any(|run| (run.first..run.end).contains(number)));
        findings
            .broken
            .extend(lost.map(|number| format!("sdk-0: the acknowledged message {number} is lost")));
        Ok((journals, findings))
    }
}

async fn time_acknowledgements(
    device: DeviceCredential,
    trust: Trust,
    address: SocketAddr,
    latencies: Latencies,
) {
    let mut tick = interval(LATENCY_INTERVAL);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tick.tick().await;
        let Ok(client) = Client::connect(trust.options(address, &device)).await else {
            continue;
        };
        loop {
            tick.tick().await;
            let sent = Instant::now();
            let acknowledged = async {
                client
                    .publish(&device.topic(&[]), b"0 0", QoS::AtLeastOnce)
                    .await?
                    .await
            };
            if acknowledged.await.is_err() {
                break;
            }
            latencies.lock().push((sent, sent.elapsed()));
        }
    }
}

// === impl IdleDevices ===

impl IdleDevices {
    /// Waits until all devices have noticed that their connections are closed. Returns the time at which the last one
    /// noticed.
    pub(super) async fn wait_until_closed(self) -> anyhow::Result<Instant> {
        let ends = timeout(WAIT_TIMEOUT.limit, self.0.join_all()).await;
        let ends = ends.context("idle devices were not disconnected")?;
        ends.into_iter().max().context("there is no idle device")
    }
}
