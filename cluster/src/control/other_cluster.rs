//! Keeps a restored or rescued cluster from serving beside another cluster of the same name.
//!
//! ```text
//!           no peer answers for another cluster           a majority of its nodes has joined
//!  withheld ───────────────────────────────────► serving ────────────────────────────────────► established
//!      ▲──────────────── one does ──────────────────┘
//! ```
//!
//! Until it is established, the restored node is *provisional*, and every start begins in the withheld state. There it
//! keeps its partitions closed and refuses meta proposals, which clients see as a hub without leaders. Its data stays
//! as it is.
//!
//! A single node that a rescue has removed is told to exit instead. But once the former cluster has shown that it may
//! have a quorum, the provisional node has *yielded*: it stores that fact, and gives way to every node of that cluster.
//!
//! A cluster that was formed from empty nodes is established from the start. An established cluster only reports the
//! other one, so that one misplaced node cannot stop it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use roost_model::NodeId;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::ids::list_nodes;
use crate::meta::MetaState;
use crate::net::message_kinds;
use crate::net::rpc::{ForeignNode, Standing};
use crate::replica::storage::origin::Origin;
use crate::shared::{Cluster, Shared};
use crate::{blocking, metrics};

const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// The interval between handshakes with configured peers that a rescue has removed.
const REDIAL_INTERVAL: Duration = Duration::from_secs(1);
/// Longer than a dial's timeout, so that the first handshake with a peer has ended.
const CONTACT_TIMEOUT: Duration = Duration::from_secs(3);

const CHECKING: &str = "this restored node is checking whether a peer belongs to another cluster";
const ADVICE: &str = "Choose one cluster, and stop all nodes of the other. Both may have acknowledged writes, so move \
                      the data folders of those nodes aside instead of deleting them; see \"Two clusters under one \
                      name\" in docs/operations/disaster-recovery.md";

// === impl Cluster ===

impl Cluster {
    /// Returns a watch that holds the reason while this restored or rescued node does not serve.
    pub fn withheld(&self) -> watch::Receiver<Option<String>> {
        self.shared().withheld.subscribe()
    }

    /// Returns the nodes that answer for another cluster, and not for this one.
    pub fn foreign_nodes(&self) -> BTreeSet<NodeId> {
        let shared = self.shared();
        let foreign = shared.network.foreign().current().into_keys();
        foreign.filter(|node| !shared.reaches(*node)).collect()
    }
}

// === impl Shared ===

impl Shared {
    /// Applies the origin of a restored or rescued node. Must precede the first dial.
    pub(crate) fn adopt_origin(&self, origin: Option<&Origin>) {
        let Some(origin) = origin else {
            return;
        };
        self.network.set_lineage(origin.lineage.clone());
        if origin.has_yielded {
            self.network.set_yielded();
        }
        if !origin.is_established {
            self.network.set_standing(Standing::Provisional);
            self.withheld.send_replace(Some(CHECKING.to_owned()));
        }
    }

    pub(crate) fn is_provisional(&self) -> bool {
        self.network.standing() == Standing::Provisional
    }

    /// Returns whether Raft messages from `node` must be refused, because they belong to another cluster.
    ///
    /// Nodes that are forming a cluster have no cluster id yet, so the handshake admits them, and they take this node
    /// for one of their voters. While this node is the only voter, a node that it has not admitted has no reason to
    /// campaign or to replicate.
    pub(crate) fn is_forming_elsewhere(&self, node: NodeId) -> bool {
        self.is_provisional()
            && self
                .meta_group()
                .is_some_and(|group| group.voters().iter().all(|voter| *voter == self.me))
            && !self
                .meta_state()
                .nodes
                .get(&node)
                .is_some_and(|record| record.has_started())
    }

    /// Describes the other clusters that this node has met, and what to do about them.
    pub(crate) fn describe_other_clusters(&self) -> Option<String> {
        let foreign = self.network.foreign().current();
        let ours = self.meta_state().cluster?;
        (!foreign.is_empty()).then(|| describe(ours, &foreign))
    }
}

/// Follows the nodes of other clusters: withholds a provisional node, and keeps the log and the metric up to date.
pub(crate) async fn run(shared: Arc<Shared>, origin: Option<Origin>) {
    let mut provisional = origin.filter(|origin| !origin.is_established);
    if provisional.is_some() {
        tokio::join!(contact_members(&shared), contact_removed_peers(&shared));
        shared.spawn(redial_removed_peers(shared.clone()));
    }
    let mut handshakes = shared.network.foreign().subscribe();
    let mut links = shared.network.links();
    let mut reported = BTreeMap::new();
    metrics::other_cluster_nodes(String::new(), 0);
    loop {
        if let Some(origin) = provisional.take_if(|_| has_enough_nodes(&shared.meta_state())) {
            establish(&shared, origin).await;
        }
        if provisional.is_none() {
            let has_quorum = shared
                .meta_group()
                .is_some_and(|group| shared.reaches_majority(group));
            shared.network.set_standing(if has_quorum {
                Standing::Quorum
            } else {
                Standing::Unknown
            });
        }
        let foreign = shared.network.foreign().current();
        report(&shared, &foreign, &mut reported);
        update_withheld(&shared, &foreign);
        if let Some(origin) = &mut provisional
            && !origin.has_yielded
            && shared.network.has_yielded()
        {
            origin.has_yielded = true;
            store(&shared, origin.clone()).await;
        }
        tokio::select! {
            biased;
            Ok(()) = handshakes.changed() => {}
            Ok(()) = links.changed() => {}
            () = sleep(CHECK_INTERVAL) => {}
        }
    }
}

/// Waits until the first handshake with each member has succeeded or failed.
pub(super) async fn contact_members(shared: &Shared) {
    let meta = shared.meta_state();
    let configured = shared.config.peers.iter().map(|peer| NodeId(peer.id));
    let nodes: BTreeSet<NodeId> = meta.nodes.keys().copied().chain(configured).collect();
    let calls = nodes.into_iter().map(|node| {
        shared
            .network
            .call(node, message_kinds::PROBE, Bytes::new(), CONTACT_TIMEOUT)
    });
    join_all(calls).await;
}

/// Performs a handshake with each configured peer that was removed. No link dials those.
async fn contact_removed_peers(shared: &Shared) {
    let meta = shared.meta_state();
    let peers = shared.config.peers.iter();
    let removed = peers.filter(|peer| meta.retired.contains(&NodeId(peer.id)));
    let handshakes: Vec<_> = removed
        .map(|peer| shared.network.meet(NodeId(peer.id), &peer.address))
        .collect();
    join_all(handshakes).await;
}

/// Finds other survivors that were rescued separately: each has removed the others, so none would dial.
async fn redial_removed_peers(shared: Arc<Shared>) {
    while shared.is_provisional() {
        sleep(REDIAL_INTERVAL).await;
        contact_removed_peers(&shared).await;
    }
}

/// Returns whether a restored or rescued cluster has enough nodes to be established.
fn has_enough_nodes(meta: &MetaState) -> bool {
    let started = meta.nodes.values().filter(|node| node.has_started());
    let started = started.count();
    // A rescued node is its own majority, while the nodes that it has removed may still have theirs.
    started * 2 > meta.nodes.len() && (started > 1 || meta.retired.is_empty())
}

async fn establish(shared: &Shared, mut origin: Origin) {
    origin.is_established = true;
    store(shared, origin).await;
    tracing::info!("the recovered cluster is established: most of its nodes have joined");
}

/// Writes the origin to disk, and fails the node if it cannot.
async fn store(shared: &Shared, origin: Origin) {
    let state = shared.storage.state.clone();
    if let Ok(Err(error)) = blocking::run(move || origin.write(&state)).await {
        shared.fail(error.to_string());
    }
}

fn update_withheld(shared: &Shared, foreign: &BTreeMap<NodeId, ForeignNode>) {
    let meta = shared.meta_state();
    // A removed node of the former cluster is told to exit instead, unless this node has yielded.
    let is_rival = |(id, node): (&NodeId, &ForeignNode)| {
        let is_former = shared.network.descends_from(node.cluster);
        shared.network.has_yielded()
            || !(meta.retired.contains(id) && is_former && node.standing == Standing::Unknown)
    };
    let must_withhold = shared.is_provisional() && foreign.iter().any(is_rival);
    let reason = meta.cluster.filter(|_| must_withhold).map(|ours| {
        format!(
            "this restored node does not serve, because {}",
            describe(ours, foreign)
        )
    });
    shared.withheld.send_if_modified(|old| {
        match (old.as_deref(), &reason) {
            (None | Some(CHECKING), Some(_)) => {
                tracing::error!(
                    "this restored node does not serve until the other cluster is gone"
                );
            }
            (Some(old), None) if old != CHECKING => {
                tracing::info!("this restored node serves again")
            }
            _ => {}
        }
        std::mem::replace(old, reason.clone()) != reason
    });
}

/// Updates the log and the metric if the nodes of other clusters differ from those in `reported`.
fn report(
    shared: &Shared,
    foreign: &BTreeMap<NodeId, ForeignNode>,
    reported: &mut BTreeMap<String, Vec<NodeId>>,
) {
    let Some(ours) = shared.meta_state().cluster else {
        return;
    };
    let clusters = by_cluster(foreign);
    if clusters == *reported {
        return;
    }
    for cluster in reported.keys().chain(clusters.keys()) {
        let count = clusters.get(cluster).map_or(0, Vec::len);
        metrics::other_cluster_nodes(cluster.clone(), count);
    }
    if clusters.is_empty() {
        tracing::info!("no node answers for another cluster any more");
    } else {
        tracing::error!("{}", describe(ours, foreign));
    }
    *reported = clusters;
}

/// Groups nodes by the formatted id of their cluster.
fn by_cluster(foreign: &BTreeMap<NodeId, ForeignNode>) -> BTreeMap<String, Vec<NodeId>> {
    let mut clusters = BTreeMap::<String, Vec<NodeId>>::new();
    for (id, node) in foreign {
        let cluster = format!("{:032x}", node.cluster);
        clusters.entry(cluster).or_default().push(*id);
    }
    clusters
}

fn describe(ours: u128, foreign: &BTreeMap<NodeId, ForeignNode>) -> String {
    format!(
        "{}, while this node belongs to cluster {ours:032x}. {ADVICE}",
        list_foreign(foreign)
    )
}

/// Formats `nodes 2, 3 answer for another cluster (ID)`.
pub(crate) fn list_foreign(foreign: &BTreeMap<NodeId, ForeignNode>) -> String {
    let clusters = by_cluster(foreign).into_iter().map(|(cluster, nodes)| {
        let verb = if nodes.len() == 1 {
            "answers"
        } else {
            "answer"
        };
        format!(
            "{} {verb} for another cluster ({cluster})",
            list_nodes(nodes)
        )
    });
    Vec::from_iter(clusters).join(" and ")
}
