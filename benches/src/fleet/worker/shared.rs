//! The state shared by a worker's tasks. A *slot* is one gateway or one device with a socket of its own.

use std::cell::{Cell, RefCell, RefMut};
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Instant;

use anyhow::anyhow;
use roost_harness::{DevFile, DevNode, Trust};
use roost_model::{ConnectionString, SymmetricKey};
use rustls::ClientConfig;
use rustls::client::Resumption;
use tokio::sync::{Semaphore, watch};

use crate::cluster::KEY;
use crate::fleet::protocol::{
    Affected, Assignment, Counts, GATEWAY_SIZE, Gauges, Report, Role, Settings,
};
use crate::targets::Targets;

/// How many gateways or sockets may make their first connection at the same time. Reconnects are not limited.
const RAMP_GATEWAYS: usize = 8;
const RAMP_SOCKETS: usize = 64;

#[derive(Debug)]
pub(super) struct Shared {
    pub(super) assignment: Assignment,
    pub(super) nodes: Vec<DevNode>,
    pub(super) tls: Arc<ClientConfig>,
    /// The policy `device`, which gateways use.
    pub(super) policy: ConnectionString,
    pub(super) device_key: SymmetricKey,
    pub(super) ramp: Semaphore,
    pub(super) states: Vec<Cell<SlotState>>,
    settings: Cell<Settings>,
    avoided: watch::Sender<Option<usize>>,
    counts: RefCell<Counts>,
    /// Each [`Offer`] holds a clone, so the reference count tracks the number in flight.
    offers: Rc<()>,
}

/// The state of a slot's current connection.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct SlotState {
    pub(super) node: usize,
    pub(super) attached: usize,
    pub(super) has_temporary: bool,
    /// The number of failures that had been injected when the connection was opened.
    pub(super) disturbance: u32,
    /// Whether a visitor (a device that only connects and disconnects) is currently connecting.
    pub(super) is_busy: bool,
}

/// A message or connect that is due. It counts as in flight until it is dropped.
#[derive(Debug)]
pub(super) struct Offer {
    pub(super) since: Instant,
    _in_flight: Rc<()>,
}

impl Shared {
    pub(super) fn new(assignment: Assignment) -> anyhow::Result<Self> {
        let file = DevFile::read(&assignment.folder)?;
        let addresses = file.nodes.iter().map(DevNode::mqtt_address).collect();
        Targets::new(addresses).map_err(|error| anyhow!(error))?;
        let mut tls = Arc::unwrap_or_clone(Trust::from_pem(&file.trust()?)?.config());
        // Real devices do not share TLS session tickets.
        tls.resumption = Resumption::disabled();
        let (slots, ramp) = match assignment.role {
            Role::Gateways => (
                assignment.devices.len().div_ceil(GATEWAY_SIZE),
                RAMP_GATEWAYS,
            ),
            Role::Sockets | Role::Visitors => (assignment.devices.len(), RAMP_SOCKETS),
        };
        Ok(Self {
            tls: Arc::new(tls),
            policy: file.connection_strings.device.parse()?,
            device_key: SymmetricKey::from_base64(KEY)?,
            ramp: Semaphore::new(ramp),
            states: vec![Cell::default(); slots],
            settings: Cell::default(),
            avoided: watch::Sender::new(None),
            counts: RefCell::default(),
            offers: Rc::new(()),
            nodes: file.nodes,
            assignment,
        })
    }

    pub(super) fn slots(&self) -> usize {
        self.states.len()
    }

    fn slot_size(&self) -> usize {
        match self.assignment.role {
            Role::Gateways => GATEWAY_SIZE,
            Role::Sockets | Role::Visitors => 1,
        }
    }

    /// Returns the slot's index across all workers.
    pub(super) fn number(&self, slot: usize) -> usize {
        self.assignment.devices.start / self.slot_size() + slot
    }

    /// Returns the range of device numbers in a slot.
    pub(super) fn devices(&self, slot: usize) -> Range<usize> {
        let first = self.number(slot) * self.slot_size();
        first..self.assignment.devices.end.min(first + self.slot_size())
    }

    pub(super) fn settings(&self) -> Settings {
        self.settings.get()
    }

    pub(super) fn apply_settings(&self, settings: Settings) {
        if self.settings.replace(settings).avoided != settings.avoided {
            self.avoided.send_replace(settings.avoided);
        }
    }

    pub(super) async fn until_avoided(&self, node: usize) {
        // Cannot fail: `self` owns the channel's sender.
        let _ = self
            .avoided
            .subscribe()
            .wait_for(|avoided| *avoided == Some(node))
            .await;
    }

    /// Returns whether the current injected failure may end a connection.
    pub(super) fn is_affected(&self, state: SlotState) -> bool {
        match self.settings().affected {
            Affected::Nobody => false,
            Affected::Node(node) => state.node == node,
            Affected::Temporary => state.has_temporary,
            Affected::All => true,
        }
    }

    pub(super) fn is_available(&self, slot: usize) -> bool {
        let state = self.states[slot].get();
        match self.assignment.role {
            Role::Visitors => !state.is_busy,
            Role::Gateways | Role::Sockets => state.attached > 0,
        }
    }

    pub(super) fn offer(&self, since: Instant) -> Offer {
        Offer {
            since,
            _in_flight: Rc::clone(&self.offers),
        }
    }

    pub(super) fn in_flight(&self) -> usize {
        Rc::strong_count(&self.offers) - 1
    }

    pub(super) fn counts(&self) -> RefMut<'_, Counts> {
        self.counts.borrow_mut()
    }

    pub(super) fn report(&self) -> Report {
        let settings = self.settings();
        let mut gauges = Gauges {
            sequence: settings.sequence,
            in_flight: self.in_flight(),
            ..Gauges::default()
        };
        for state in self.states.iter().map(Cell::get) {
            gauges.attached += state.attached;
            if state.disturbance < settings.disturbance && self.is_affected(state) {
                gauges.affected += state.attached;
            }
        }
        Report {
            gauges,
            counts: self.counts.take(),
        }
    }
}
