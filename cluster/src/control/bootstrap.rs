//! Node startup: forms a new cluster or joins an existing one.
//!
//! Nodes may start in any order. The meta group is initialized once a majority of the static peers is reachable and
//! no peer that answers belongs to a cluster; doing it twice with the same peers is harmless. A member that has lost
//! its data exits: a replica that lost acknowledged writes must rejoin under a new id.
//!
//! A new cluster starts at the first level, and an old one at the level that it has stored. Either is raised to
//! [the floor](crate::control::floor) before this node serves.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use roost_model::{Level, NodeId, codec};

use crate::blocking;
use crate::clock::Clock as _;
use crate::control::floor;
use crate::control::upgrade::UpgradeError;
use crate::meta::start::Start;
use crate::meta::{
    HubDefinition, MetaCommand, MetaOutcome, MetaRejection, TopologyCommand, version_of,
};
use crate::net::refusal::{NOT_READY, refused};
use crate::net::rpc::Refused;
use crate::replica::group::Role;
use crate::replica::raft::start_check::{self, ProbeResponse, StartCheck, StartsRequest};
use crate::shared::Shared;

const PROBE_INTERVAL: Duration = Duration::from_millis(100);
/// Maximum attempts to raise a new cluster to the newest level.
const LEVEL_ATTEMPTS: usize = 60;

pub(crate) async fn run(shared: Arc<Shared>, first_hub: HubDefinition) {
    let admission = async {
        if !shared.meta_initialized().await {
            initialize(&shared).await;
        }
        form(&shared, first_hub).await;
        if announce(&shared).await {
            floor::raise(&shared).await;
        }
    };
    shared.spawn(floor::exit_beside_old_release(shared.clone()));
    let outdated = start_check(&shared).map(|check| check.outdated.clone());
    let outdated = outdated.unwrap_or_default();
    if outdated.run_until_cancelled(admission).await.is_none() {
        refuse(&shared);
    }
}

async fn initialize(shared: &Shared) {
    let static_peers: BTreeSet<NodeId> = shared
        .config
        .peers
        .iter()
        .map(|peer| NodeId(peer.id))
        .collect();
    let mut logged = false;
    while !shared.meta_initialized().await {
        let responses = probe(shared, &static_peers).await;
        if let Some((peer, response)) = responses.iter().find(|(_, response)| response.initialized)
        {
            let start = shared.storage.start;
            if response.caller.is_some_and(|last| !start.continues(&last)) {
                return refuse(shared);
            }
            if !std::mem::replace(&mut logged, true) {
                let known = response.caller.is_some();
                tracing::info!(%peer, known, "found the cluster; waiting to be admitted");
            }
        } else if static_peers.contains(&shared.me) {
            let uninitialized: BTreeSet<NodeId> = responses
                .iter()
                .map(|(peer, _)| *peer)
                .chain([shared.me])
                .collect();
            let has_majority = uninitialized.len() * 2 > static_peers.len();
            // A peer that is connected but silent, or that refuses this node as a member of a cluster, may have data.
            let foreign = shared.network.foreign().current();
            let mut others = static_peers.difference(&uninitialized);
            let is_in_doubt =
                others.any(|peer| shared.network.is_up(*peer) || foreign.contains_key(peer));
            if has_majority && !is_in_doubt && uninitialized.first() == Some(&shared.me) {
                initialize_meta(shared, &static_peers).await;
            }
        }
        tokio::time::sleep(PROBE_INTERVAL).await;
    }
}

/// Ends this node, whose data directory is older than the last start that the cluster admitted.
fn refuse(shared: &Shared) {
    let me = shared.me;
    shared.has_lost_data.store(true, Ordering::Relaxed);
    shared.fail(if shared.storage.start.after == 0 {
        format!(
            "the cluster knows node {me}, but its data directory is empty or older than what it \
             acknowledged; run `roost cluster remove --id {me}` and join under a new id"
        )
    } else {
        MetaRejection::StaleIncarnation(me).to_string()
    });
}

async fn probe(shared: &Shared, peers: &BTreeSet<NodeId>) -> Vec<(NodeId, ProbeResponse)> {
    let calls = peers
        .iter()
        .filter(|peer| **peer != shared.me)
        .map(|peer| async move {
            let response = start_check::probe(&shared.network, *peer).await;
            Some((*peer, response.ok()?))
        });
    join_all(calls).await.into_iter().flatten().collect()
}

/// Returns whether `node` confirms that it has not begun to form or join a cluster.
pub(crate) async fn is_empty(shared: &Shared, node: NodeId) -> bool {
    let responses = probe(shared, &[node].into()).await;
    responses.iter().any(|(_, response)| !response.initialized)
}

/// Responds to a [`start_check::probe`].
pub(crate) async fn handle_probe(shared: &Shared, caller: NodeId) -> Bytes {
    let meta = shared.meta_state();
    let response = ProbeResponse {
        // Peers can call before the meta group is open.
        initialized: meta.is_formed() || shared.meta_initialized().await,
        caller: meta.nodes.get(&caller).map(|record| record.start),
    };
    codec::encode(version_of(Level::FLOOR), &response).into()
}

/// Responds to a [`StartsRequest`].
pub(crate) async fn handle_starts(
    shared: &Shared,
    caller: NodeId,
    request: StartsRequest,
) -> Result<Start, Refused> {
    let check = start_check(shared).ok_or_else(|| refused(NOT_READY, "the node is starting"))?;
    let start = check.handle_request(caller, request).await;
    start.map_err(|error| refused(NOT_READY, error))
}

fn start_check(shared: &Shared) -> Option<&StartCheck> {
    shared.meta_group()?.guard.start_check.as_ref()
}

async fn initialize_meta(shared: &Shared, peers: &BTreeSet<NodeId>) {
    let Some(group) = shared.meta_group() else {
        return;
    };
    let members: BTreeSet<u64> = peers.iter().map(|peer| peer.get()).collect();
    match group.raft.initialize(members).await {
        Ok(()) => tracing::info!(
            nodes = peers.len(),
            "first start: initialized the meta group"
        ),
        Err(error) => tracing::info!(%error, "the meta group is initialized already"),
    }
}

/// Waits until the cluster is formed, proposing its initial nodes and hub if this node leads.
async fn form(shared: &Arc<Shared>, hub: HubDefinition) {
    let Some(group) = shared.meta_group() else {
        return;
    };
    let mut role = group.role.clone();
    let mut meta = shared.meta_state.clone();
    loop {
        let state = meta.borrow_and_update().clone();
        if state.is_formed() {
            break;
        }
        if matches!(*role.borrow_and_update(), Role::Leader { .. }) {
            let nodes = shared.config.peers.iter();
            let command = MetaCommand::Form {
                cluster: rand::random(),
                nodes: nodes
                    .map(|peer| (NodeId(peer.id), peer.address.clone()))
                    .collect(),
                definition: Box::new(hub.clone()),
            };
            match shared.propose_meta(command).await {
                Err(error) => tracing::warn!(%error, "cannot form the cluster yet"),
                Ok(MetaOutcome::Done) => {
                    shared.spawn(raise_to_newest_level(shared.clone()));
                    shared.spawn(enable_healing(shared.clone()));
                }
                Ok(_) => {}
            }
        }
        tokio::select! {
            _ = meta.changed() => {}
            _ = role.changed() => {}
        }
    }
}

/// Raises a new cluster to the newest level, since it has no release to roll back to. Retries while its nodes are still
/// connecting.
async fn raise_to_newest_level(shared: Arc<Shared>) {
    for _ in 0..LEVEL_ATTEMPTS {
        match shared.finish_upgrade().await {
            Ok(_) => return,
            Err(UpgradeError::Older(_)) => break,
            Err(_) => tokio::time::sleep(PROBE_INTERVAL * 5).await,
        }
    }
    tracing::warn!(
        "the cluster starts at the previous release's level; see `roost cluster upgrade`"
    );
}

/// Enables self-healing in a new cluster. In an upgraded cluster, the operator must enable it.
async fn enable_healing(shared: Arc<Shared>) {
    let command = MetaCommand::Topology(TopologyCommand::InitializeHealing);
    while shared.propose_meta(command.clone()).await != Ok(MetaOutcome::Done) {
        tokio::time::sleep(PROBE_INTERVAL * 5).await;
    }
}

/// Announces this node's new incarnation (its start count), and records on disk that the cluster has admitted it.
/// Returns false if the cluster refuses the node.
async fn announce(shared: &Shared) -> bool {
    // Partitions open only after admission, so waiting here keeps them from using a wrong time.
    shared.clock.known().await;
    // The sender is part of `shared`, so this cannot fail.
    let _ = shared.withheld.subscribe().wait_for(Option::is_none).await;
    if !request_admission(shared).await {
        return false;
    }
    let start = shared.storage.start;
    let state = shared.storage.state.clone();
    let persisted = blocking::run(move || start.mark_admitted(&state)).await;
    if let Ok(Err(error)) = persisted {
        shared.fail(error.to_string());
    }
    true
}

async fn request_admission(shared: &Shared) -> bool {
    let command = MetaCommand::Announce {
        node: shared.me,
        start: shared.storage.start,
        address: shared.config.advertised(),
        at: shared.clock.now(),
    };
    loop {
        match shared.propose_meta(command.clone()).await {
            Ok(MetaOutcome::Done | MetaOutcome::Revised(_)) => return true,
            // A repeated announcement whose first response was lost.
            Ok(MetaOutcome::Rejected(MetaRejection::StaleIncarnation(_)))
                if shared.is_admitted(&shared.meta_state()) =>
            {
                return true;
            }
            Ok(MetaOutcome::Rejected(MetaRejection::UnknownNode(_))) => {
                tokio::time::sleep(PROBE_INTERVAL * 5).await;
            }
            Ok(MetaOutcome::Rejected(MetaRejection::StaleIncarnation(_))) => {
                refuse(shared);
                return false;
            }
            Ok(MetaOutcome::Rejected(rejection)) => {
                shared.fail(rejection.to_string());
                return false;
            }
            Err(error) => tracing::warn!(%error, "cannot announce this node yet"),
        }
    }
}

/// Returns whether this node may serve: the cluster has admitted its current start, and has reached the floor.
pub(crate) fn announced(shared: &Shared) -> bool {
    let meta = shared.meta_state();
    shared.is_admitted(&meta) && meta.level >= Level::FLOOR
}
