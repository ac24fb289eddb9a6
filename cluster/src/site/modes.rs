//! Reads the modes of a hub's partitions from their leaders, with one call to each node.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bincode::{Decode, Encode};
use futures::future::join_all;
use roost_model::{HubId, NodeId, PartitionId};
use roost_partition::SiteMode;
use tokio::time::{Instant, sleep, timeout};

use super::{SiteError, progress};
use crate::hub::Hub;
use crate::meta::MetaRejection;
use crate::net::message_kinds;
use crate::net::peer_call::{self, PeerCall};
use crate::net::rpc::Refused;
use crate::replica::partition::PartitionHandle;
use crate::shared::Shared;
use crate::slot::SlotError;

/// How long a leader may take to confirm its leadership.
const BARRIER_TIMEOUT: Duration = Duration::from_secs(1);
/// How long [`Hub::site_modes`] waits for all partitions to have a leader.
const LEADER_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// The modes of those partitions of a hub whose leaders have answered.
pub(crate) type Modes = BTreeMap<PartitionId, SiteMode>;

/// Asks for the modes of these hubs' partitions that a node leads.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ModesRequest(Vec<HubId>);

type Report = Vec<(HubId, PartitionId, SiteMode)>;

impl PeerCall for ModesRequest {
    const KIND: u8 = message_kinds::SITE_MODES;
    const TIMEOUT: Duration = Duration::from_secs(2);
    type Response = Report;
}

impl Hub {
    /// Returns each partition's mode, from its leader after a read barrier.
    ///
    /// # Errors
    /// Fails if a partition has no leader, or the hub was deleted.
    pub async fn site_modes(&self) -> Result<Vec<SiteMode>, SiteError> {
        let meta = self.shared().meta_state();
        let hub = meta.hubs.get(&self.id());
        let count = hub.ok_or(MetaRejection::UnknownHub)?.placement.len();
        let deadline = Instant::now() + LEADER_TIMEOUT;
        let mut missing = Vec::from_iter((0..).map(PartitionId).take(count));
        let mut modes = Modes::new();
        loop {
            let mut routes = BTreeMap::new();
            for partition in &missing {
                routes.extend(self.route(*partition).map(|node| (*partition, node)));
            }
            let nodes = BTreeSet::from_iter(routes.values().copied());
            let mut hubs = Box::pin(query(self.shared(), nodes, vec![self.id()])).await;
            modes.extend(hubs.remove(&self.id()).unwrap_or_default());
            missing.retain(|partition| !modes.contains_key(partition));
            let Some(leaderless) = missing.first().copied() else {
                return Ok(modes.into_values().collect());
            };
            for (partition, node) in routes {
                if missing.contains(&partition) {
                    self.misrouted(partition, node, None);
                }
            }
            if Instant::now() >= deadline {
                return Err(SlotError::NoLeader(leaderless).into());
            }
            sleep(RETRY_DELAY).await;
        }
    }
}

/// Returns the modes and the lag of all hubs that have a site record. Calls no node if there is none.
pub(crate) async fn collect(shared: &Shared) -> BTreeMap<HubId, (Modes, Option<Duration>)> {
    let meta = shared.meta_state();
    let hubs = Vec::from_iter(meta.hubs_with_site_record());
    if hubs.is_empty() {
        return BTreeMap::new();
    }
    let nodes = BTreeSet::from_iter(meta.nodes.keys().copied());
    let found = Box::pin(query(shared, nodes, hubs)).await;
    let with_lag = found.into_iter().map(|(hub, modes)| {
        let lag = progress::lag(shared, hub, &modes);
        (hub, (modes, lag))
    });
    with_lag.collect()
}

/// Returns the mode that a replica has applied. Logs a failure.
pub(super) fn read_local(replica: &PartitionHandle) -> Option<SiteMode> {
    let mode = replica.reader().site_mode();
    mode.inspect_err(|error| tracing::warn!(%error, "cannot read a partition's site mode"))
        .ok()
}

/// Handles [`message_kinds::SITE_MODES`].
pub(crate) async fn handle_request(shared: &Shared, call: ModesRequest) -> Result<Report, Refused> {
    let mut reads = Vec::new();
    for replica in shared.partitions() {
        if replica.is_elected() && call.0.contains(&replica.hub_id()) {
            reads.push(read_after_barrier(replica));
        }
    }
    Ok(join_all(reads).await.into_iter().flatten().collect())
}

async fn read_after_barrier(replica: PartitionHandle) -> Option<(HubId, PartitionId, SiteMode)> {
    let barrier = timeout(BARRIER_TIMEOUT, replica.read_barrier()).await;
    barrier.ok()?.ok()?;
    Some((replica.hub_id(), replica.id(), read_local(&replica)?))
}

async fn query(
    shared: &Shared,
    nodes: BTreeSet<NodeId>,
    hubs: Vec<HubId>,
) -> BTreeMap<HubId, Modes> {
    let mut calls = Vec::new();
    for node in nodes {
        calls.push(fetch_report(shared, node, ModesRequest(hubs.clone())));
    }
    let reports = join_all(calls).await;
    let mut modes: BTreeMap<HubId, Modes> = BTreeMap::new();
    for (hub, partition, mode) in reports.into_iter().flatten() {
        modes.entry(hub).or_default().insert(partition, mode);
    }
    modes
}

async fn fetch_report(shared: &Shared, node: NodeId, call: ModesRequest) -> Report {
    if node == shared.me {
        handle_request(shared, call).await.unwrap_or_default()
    } else {
        peer_call::call_peer(&shared.network, node, &call)
            .await
            .unwrap_or_default()
    }
}
