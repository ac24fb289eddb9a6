//! Drains a running node: it keeps its replicas and votes, but gives up its devices, leaderships and floating IPs.
//!
//! The state is in memory at the drained node, so a restart ends it. That node tells its peers every second, which
//! keeps them from handing leaderships back. The process closes and opens its own listeners: see [`Cluster::drained`].

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bincode::{Decode, Encode};
use futures::future::join_all;
use roost_model::NodeId;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use crate::control::hub_admin::HubAdminError;
use crate::control::membership::{hand_over_leaderships, leads};
use crate::drains::ListenerState;
use crate::meta::MetaRejection;
use crate::metrics;
use crate::net::message_kinds;
use crate::net::peer_call::{self, PeerCall};
use crate::net::rpc::Refused;
use crate::shared::{Cluster, Shared};

const NOTICE_INTERVAL: Duration = Duration::from_secs(1);
/// How long a peer counts as drained after its last notice.
const NOTICE_LIFETIME: Duration = Duration::from_secs(5);

/// What a node still has to give up.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub struct DrainProgress {
    pub is_drained: bool,
    pub listeners: ListenerState,
    /// The groups that it leads, other than those in which it is the only voter.
    pub leaderships: u32,
    /// The floating IPs that are assigned to it.
    pub addresses: u32,
    is_ready: bool,
}

#[derive(Debug, Clone, Copy, Encode, Decode)]
pub(crate) enum DrainCall {
    Query,
    /// Drains the called node, or returns it to service.
    Set(bool),
    /// Tells whether the caller is drained.
    Notice(bool),
}

impl PeerCall for DrainCall {
    const KIND: u8 = message_kinds::DRAIN;
    const TIMEOUT: Duration = Duration::from_secs(2);
    type Response = DrainProgress;
}

// === impl Cluster ===

impl Cluster {
    /// Subscribes to whether this node is drained, and must therefore close its listeners for devices.
    pub fn drained(&self) -> watch::Receiver<bool> {
        self.shared().drains.own.subscribe()
    }

    /// Records the state of this node's listeners for devices.
    pub fn set_listener_state(&self, state: ListenerState) {
        *self.shared().drains.listeners.lock() = state;
    }

    /// Returns what a node still has to give up.
    ///
    /// # Errors
    /// Fails if the node is unknown or does not respond.
    pub async fn drain_progress(&self, node: NodeId) -> Result<DrainProgress, HubAdminError> {
        send(self.shared(), node, DrainCall::Query).await
    }

    /// Begins to drain a node, or returns it to service.
    ///
    /// # Errors
    /// As [`Cluster::drain_progress`]. Also fails if no other node could take its devices or one of its floating IPs.
    pub async fn set_drained(
        &self,
        node: NodeId,
        is_drained: bool,
    ) -> Result<DrainProgress, HubAdminError> {
        let shared = self.shared();
        if is_drained && !self.drain_progress(node).await?.is_drained {
            check_others_can_serve(shared, node).await?;
        }
        send(shared, node, DrainCall::Set(is_drained)).await
    }
}

// === impl Shared ===

impl Shared {
    /// Returns whether `node`, which may be this one, is drained.
    pub(crate) fn is_drained(&self, node: NodeId) -> bool {
        if node == self.me {
            return *self.drains.own.borrow();
        }
        let notices = self.drains.notices.lock();
        notices
            .get(&node)
            .is_some_and(|at| at.elapsed() < NOTICE_LIFETIME)
    }

    /// Returns why `node` must not be stopped, if all other reachable nodes are drained.
    pub(crate) fn why_node_must_serve(&self, node: NodeId) -> Option<String> {
        let meta = self.meta_state();
        let nodes = meta.nodes.keys().copied();
        let others = Vec::from_iter(nodes.filter(|other| *other != node && self.reaches(*other)));
        let is_last = !self.is_drained(node)
            && !others.is_empty()
            && others.iter().all(|other| self.is_drained(*other));
        is_last.then(|| describe_last_node(node))
    }

    /// Returns a note for each node that is drained and reachable.
    pub(crate) fn describe_drains(&self) -> Vec<String> {
        let meta = self.meta_state();
        let nodes = meta.nodes.keys();
        nodes
            .filter(|node| self.is_drained(**node) && self.reaches(**node))
            .map(|node| {
                format!(
                    "node {node} is drained, and serves no devices until it restarts or you run \
                     `roost node resume --id {node}`"
                )
            })
            .collect()
    }
}

/// Keeps this node free of leaderships while it is drained. It can still win an election.
pub(crate) async fn run(shared: Arc<Shared>) {
    let mut own = shared.drains.own.subscribe();
    metrics::drained(false);
    while own.wait_for(|is_drained| *is_drained).await.is_ok() {
        tracing::info!("draining: giving up devices, leaderships and floating IPs");
        metrics::drained(true);
        while shared.is_drained(shared.me) {
            notify_peers(&shared, true).await;
            hand_over_leaderships(&shared, "this node is drained").await;
            sleep(NOTICE_INTERVAL).await;
        }
        tracing::info!("no longer drained");
        metrics::drained(false);
        notify_peers(&shared, false).await;
    }
}

async fn notify_peers(shared: &Shared, is_drained: bool) {
    let peers = Vec::from_iter(shared.network.links().borrow().keys().copied());
    let notice = DrainCall::Notice(is_drained);
    let calls = peers
        .into_iter()
        .map(|peer| peer_call::call_peer(&shared.network, peer, &notice));
    // A peer that misses a notice gets the next one, or lets the last one expire.
    join_all(calls).await;
}

async fn check_others_can_serve(shared: &Arc<Shared>, node: NodeId) -> Result<(), HubAdminError> {
    let meta = shared.meta_state();
    let others = Vec::from_iter(meta.nodes.keys().copied().filter(|other| *other != node));
    let queries = others
        .iter()
        .map(|other| send(shared, *other, DrainCall::Query));
    let responses = others.iter().copied().zip(join_all(queries).await);
    let serving: BTreeSet<NodeId> = responses
        .filter(|(_, progress)| matches!(progress, Ok(other) if other.is_ready))
        .map(|(other, _)| other)
        .collect();
    if serving.is_empty() {
        return Err(HubAdminError::Impossible(describe_last_node(node)));
    }
    for (ip, _) in Vec::from_iter(meta.addresses_at(node)) {
        shared.eligible_holders(ip, &serving).await?;
    }
    Ok(())
}

fn describe_last_node(node: NodeId) -> String {
    format!("node {node} is the only node that serves devices: start or resume another node first")
}

async fn send(
    shared: &Arc<Shared>,
    node: NodeId,
    call: DrainCall,
) -> Result<DrainProgress, HubAdminError> {
    let meta = shared.meta_state();
    if !meta.nodes.contains_key(&node) {
        return Err(MetaRejection::UnknownNode(node).into());
    }
    if node == shared.me {
        return Ok(apply(shared, node, call));
    }
    let response = peer_call::call_peer(&shared.network, node, &call).await;
    response.map_err(|error| {
        HubAdminError::Impossible(format!("node {node} does not respond: {error}"))
    })
}

pub(crate) async fn handle_request(
    shared: &Arc<Shared>,
    from: NodeId,
    call: DrainCall,
) -> Result<DrainProgress, Refused> {
    Ok(apply(shared, from, call))
}

fn apply(shared: &Arc<Shared>, from: NodeId, call: DrainCall) -> DrainProgress {
    let drains = &shared.drains;
    match call {
        DrainCall::Query => {}
        DrainCall::Set(is_drained) => {
            drains.own.send_replace(is_drained);
        }
        DrainCall::Notice(true) => {
            drains.notices.lock().insert(from, Instant::now());
        }
        DrainCall::Notice(false) => {
            drains.notices.lock().remove(&from);
        }
    }
    let groups = shared.groups();
    let led = groups
        .iter()
        .filter(|group| leads(group) && group.voters().len() > 1);
    let cluster = Cluster {
        shared: Arc::clone(shared),
    };
    let listeners = *drains.listeners.lock();
    DrainProgress {
        is_drained: shared.is_drained(shared.me),
        listeners,
        leaderships: led.count() as u32,
        addresses: shared.meta_state().addresses_at(shared.me).count() as u32,
        is_ready: cluster.readiness().is_ready(),
    }
}
