//! A simulated LAN that checks how long two machines hold a hub's address at once.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::ok;
use parking_lot::Mutex;
use roost_cluster::{ADDRESS_RIGHT, AddressKeeper, ClientConnection, Clock as _, Kept};
use roost_model::NodeId;

use super::node::SimNode;

/// The floating IP of the first hub, in the simulations that give it one.
pub(super) const ADDRESS: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 0, 0, 61));
/// The longest time in milliseconds that two nodes may hold the address at once: one lease period, measured on a clock
/// that is 5 % slow.
const LONGEST_OVERLAP: u64 = ADDRESS_RIGHT.as_millis() as u64 * 100 / 95 + 1;
const PROBING: Duration = Duration::from_millis(150);

/// A handle to the simulated LAN. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub(super) struct SimLan(Arc<Mutex<Link>>);

#[derive(Debug, Default)]
struct Link {
    /// Whether probes get no response, as when nodes are partitioned from each other but not from clients.
    drops_probes: bool,
    holdings: BTreeMap<NodeId, Holding>,
    /// The number of times that a node has taken the address. It numbers each [`Holding`].
    takeovers: u64,
    /// For each pair of holding numbers, the milliseconds during which both nodes answered for the address.
    overlaps: BTreeMap<(u64, u64), u64>,
}

#[derive(Debug)]
struct Holding {
    number: u64,
    process: u32,
    until: Duration,
    responds: bool,
}

/// The address daemon of one process.
#[derive(Debug)]
struct SimAddressDaemon {
    lan: SimLan,
    node: NodeId,
    process: u32,
}

// === impl SimLan ===

impl SimLan {
    pub(super) fn new(drops_probes: bool) -> SimLan {
        let link = Link {
            drops_probes,
            ..Link::default()
        };
        SimLan(Arc::new(Mutex::new(link)))
    }

    /// Returns an address daemon for the node's current process.
    pub(super) fn daemon(&self, node: &SimNode) -> Arc<dyn AddressKeeper> {
        Arc::new(SimAddressDaemon {
            lan: self.clone(),
            node: node.id(),
            process: node.process_number(),
        })
    }

    /// Advances by one millisecond. An address is released when its process exits or its lease expires, and a suspended
    /// machine does not respond.
    pub(super) fn step(&self, nodes: &BTreeMap<NodeId, SimNode>) {
        let link = &mut *self.0.lock();
        link.holdings.retain(|id, holding| {
            let Some(node) = nodes
                .get(id)
                .filter(|node| node.process_number() == holding.process)
            else {
                return false;
            };
            holding.responds = !node.is_machine_paused();
            !holding.responds || node.clock().uptime() < holding.until
        });
        let responding = link.holdings.values().filter(|holding| holding.responds);
        for one in responding.clone() {
            for other in responding.clone().filter(|other| other.number < one.number) {
                *link.overlaps.entry((other.number, one.number)).or_default() += 1;
            }
        }
    }

    /// The machines that answer for the address.
    pub(super) fn owners(&self) -> Vec<NodeId> {
        let link = self.0.lock();
        link.holdings
            .iter()
            .filter(|(_, holding)| holding.responds)
            .map(|(node, _)| *node)
            .collect()
    }

    /// Returns the longest time in milliseconds for which two machines answered for the address at once.
    pub(super) fn longest_overlap(&self) -> u64 {
        self.0.lock().overlaps.values().copied().max().unwrap_or(0)
    }

    pub(super) fn violation(&self) -> Option<String> {
        let longest = self.longest_overlap();
        (longest > LONGEST_OVERLAP)
            .then(|| format!("two machines answered for the address for {longest} ms"))
    }
}

// === impl SimAddressDaemon ===

impl AddressKeeper for SimAddressDaemon {
    fn check(&self, _: IpAddr) -> Kept<'_, ()> {
        ok(()).boxed()
    }

    fn probe(&self, _: IpAddr) -> Kept<'_, Option<String>> {
        let owner = || {
            let other = self
                .lan
                .owners()
                .into_iter()
                .find(|owner| *owner != self.node);
            other
                .filter(|_| !self.lan.0.lock().drops_probes)
                .map(|owner| format!("n{owner}"))
        };
        async move {
            if owner().is_none() {
                tokio::time::sleep(PROBING).await;
            }
            Ok(owner())
        }
        .boxed()
    }

    fn hold(&self, _: IpAddr, until: Duration) -> Kept<'_, ()> {
        let link = &mut *self.lan.0.lock();
        let holding = link.holdings.entry(self.node).or_insert_with(|| {
            link.takeovers += 1;
            Holding {
                number: link.takeovers,
                process: self.process,
                until,
                responds: false,
            }
        });
        holding.until = until;
        ok(()).boxed()
    }

    fn release(&self, _: IpAddr) -> Kept<'_, bool> {
        ok(self.lan.0.lock().holdings.remove(&self.node).is_some()).boxed()
    }

    fn connections(&self, _: IpAddr) -> Kept<'_, Vec<ClientConnection>> {
        ok(Vec::new()).boxed()
    }

    fn tickle(&self, _: IpAddr, _: Vec<ClientConnection>) -> Kept<'_, ()> {
        ok(()).boxed()
    }
}
