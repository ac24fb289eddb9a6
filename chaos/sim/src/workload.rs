//! The clients that use a simulated hub during fault injection.
//!
//! Every client runs inside a node's process and ends with it. A restarted node gets new clients. Requests and
//! responses are recorded in the history.

mod access;
mod certificates;
mod deliveries;
mod fence;
mod files;
mod isolation;
mod jobs;
mod messages;
mod methods;
mod outcomes;
mod probe;
mod registers;
mod routes;
mod sites;
mod telemetry;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use roost_actors::IdentityDraft;
use roost_cluster::FIRST_HUB;
#[cfg(test)]
use roost_edge::{Credential, Session};
use roost_model::{
    Authentication, DeviceId, HubId, Identity, Incarnation, NodeId, SymmetricKey, SymmetricKeys,
    Timestamp,
};
use tokio::sync::watch;

use super::history::{Access, Call, History, Open, Outcome, Register, Value};
use super::node::{Services, SimNode};
use super::plan::{HUB, SECOND_HUB};
use super::random::Random;
use super::world::World;
pub(super) use messages::number;
pub(super) use probe::Probes;
use roost_harness::uploads::Uploads;

/// The number of devices that are always registered.
pub(super) const DEVICES: u64 = 6;
/// The number of guests: devices that are repeatedly disabled, deleted and registered. Their numbers follow the
/// permanent ones.
pub(super) const GUESTS: u64 = 2;
/// The size of the range from which each hub's clients take the unique values that they write.
const VALUES_PER_HUB: u64 = 100_000_000;
const RETRY: Duration = Duration::from_millis(100);
/// Later than any simulated clock can reach.
const FAR_FUTURE: Timestamp = Timestamp::from_secs(4_000_000_000);

/// The clients of one hub, at all nodes of one cluster.
#[derive(Debug)]
pub(super) struct Workload {
    shared: Arc<Shared>,
    /// The hub's id in this cluster.
    hub: HubId,
    history: History,
    /// The processes that have clients.
    client_processes: BTreeMap<NodeId, Incarnation>,
    /// The processes that were asked to register the devices.
    registering: BTreeMap<NodeId, Incarnation>,
    /// Whether the cluster has, or will have, other hubs.
    has_neighbours: bool,
}

/// The state that the clients of a hub share, at both sites if it has two.
#[derive(Debug)]
struct Shared {
    seed: u64,
    /// The id with which the hub was created. It determines the hub's name, keys and values.
    hub: HubId,
    devices: Mutex<Vec<Device>>,
    fleets: Mutex<BTreeMap<u64, jobs::Fleet>>,
    uploads: Uploads,
    /// The violations that clients found when they read their files back.
    file_violations: Mutex<Vec<String>>,
    stopping: watch::Sender<bool>,
    /// The source of values that are unique across clients.
    next_value: AtomicU64,
    /// The numbers of clients that have started and that have ended.
    clients: AtomicU64,
    ended: AtomicU64,
}

/// A device, and what it needs to connect.
#[derive(Debug, Clone)]
pub(super) struct Device {
    /// The name of its hub.
    host: &'static str,
    name: String,
    identity: Identity,
    key: SymmetricKey,
}

/// One client.
#[derive(Debug)]
struct Client {
    services: Services,
    shared: Arc<Shared>,
    history: History,
    random: Random,
}

// === impl Workload ===

impl Workload {
    pub(super) fn new(seed: u64, hub: HubId, history: History, has_neighbours: bool) -> Workload {
        let shared = Shared {
            seed,
            hub,
            devices: Mutex::default(),
            fleets: Mutex::default(),
            uploads: Uploads::default(),
            file_violations: Mutex::default(),
            stopping: watch::Sender::new(false),
            next_value: AtomicU64::new(u64::from(hub.0 - FIRST_HUB.0) * VALUES_PER_HUB + 1),
            clients: AtomicU64::new(0),
            ended: AtomicU64::new(0),
        };
        Workload {
            shared: Arc::new(shared),
            hub,
            history,
            client_processes: BTreeMap::new(),
            registering: BTreeMap::new(),
            has_neighbours,
        }
    }

    /// The hub's id in this cluster.
    pub(super) fn hub(&self) -> HubId {
        self.hub
    }

    /// The history of the hub's clients.
    pub(super) fn history(&self) -> &History {
        &self.history
    }

    /// Starts device registration in every new process, since any of them may crash.
    /// Returns whether all devices are registered.
    pub(super) fn set_up(&mut self, world: &World) -> bool {
        if self.is_set_up() {
            return true;
        }
        for (node, services) in new_processes(world, self.hub, &mut self.registering) {
            let names = (0..DEVICES + GUESTS).map(|number| format!("d{number}"));
            self.register(node, &services, names.collect());
        }
        false
    }

    /// Registers devices through a node and appends them to the device list.
    pub(super) fn register(&self, node: &SimNode, services: &Services, names: Vec<String>) {
        let client = self.client(services);
        node.spawn(async move {
            for name in names {
                let Some(device) = register(&client, &name).await else {
                    return;
                };
                let mut devices = client.shared.devices.lock();
                if devices.iter().all(|known| known.name != name) {
                    devices.push(device);
                }
            }
        });
    }

    /// Connects a device at a node, and returns a slot for the session.
    #[cfg(test)]
    pub(super) fn attach(&self, node: &SimNode, number: usize) -> Arc<Mutex<Option<Session>>> {
        let attached = Arc::new(Mutex::new(None));
        if let Some(services) = &node.services_of(self.hub) {
            let client = self.client(services);
            let result_slot = Arc::clone(&attached);
            let device = self.shared.devices.lock()[number].clone();
            node.spawn(
                async move { *result_slot.lock() = telemetry::attach(&client, &device).await },
            );
        }
        attached
    }

    /// A device's credential.
    #[cfg(test)]
    pub(super) fn credential(&self, number: usize) -> Credential {
        Credential::Sas(self.shared.devices.lock()[number].token(FAR_FUTURE))
    }

    /// Whether all devices are registered.
    pub(super) fn is_set_up(&self) -> bool {
        self.devices() as u64 == DEVICES + GUESTS
    }

    /// How many devices are registered.
    pub(super) fn devices(&self) -> usize {
        self.shared.devices.lock().len()
    }

    /// Registers the devices, and then starts the clients of every process that has none yet.
    pub(super) fn follow(&mut self, world: &World) {
        if self.set_up(world) {
            for (node, services) in new_processes(world, self.hub, &mut self.client_processes) {
                self.start_clients(node, &services);
                node.spawn(jobs::run(
                    self.client(&services),
                    world.conditions.clocks_together,
                ));
                if world.conditions.routes && self.shared.hub == FIRST_HUB {
                    node.spawn(routes::run(self.client(&services), world.endpoint.clone()));
                }
                if self.history.site().is_some() {
                    node.spawn(sites::create_groups(self.client(&services)));
                    node.spawn(sites::propose_checkpoints(self.client(&services)));
                }
            }
        }
    }

    /// Returns probes that check that every node serves every device.
    pub(super) fn probe(&self) -> Probes {
        Probes::new(Arc::clone(&self.shared), self.hub, self.history.clone())
    }

    /// Starts a client that reads feedback until the node's process exits.
    pub(super) fn read_all_feedback(&self, node: &SimNode) {
        if let Some(services) = &node.services_of(self.hub) {
            node.spawn(messages::read_feedback(self.client(services), true));
        }
    }

    /// Returns the number of clients that are still running.
    pub(super) fn clients(&self) -> u64 {
        let shared = &self.shared;
        shared.clients.load(Ordering::Relaxed) - shared.ended.load(Ordering::Relaxed)
    }

    fn start_clients(&self, node: &SimNode, services: &Services) {
        for _ in 0..2 {
            node.spawn(telemetry::run(self.client(services)));
        }
        for register in [Register::Twin, Register::Identity] {
            node.spawn(registers::run(self.client(services), register));
        }
        node.spawn(registers::watch(self.client(services)));
        node.spawn(fence::run(self.client(services)));
        node.spawn(access::run(self.client(services)));
        // Use certificates only in the first hub: they would also be valid in a recreated hub with the same name.
        if self.shared.hub == FIRST_HUB {
            node.spawn(certificates::run(self.client(services)));
        }
        if self.has_neighbours {
            node.spawn(isolation::try_foreign_keys(self.client(services)));
            node.spawn(isolation::hold_or_watch_session(self.client(services)));
        }
        node.spawn(methods::run(self.client(services)));
        node.spawn(messages::send(self.client(services)));
        node.spawn(messages::fetch(self.client(services)));
        node.spawn(messages::read_feedback(self.client(services), false));
        node.spawn(deliveries::run(self.client(services)));
        node.spawn(files::run(self.client(services)));
    }

    /// Tells all clients to stop after their current operation.
    pub(super) fn stop(&self) {
        self.shared.stopping.send_replace(true);
    }

    fn client(&self, services: &Services) -> Client {
        let shared = Arc::clone(&self.shared);
        Client::new(services.clone(), shared, self.history.clone())
    }
}

/// Returns the node processes that serve a hub and are not in `known` yet, and adds them to `known`.
pub(super) fn new_processes<'a>(
    world: &'a World,
    hub: HubId,
    known: &mut BTreeMap<NodeId, Incarnation>,
) -> Vec<(&'a SimNode, Services)> {
    let new = |node: &'a SimNode| {
        let incarnation = node.services()?.hubs.cluster().incarnation();
        if known.get(&node.id()) == Some(&incarnation) {
            return None;
        }
        let services = node.services_of(hub)?;
        known.insert(node.id(), incarnation);
        Some((node, services))
    };
    world.nodes.values().filter_map(new).collect()
}

/// The hub whose clients write this value.
pub(super) fn hub_of_value(value: u64) -> HubId {
    HubId(FIRST_HUB.0 + (value / VALUES_PER_HUB) as u16)
}

fn host_of(hub: HubId) -> &'static str {
    if hub == FIRST_HUB { HUB } else { SECOND_HUB }
}

/// Returns whether a device is one of the [`GUESTS`].
pub(super) fn is_guest(device: &str) -> bool {
    let number = device.strip_prefix('d').map(str::parse);
    matches!(number, Some(Ok(number)) if (DEVICES..DEVICES + GUESTS).contains(&number))
}

/// Registers a device unless it exists; retries until the client stops.
async fn register(client: &Client, name: &str) -> Option<Device> {
    let device = Device::new(client.shared.hub, name).ok()?;
    let hub = client.services.system.hub();
    while !client.is_stopping() {
        // Record the call in the history, because a late attempt can recreate a guest that was deleted meanwhile.
        let open = client.begin(Call::Admit {
            device: device.name.clone(),
            access: Access::Granted,
        });
        let created = hub.create_identity(device.draft()).await;
        let is_created = created.is_ok();
        open.end(Outcome::of(created.map(|_| Value::Nothing)));
        if is_created || hub.identity(&device.identity).await.is_ok() {
            return Some(device);
        }
        tokio::time::sleep(RETRY).await;
    }
    None
}

// === impl Client ===

impl Client {
    fn new(services: Services, shared: Arc<Shared>, history: History) -> Client {
        let number = shared.clients.fetch_add(1, Ordering::Relaxed);
        Client {
            services,
            random: Random::new(
                shared.seed,
                &format!("client {number} of hub {}", shared.hub),
            ),
            shared,
            history,
        }
    }

    fn node(&self) -> NodeId {
        self.services.node
    }

    fn begin(&self, call: Call) -> Open {
        self.history.begin(self.node(), call)
    }

    fn is_stopping(&self) -> bool {
        *self.shared.stopping.borrow() || self.services.system.cluster_hub().is_deleted()
    }

    /// Returns the true simulated time. Clock faults do not affect clients.
    fn now(&self) -> Timestamp {
        self.history.time().date()
    }

    /// Resolves when the clients are asked to stop.
    fn stopped(&self) -> impl Future<Output = ()> + use<> {
        let mut stopping = self.shared.stopping.subscribe();
        async move {
            // This cannot fail: the sender outlives every client.
            let _ = stopping.wait_for(|stopping| *stopping).await;
        }
    }

    fn next_value(&self) -> u64 {
        self.shared.next_value.fetch_add(1, Ordering::Relaxed)
    }

    /// Picks a permanently registered device.
    fn pick_device(&mut self) -> Device {
        let devices = self.shared.devices.lock();
        self.random.pick(&devices[..DEVICES as usize]).clone()
    }

    /// Picks a device that may currently be deleted.
    fn pick_guest(&mut self) -> Device {
        let devices = self.shared.devices.lock();
        self.random.pick(&devices[DEVICES as usize..]).clone()
    }

    fn pick_any(&mut self) -> Device {
        let devices = self.shared.devices.lock();
        self.random.pick(&devices).clone()
    }

    /// Sleeps for a random time of up to `longest` milliseconds.
    async fn idle(&mut self, longest: u64) {
        let time = self.random.between(0, longest);
        tokio::time::sleep(Duration::from_millis(time)).await;
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        self.shared.ended.fetch_add(1, Ordering::Relaxed);
    }
}

// === impl Device ===

impl Device {
    /// Creates a device whose key is derived from its hub and its name.
    fn new(hub: HubId, name: &str) -> anyhow::Result<Device> {
        Ok(Device {
            host: host_of(hub),
            name: name.to_owned(),
            identity: Identity::device(DeviceId::parse(name)?),
            key: SymmetricKey::from_bytes(format!("{name:-<27}{:05}", hub.0).into_bytes())?,
        })
    }

    /// Returns the device's registry entry.
    fn draft(&self) -> IdentityDraft {
        let keys = SymmetricKeys {
            primary: self.key.clone(),
            secondary: self.key.clone(),
        };
        IdentityDraft {
            authentication: Some(Authentication::Sas(keys)),
            ..IdentityDraft::new(self.identity.clone())
        }
    }

    /// Returns a token that expires at `expires_at`.
    fn token(&self, expires_at: Timestamp) -> String {
        roost_mqtt::azure::password(self.host, &self.identity, &self.key, expires_at)
    }
}
