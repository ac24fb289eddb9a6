//! `roost simulate`: simulates devices that send telemetry, and measures throughput and latency.
//!
//! ```text
//! registry (create or look up) ─► one task per device: connect ─► send at its rate ─► acknowledged
//!                                        ▲                             │
//!                                        └────── connection lost ◄─────┘   un-acknowledged are sent again
//! ```
//!
//! Latency is measured from a message's scheduled send time, so it includes any time that the sender was stalled.

mod cold_room;
mod device;
mod message;
mod progress;
mod registry;
mod stats;

use std::net::ToSocketAddrs as _;
use std::sync::Arc;
use std::time::{Duration, Instant};

use roost::files::FileError;
use roost_model::{DeviceId, HubName};
use rustls_pki_types::ServerName;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::service::{ServiceClient, ServiceError, Target, load_tls_config};

use device::SimulatedDevice;
use stats::Stats;

pub(crate) use cold_room::{ColdRoom, Probe};
pub(crate) use stats::Summary;

/// How long to wait for the last acknowledgements, including any reconnects.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);

const MAX_CONCURRENT_CONNECTS: usize = 64;

/// The parameters of a simulation.
#[derive(Debug, Clone)]
pub(crate) struct Plan {
    pub(crate) devices: u32,
    /// Devices are called `{prefix}0001`, …
    pub(crate) prefix: String,
    /// Messages per second for each device, or `None` to send as fast as they are acknowledged.
    pub(crate) rate: Option<f64>,
    /// The size of each message body, in bytes.
    pub(crate) size: usize,
    /// How long to run, or `None` to run until Ctrl-C.
    pub(crate) duration: Option<Duration>,
    /// The maximum number of unacknowledged messages per device.
    pub(crate) window: usize,
    pub(crate) port: u16,
    /// Delete the devices at the end.
    pub(crate) cleanup: bool,
}

/// Why a simulation ended early.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SimulationError {
    #[error(transparent)]
    Service(#[from] ServiceError),
    #[error("a CA to trust is required: give it with --ca FILE")]
    NoAuthority,
    #[error(transparent)]
    Authority(#[from] FileError),
    #[error("`{0}` is not a valid host")]
    Host(String),
    #[error("device {device} cannot connect to {address}: {source}")]
    Connect {
        device: DeviceId,
        address: String,
        source: roost_mqtt::client::ConnectError,
    },
    #[error("`{name}` is not a valid device id: {source}")]
    Name {
        name: String,
        source: roost_model::InvalidId,
    },
    #[error("device {0} has no key to connect with")]
    NoKey(DeviceId),
    #[error("device {device} cannot send: {source}")]
    Send {
        device: DeviceId,
        source: roost_mqtt::client::ClientError,
    },
    #[error("a simulated device panicked")]
    Panicked,
}

/// A listener for devices.
#[derive(Debug)]
struct Listener {
    address: String,
    name: ServerName<'static>,
}

/// The state that all devices of a simulation share.
#[derive(Debug)]
struct Shared {
    plan: Plan,
    host: HubName,
    /// The listeners. Devices are spread over them, and move to the next one when a connection attempt fails.
    listeners: Vec<Listener>,
    tls: Arc<rustls::ClientConfig>,
    stats: Stats,
    connecting: Semaphore,
    /// Stops the devices from sending. They still wait for pending acknowledgements.
    stop: CancellationToken,
}

impl Shared {
    fn new(target: &Target, plan: Plan) -> Result<Self, SimulationError> {
        let ca = target.ca().ok_or(SimulationError::NoAuthority)?;
        Ok(Self {
            listeners: listeners(target, plan.port)?,
            tls: Arc::new(load_tls_config(ca)?),
            host: target.credential.hub().clone(),
            stats: Stats::default(),
            connecting: Semaphore::new(MAX_CONCURRENT_CONNECTS),
            stop: CancellationToken::new(),
            plan,
        })
    }
}

/// Simulated cold room devices that run in the background until this is dropped.
#[derive(Debug)]
pub(crate) struct Fleet {
    shared: Arc<Shared>,
    devices: JoinSet<Result<(), SimulationError>>,
}

impl Fleet {
    /// Creates an empty fleet whose devices send `rate` messages per second.
    ///
    /// # Errors
    /// The target has no usable CA or host.
    pub(crate) fn new(target: &Target, rate: f64) -> Result<Self, SimulationError> {
        let plan = Plan {
            devices: 0,
            prefix: String::new(),
            rate: Some(rate),
            size: 0,
            duration: None,
            window: 16,
            port: 8883,
            cleanup: false,
        };
        Ok(Self {
            shared: Arc::new(Shared::new(target, plan)?),
            devices: JoinSet::new(),
        })
    }

    /// Creates a device unless it exists, and starts it.
    ///
    /// # Errors
    /// The hub refuses, or the device has no key.
    pub(crate) async fn add(
        &mut self,
        service: &ServiceClient,
        id: DeviceId,
        room: ColdRoom,
    ) -> Result<(), SimulationError> {
        let (id, key) = registry::find_or_create(service, id).await?;
        let device = SimulatedDevice::new(Arc::clone(&self.shared), id, key, self.devices.len());
        self.devices.spawn(device.with_room(room).run());
        Ok(())
    }

    /// Runs a task for as long as the devices.
    pub(crate) fn spawn(&mut self, task: impl Future<Output = ()> + Send + 'static) {
        self.devices.spawn(async move {
            task.await;
            Ok(())
        });
    }
}

/// Runs the plan against a hub.
///
/// # Errors
/// Devices cannot be created or are refused.
pub(crate) async fn run(target: &Target, plan: Plan) -> Result<Summary, SimulationError> {
    let service = ServiceClient::new(target)?;
    let shared = Arc::new(Shared::new(target, plan)?);
    let credentials = registry::prepare(&service, &shared.plan).await?;
    let ids: Vec<DeviceId> = credentials.iter().map(|(id, _)| id.clone()).collect();

    let started = Instant::now();
    let mut devices = JoinSet::new();
    for (number, (id, key)) in credentials.into_iter().enumerate() {
        let device = SimulatedDevice::new(Arc::clone(&shared), id, key, number);
        devices.spawn(device.run());
    }
    let outcome = run_until_drained(&shared, &mut devices).await;
    let elapsed = started.elapsed();
    if shared.plan.cleanup {
        registry::clean_up(&service, ids).await?;
    }
    outcome?;
    Ok(shared.stats.summary(&shared.plan, elapsed))
}

/// Lets the devices run for the planned time, or until Ctrl-C, then waits for the last
/// acknowledgements.
async fn run_until_drained(
    shared: &Shared,
    devices: &mut JoinSet<Result<(), SimulationError>>,
) -> Result<(), SimulationError> {
    let time_is_up = async {
        match shared.plan.duration {
            Some(duration) => tokio::time::sleep(duration).await,
            None => std::future::pending().await,
        }
    };
    tokio::select! {
        result = join_devices(devices) => return result,
        () = time_is_up => {}
        _ = tokio::signal::ctrl_c() => {}
        () = progress::follow(&shared.stats, &shared.plan) => {}
    }
    shared.stop.cancel();
    tokio::select! {
        result = join_devices(devices) => return result,
        () = tokio::time::sleep(DRAIN_TIMEOUT) => {}
        // A second Ctrl-C stops the wait.
        _ = tokio::signal::ctrl_c() => {}
    }
    // The outcome of messages in flight stays unknown.
    devices.shutdown().await;
    Ok(())
}

async fn join_devices(
    devices: &mut JoinSet<Result<(), SimulationError>>,
) -> Result<(), SimulationError> {
    while let Some(result) = devices.join_next().await {
        result.map_err(|_| SimulationError::Panicked)??;
    }
    Ok(())
}

/// Returns the MQTT listeners: every address of the hub's hosts, with `port` instead of their HTTPS ports.
fn listeners(target: &Target, port: u16) -> Result<Vec<Listener>, SimulationError> {
    let mut listeners = Vec::new();
    for host in &target.hosts {
        let host = host.split(':').next().unwrap_or(host);
        let name = ServerName::try_from(host.to_owned())
            .map_err(|_| SimulationError::Host(host.to_owned()))?;
        let found = (host, port).to_socket_addrs().into_iter().flatten();
        let mut addresses = Vec::from_iter(found.map(|address| address.to_string()));
        if addresses.len() < 2 {
            addresses = vec![format!("{host}:{port}")];
        }
        listeners.extend(addresses.into_iter().map(|address| Listener {
            address,
            name: name.clone(),
        }));
    }
    Ok(listeners)
}
