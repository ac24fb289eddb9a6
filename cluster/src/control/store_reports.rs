//! Collects the health of all nodes' stores, for status reports and placement.

mod findings;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bincode::{Decode, Encode};
use futures::future::{BoxFuture, join_all};
use roost_model::{HubId, NodeId, PartitionId};
use tokio::time::timeout;

use crate::control::disk_probe::TABLES;
use crate::net::message_kinds;
use crate::net::peer_call::{self, PeerCall};
use crate::net::rpc::Refused;
use crate::shared::{Cluster, Shared};
use crate::store::{Check, Defect, HealthField, Space, StoreHealth};

const REPORT_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Debug, Encode, Decode)]
pub(crate) struct CheckStores(Check);

impl PeerCall for CheckStores {
    const KIND: u8 = message_kinds::STORES;
    /// A verification grows with the files. Other checks have [`REPORT_TIMEOUT`].
    const TIMEOUT: Duration = Duration::MAX;
    type Response = Vec<StoreHealth>;
}

/// The stores of each node that has responded.
#[derive(Debug, Default)]
pub(crate) struct StoreReports(pub(crate) BTreeMap<NodeId, Vec<StoreHealth>>);

impl StoreReports {
    pub(crate) fn is_responsive(&self, node: NodeId) -> bool {
        self.0
            .get(&node)
            .is_some_and(|stores| stores.iter().all(|store| !store.is_stalled))
    }

    /// Returns the nodes that must not be given more replicas.
    pub(crate) fn unwritable_nodes(&self) -> BTreeSet<NodeId> {
        self.all()
            .filter(|(_, store)| !store.accepts_writes())
            .map(|(node, _)| node)
            .collect()
    }

    /// Returns the nodes whose tables have a defect that `is_relevant`.
    fn nodes_with_damage(&self, is_relevant: impl Fn(&Defect) -> bool) -> BTreeSet<NodeId> {
        self.all()
            .filter(|(_, store)| store.is_database && store.defects.iter().any(&is_relevant))
            .map(|(node, _)| node)
            .collect()
    }

    fn all(&self) -> impl Iterator<Item = (NodeId, &StoreHealth)> {
        self.0
            .iter()
            .flat_map(|(node, stores)| stores.iter().map(|store| (*node, store)))
    }
}

impl Cluster {
    /// Returns the nodes that report too little free space for the store with this name.
    pub async fn nodes_with_full_store(&self, name: &str) -> BTreeSet<NodeId> {
        let reports = self.shared().query_stores(Check::Known).await;
        let is_full =
            |store: &StoreHealth| matches!(store.space, Space::Full | Space::FullButUnused);
        reports
            .all()
            .filter(|(_, store)| store.name == name && is_full(store))
            .map(|(node, _)| node)
            .collect()
    }

    /// Returns the nodes that know of damage to a hub's events.
    pub async fn nodes_with_damaged_events(&self, hub: HubId) -> BTreeSet<NodeId> {
        let reports = self.shared().query_stores(Check::Known).await;
        reports.nodes_with_damage(|defect| defect.hub == hub)
    }

    /// Verifies the data outside the database, such as files, on every replica of a partition. Returns the problems
    /// found.
    pub async fn verify_stores(&self, hub: HubId, partition: PartitionId) -> Vec<String> {
        let reports = self
            .shared()
            .query_stores(Check::Verify(hub, partition))
            .await;
        let meta = self.shared().meta_state();
        let unresponsive = meta
            .replicas(hub, partition)
            .iter()
            .filter(|node| !reports.0.contains_key(node));
        let unresponsive =
            unresponsive.map(|node| format!("node {node} has not verified its stores"));
        // Checksums do not show the events that are missing at all replicas.
        let damaged = reports.nodes_with_damage(|it| (it.hub, it.partition) == (hub, partition));
        reports
            .describe_defects(&meta)
            .into_iter()
            .chain(
                damaged
                    .iter()
                    .map(|node| format!("node {node} has damaged events")),
            )
            .chain(unresponsive)
            .collect()
    }
}

impl Shared {
    pub(crate) fn query_stores(&self, check: Check) -> BoxFuture<'_, StoreReports> {
        Box::pin(async move {
            let nodes = Vec::from_iter(self.meta_state().nodes.keys().copied());
            let reports =
                join_all(nodes.iter().map(|node| self.query_stores_of(*node, check))).await;
            StoreReports(
                nodes
                    .into_iter()
                    .zip(reports)
                    .filter_map(|(node, stores)| Some((node, stores?)))
                    .collect(),
            )
        })
    }

    /// Returns whether a node reports a pending write to its tables, or a backlog. Its log is current even so.
    pub(crate) async fn has_slow_tables(&self, node: NodeId) -> bool {
        let stores = self
            .query_stores_of(node, Check::Known)
            .await
            .unwrap_or_default();
        let is_behind = |field: &HealthField| matches!(field, HealthField::Backlog(_));
        stores.iter().any(|store| {
            store.name == TABLES
                && (!store.stall.is_zero() || store.extension.0.iter().any(is_behind))
        })
    }

    async fn query_stores_of(&self, node: NodeId, check: Check) -> Option<Vec<StoreHealth>> {
        if node == self.me {
            return Some(self.stores.health(check).await);
        }
        let limit = if let Check::Verify(..) = check {
            CheckStores::TIMEOUT
        } else {
            REPORT_TIMEOUT
        };
        let request = CheckStores(check);
        let call = peer_call::call_peer(&self.network, node, &request);
        timeout(limit, call).await.ok()?.ok()
    }
}

pub(crate) async fn handle_request(
    shared: &Shared,
    CheckStores(check): CheckStores,
) -> Result<Vec<StoreHealth>, Refused> {
    Ok(shared.stores.health(check).await)
}
