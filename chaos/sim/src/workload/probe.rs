//! Checks that, after all faults are removed, every node can serve requests for every permanently registered device.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use roost_edge::Departure;
use roost_model::{Event, HubId, Incarnation, NodeId};

use super::{Client, DEVICES, Device, Shared, registers, telemetry};
use crate::history::{Call, History, Outcome, Register, Value};
use crate::world::World;

/// One liveness probe per node.
#[derive(Debug)]
pub(crate) struct Probes {
    shared: Arc<Shared>,
    /// The hub's id in the probed cluster.
    hub: HubId,
    history: History,
    /// The processes with a started probe: a node that restarts is probed again.
    started: BTreeMap<NodeId, Incarnation>,
    /// The step that each unfinished node is at.
    missing: Arc<Mutex<BTreeMap<NodeId, String>>>,
}

// === impl Probes ===

impl Probes {
    pub(super) fn new(shared: Arc<Shared>, hub: HubId, history: History) -> Probes {
        Probes {
            shared,
            hub,
            history,
            started: BTreeMap::new(),
            missing: Arc::default(),
        }
    }

    /// Starts probes on newly started nodes, and returns whether all probes have succeeded.
    pub(crate) fn have_succeeded(&mut self, world: &World) -> bool {
        // A node that was removed needs no probe.
        let is_member = |node: &NodeId| world.nodes.contains_key(node);
        self.missing.lock().retain(|node, _| is_member(node));
        for node in world.nodes.values() {
            let services = node.services_of(self.hub);
            let services = services.as_ref();
            let incarnation = services.map(|services| services.system.cluster().incarnation());
            if incarnation.is_some() && self.started.get(&node.id()).copied() == incarnation {
                continue;
            }
            let to_do = "to start".to_owned();
            self.missing.lock().insert(node.id(), to_do);
            if let (Some(services), Some(incarnation)) = (services, incarnation) {
                self.started.insert(node.id(), incarnation);
                let shared = Arc::clone(&self.shared);
                let client = Client::new(services.clone(), shared, self.history.clone());
                node.spawn(probe_devices(client, Arc::clone(&self.missing)));
            }
        }
        self.missing.lock().is_empty()
    }

    /// The unfinished steps, as text.
    pub(crate) fn missing(&self) -> Vec<String> {
        let missing = self.missing.lock();
        let texts = missing
            .iter()
            .map(|(node, what)| format!("node {node} still has {what}"));
        texts.collect()
    }
}

async fn probe_devices(mut client: Client, missing: Arc<Mutex<BTreeMap<NodeId, String>>>) {
    let node = client.node();
    let devices = client.shared.devices.lock()[..DEVICES as usize].to_vec();
    for device in &devices {
        for register in [Register::Twin, Register::Identity] {
            let what = format!("to write the {register:?} of {}", device.name);
            missing.lock().insert(node, what);
            while registers::write(&client, register, device, None)
                .await
                .is_none()
            {
                if client.is_stopping() {
                    return;
                }
                client.idle(20).await;
            }
        }
        let what = format!("to store an event of {}", device.name);
        missing.lock().insert(node, what);
        while !send(&client, device).await {
            if client.is_stopping() {
                return;
            }
            client.idle(20).await;
        }
    }
    missing.lock().remove(&node);
}

async fn send(client: &Client, device: &Device) -> bool {
    let Some(session) = telemetry::attach(client, device).await else {
        return false;
    };
    let number = client.next_value();
    let open = client.begin(Call::Send {
        device: device.name.clone(),
        epoch: session.epoch(),
        number,
    });
    let event = Event {
        body: Bytes::from(number.to_string()),
        ..Event::default()
    };
    let stored = match session.send(event).await {
        Ok(receipt) => receipt.await.is_ok(),
        Err(_) => false,
    };
    open.end(if stored {
        Outcome::Done(Value::Nothing)
    } else {
        Outcome::Unknown
    });
    session.detach(Departure::Clean).await;
    stored
}
