//! Collects each node's disk usage, and the size and event rate of its replicas.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bincode::{Decode, Encode};
use bytes::Bytes;
use futures::future::join_all;
use openraft::async_runtime::watch::WatchReceiver as _;
use roost_model::{HubId, NodeId, Timestamp, codec};
use roost_partition::{PartitionError, Reader};

use crate::blocking;
use crate::control::membership::{is_up_and_caught_up, leads};
use crate::meta::{MetaCommand, PlacementCommand, Usage};
use crate::net::message_kinds;
use crate::net::refusal::{MALFORMED, STOPPED, refused};
use crate::net::rpc::Refused;
use crate::replica::group::Group;
use crate::replica::partition::PartitionHandle;
use crate::shared::Shared;
use crate::store::Check;

const VERSION: u8 = 1;
/// The version of a request that names a [`SizeKind`].
const SIZE_KIND_VERSION: u8 = 2;
/// An allowance for a replica's rows that are not flushed yet.
const UNFLUSHED_BYTES: u64 = 64 << 20;
const QUERY_TIMEOUT: Duration = Duration::from_secs(2);
/// A disk counts as full when less than this share of it is free...
const MIN_FREE_RATIO: f64 = 0.15;
/// ...unless it could take all replicas of the fullest node and still have this many bytes free.
const DEFAULT_RESERVE_BYTES: u64 = 10 << 30;
/// Replica size that adds one unit of weight, the load measure that placement balances. An idle, empty replica weighs
/// one.
const BYTES_PER_WEIGHT: f64 = (1u64 << 30) as f64;
/// Events per second that add one unit of weight.
const RATE_PER_WEIGHT: f64 = 100.0;
/// Minimum period over which the event rate is averaged.
const MIN_RATE_PERIOD: Duration = Duration::from_secs(600);

/// How replicas are measured.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
enum SizeKind {
    Uncompressed,
    OnDisk,
}

/// One node's usage. Sizes are floats because their fixed-length encoding keeps the simulation deterministic.
#[derive(Debug, Default, Encode, Decode)]
pub(crate) struct NodeUsage {
    pub(crate) free_bytes: f64,
    pub(crate) disk_bytes: f64,
    pub(crate) replicas: Vec<ReplicaUsage>,
}

/// The size and event rate of one replica of a partition.
#[derive(Debug, Default, Encode, Decode)]
pub(crate) struct ReplicaUsage {
    pub(crate) hub: HubId,
    pub(crate) partition: u16,
    pub(crate) bytes: f64,
    /// Bytes received so far of an incoming snapshot.
    pub(crate) received_bytes: f64,
    pub(crate) events_per_second: f64,
    /// Set if this replica leads.
    pub(crate) lead: Option<LeaderProgress>,
}

/// A leader's view of its group.
#[derive(Debug, Encode, Decode)]
pub(crate) struct LeaderProgress {
    /// The committed voters; empty while they change.
    pub(crate) voters: BTreeSet<NodeId>,
    /// The voters and learners that are reachable and caught up.
    pub(crate) caught_up: BTreeSet<NodeId>,
}

// === impl Shared ===

impl Shared {
    /// Collects the usage of one hub, or of all hubs, from the nodes that respond.
    pub(crate) async fn query_usage(&self, hub: Option<HubId>) -> BTreeMap<NodeId, NodeUsage> {
        self.query_usage_by(hub, SizeKind::Uncompressed).await
    }

    /// Like [`Shared::query_usage`], but with the disk space that replicas take.
    pub(crate) async fn query_disk_usage(&self, hub: Option<HubId>) -> BTreeMap<NodeId, NodeUsage> {
        self.query_usage_by(hub, SizeKind::OnDisk).await
    }

    async fn query_usage_by(
        &self,
        hub: Option<HubId>,
        kind: SizeKind,
    ) -> BTreeMap<NodeId, NodeUsage> {
        let meta = self.meta_state();
        let query = async |node: &NodeId| {
            if *node == self.me {
                return Some((*node, measure(self, hub, kind).await.ok()?));
            }
            let request = Bytes::from(match kind {
                SizeKind::Uncompressed => codec::encode(VERSION, &hub),
                SizeKind::OnDisk => codec::encode(SIZE_KIND_VERSION, &(hub, kind)),
            });
            let response = self
                .network
                .call(*node, message_kinds::USAGE, request, QUERY_TIMEOUT);
            Some((*node, codec::decode(VERSION, &response.await.ok()?).ok()?.1))
        };
        let responses = join_all(meta.nodes.keys().map(query)).await;
        responses.into_iter().flatten().collect()
    }

    /// Updates the usage in the meta state. Call it before a placement decision.
    pub(crate) async fn record_usage(&self) {
        let (nodes, stores) = tokio::join!(self.query_usage(None), self.query_stores(Check::Known));
        let mut usage = summarize(&nodes, self.placement_reserve_bytes);
        usage.full.extend(stores.unwritable_nodes());
        if usage != self.meta_state().usage {
            // Without a quorum, the placement command that follows fails too and reports the error.
            let _ = self
                .propose_meta(MetaCommand::Placement(PlacementCommand::Weigh(usage)))
                .await;
        }
    }
}

/// Finds the full nodes and each hub's weight, which is that of its heaviest replica.
fn summarize(nodes: &BTreeMap<NodeId, NodeUsage>, reserve_bytes: Option<u64>) -> Usage {
    let mut usage = Usage::default();
    let used_bytes = |node: &NodeUsage| {
        node.replicas
            .iter()
            .map(|replica| replica.bytes)
            .sum::<f64>()
    };
    let reserve = reserve_bytes.unwrap_or(DEFAULT_RESERVE_BYTES) as f64;
    let required_bytes = reserve + nodes.values().map(used_bytes).fold(0.0, f64::max);
    for (node, report) in nodes {
        if report.free_bytes < required_bytes.min(report.disk_bytes * MIN_FREE_RATIO) {
            usage.full.insert(*node);
        }
        for replica in &report.replicas {
            let weight = 1.0
                + replica.bytes / BYTES_PER_WEIGHT
                + replica.events_per_second / RATE_PER_WEIGHT;
            if weight >= 2.0 {
                let heaviest = usage.weights.entry(replica.hub).or_default();
                *heaviest = (*heaviest).max(weight as u32);
            }
        }
    }
    usage
}

/// Handles [`message_kinds::USAGE`].
pub(crate) async fn handle_usage(shared: &Shared, request: Bytes) -> Result<Bytes, Refused> {
    let decoded = if codec::version(&request) == Some(VERSION) {
        codec::decode::<Option<HubId>>(VERSION, &request)
            .map(|(_, hub)| (hub, SizeKind::Uncompressed))
    } else {
        codec::decode::<(Option<HubId>, SizeKind)>(SIZE_KIND_VERSION, &request)
            .map(|(_, fields)| fields)
    };
    let (hub, kind) = decoded.map_err(|error| refused(MALFORMED, error))?;
    let usage = measure(shared, hub, kind).await;
    Ok(codec::encode(VERSION, &usage.map_err(|error| refused(STOPPED, error))?).into())
}

async fn measure(
    shared: &Shared,
    hub: Option<HubId>,
    kind: SizeKind,
) -> std::io::Result<NodeUsage> {
    let mut partitions = shared.partitions();
    partitions.retain(|partition| hub.is_none_or(|hub| hub == partition.hub_id()));
    let mut replicas = Vec::new();
    for partition in partitions {
        replicas.push(measure_replica(shared, &partition, kind).await?);
    }
    let log = &shared.storage.log;
    Ok(NodeUsage {
        free_bytes: log.free_bytes().map_err(std::io::Error::other)? as f64,
        disk_bytes: log.disk_bytes().map_err(std::io::Error::other)? as f64,
        replicas,
    })
}

async fn measure_replica(
    shared: &Shared,
    partition: &PartitionHandle,
    kind: SizeKind,
) -> std::io::Result<ReplicaUsage> {
    let reader = partition.reader().clone();
    let now = shared.time.now();
    let measured = blocking::run(move || {
        let mut bytes = reader.approximate_bytes()?;
        if kind == SizeKind::OnDisk {
            bytes = bytes.min(reader.event_usage(now)?.disk_bytes + UNFLUSHED_BYTES);
        }
        Ok((bytes, event_rate(&reader, now)?))
    });
    let (bytes, events_per_second) = measured
        .await?
        .map_err(std::io::Error::other::<PartitionError>)?;
    let group = &partition.inner.group;
    Ok(ReplicaUsage {
        hub: partition.hub_id(),
        partition: partition.id().get(),
        bytes: bytes as f64,
        received_bytes: shared
            .server
            .received(group.id)
            .map_or(0, |snapshot| snapshot.bytes) as f64,
        events_per_second,
        lead: leads(group).then(|| describe_lead(shared, group)),
    })
}

/// Returns the average events per second over the retained events.
fn event_rate(reader: &Reader, now: Timestamp) -> Result<f64, PartitionError> {
    let bounds = reader.bounds();
    let span = now.since(reader.oldest_enqueued_at()?.unwrap_or(now));
    Ok((bounds.next.get() - bounds.begin.get()) as f64 / span.max(MIN_RATE_PERIOD).as_secs_f64())
}

fn describe_lead(shared: &Shared, group: &Group) -> LeaderProgress {
    let metrics = group.raft.server_metrics();
    let committed = metrics.borrow_watched().committed_membership_config.clone();
    let voters = match committed.membership().get_joint_config().as_slice() {
        [only] => only.iter().copied().map(NodeId).collect(),
        _ => BTreeSet::new(),
    };
    let members = group
        .raft
        .voter_ids()
        .chain(group.raft.learner_ids())
        .map(NodeId);
    LeaderProgress {
        voters,
        caught_up: members
            .filter(|node| is_up_and_caught_up(shared, group, *node))
            .collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hub_weight_counts_size_and_event_rate_and_nearly_full_nodes_are_listed() {
        let replica = |hub, gibibytes: f64, events_per_second| ReplicaUsage {
            hub: HubId(hub),
            partition: 0,
            bytes: gibibytes * BYTES_PER_WEIGHT,
            received_bytes: 0.0,
            events_per_second,
            lead: None,
        };
        let node = |free_bytes, replicas| NodeUsage {
            free_bytes,
            disk_bytes: 100.0,
            replicas,
        };
        let nodes = BTreeMap::from([
            (
                NodeId(1),
                node(14.0, vec![replica(0, 0.5, 10.0), replica(1, 3.0, 200.0)]),
            ),
            (NodeId(2), node(16.0, vec![replica(1, 1.0, 0.0)])),
        ]);
        let usage = summarize(&nodes, None);
        assert_eq!(usage.weights, [(HubId(1), 6)].into());
        assert_eq!(usage.full, [NodeId(1)].into());

        let large_disk = |gibibytes| NodeUsage {
            free_bytes: 30e9,
            disk_bytes: 250e9,
            replicas: vec![replica(0, gibibytes, 0.0)],
        };
        let full = |gibibytes| summarize(&[(NodeId(1), large_disk(gibibytes))].into(), None).full;
        assert_eq!([1.0, 100.0].map(|size| full(size).len()), [0, 1]);

        let nodes = BTreeMap::from([(NodeId(1), node(14.0, Vec::new()))]);
        let full = |reserve| summarize(&nodes, Some(reserve)).full.len();
        assert_eq!([14, 15].map(full), [0, 1]);
    }
}
