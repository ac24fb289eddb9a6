//! This node's statistics for a hub, and the positions of the readers that it serves.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use roost_cluster::{PartitionHandle, PartitionStatus, Role, SpawnBoxed as _, blocking};
use roost_model::{NodeId, PartitionId, SequenceNumber, Timestamp};

use super::{Context, ServeAtNode};
use crate::wire::error::Refused;
use crate::wire::reply::ReplyPort;
use crate::wire::report::{
    NodeReport, ReadHubSamples, ReadNodeReport, ReadSubscriptions, ReaderPosition, ReplicaReport,
};

/// How long the position of a reader that has left is kept.
const DEPARTED_RETENTION: Duration = Duration::from_secs(24 * 3600);

/// The readers of each consumer group and partition.
#[derive(Debug, Default)]
pub(crate) struct ReaderPositions(Mutex<BTreeMap<(String, PartitionId), GroupReaders>>);

#[derive(Debug, Default)]
struct GroupReaders {
    /// The next sequence number of each attached reader.
    attached: Vec<Arc<AtomicU64>>,
    /// The position of the reader that left last, and the time at which it left.
    departed: Option<(SequenceNumber, Timestamp)>,
}

// === impl ReaderPositions ===

impl ReaderPositions {
    pub(crate) fn attach(&self, key: (String, PartitionId), next: Arc<AtomicU64>) {
        self.0.lock().entry(key).or_default().attached.push(next);
    }

    pub(crate) fn detach(
        &self,
        key: &(String, PartitionId),
        next: &Arc<AtomicU64>,
        now: Timestamp,
    ) {
        if let Some(readers) = self.0.lock().get_mut(key) {
            readers.attached.retain(|other| !Arc::ptr_eq(other, next));
            readers.departed = Some((SequenceNumber(next.load(Ordering::Relaxed)), now));
        }
    }

    /// Lists all positions, and forgets those of deleted groups and of readers that left long ago.
    fn list(&self, exists: impl Fn(&str) -> bool, now: Timestamp) -> Vec<ReaderPosition> {
        let mut groups = self.0.lock();
        groups.retain(|(group, _), readers| {
            let is_recent = |(_, at): &(_, Timestamp)| now.since(*at) < DEPARTED_RETENTION;
            readers.departed = readers.departed.filter(is_recent);
            exists(group) && (readers.departed.is_some() || !readers.attached.is_empty())
        });
        let mut all = Vec::new();
        for ((group, partition), readers) in groups.iter() {
            let attached = readers.attached.iter();
            let attached =
                attached.map(|next| (SequenceNumber(next.load(Ordering::Relaxed)), None));
            let departed = readers.departed.map(|(next, at)| (next, Some(at)));
            all.extend(
                attached
                    .chain(departed)
                    .map(|(next, left_at)| ReaderPosition {
                        group: group.clone(),
                        partition: *partition,
                        next,
                        left_at,
                    }),
            );
        }
        all
    }
}

impl ServeAtNode for ReadNodeReport {
    fn serve(self, context: &Arc<Context>, reply: ReplyPort<Self::Answer>) {
        let context = Arc::clone(context);
        context.runtime.clone().spawn_boxed(async move {
            // Use a blocking thread, because checkpoints are read from disk.
            match blocking::run(move || node_report(&context)).await {
                Ok(report) => reply.send(report),
                Err(_) => reply.refuse(Refused::Unknown),
            }
        });
    }
}

impl ServeAtNode for ReadHubSamples {
    fn serve(self, context: &Arc<Context>, reply: ReplyPort<Self::Answer>) {
        let samples = context.samples.lock().clone();
        reply.send(samples);
    }
}

impl ServeAtNode for ReadSubscriptions {
    fn serve(self, context: &Arc<Context>, reply: ReplyPort<Self::Answer>) {
        let lists = self.0.iter().map(|identity| {
            let partition = context.partition_of(identity)?;
            context.sessions.subscriptions(partition, identity)
        });
        reply.send(lists.collect::<Vec<_>>());
    }
}

fn node_report(context: &Context) -> NodeReport {
    let replicas = context
        .hub
        .status()
        .partitions
        .into_iter()
        .filter_map(|status| {
            let replica = context.hub.partition(PartitionId(status.id))?;
            replica_report(&replica, status)
        });
    let settings = context.settings();
    let exists = |group: &str| {
        let settings = settings.as_ref();
        settings.is_some_and(|settings| settings.consumer_group(group).is_some())
    };
    NodeReport {
        throttles: context.throttle_report(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        sessions: context.sessions.len() as u64,
        sync_micros: roost_engine::recent_sync_micros(),
        replicas: replicas.collect(),
        readers: context
            .reader_positions
            .list(exists, context.cluster.clock().now()),
    }
}

/// Returns `None` if the replica's tables cannot be read. The other replicas still report on the partition.
fn replica_report(replica: &PartitionHandle, status: PartitionStatus) -> Option<ReplicaReport> {
    let reader = replica.reader();
    let checkpoints = reader.checkpoints().ok()?.into_iter();
    let counts = reader.statistics();
    let bounds = reader.bounds();
    let last_index = status.last_log_index.unwrap_or_default();
    let replicated = status.replicated.into_iter().flatten();
    Some(ReplicaReport {
        partition: PartitionId(status.id),
        leads: matches!(*replica.role().borrow(), Role::Leader { .. }),
        term: status.term.unwrap_or_default(),
        voters: status.voters.into_iter().map(NodeId).collect(),
        entries_behind: replicated
            .map(|(node, index)| (NodeId(node), index.map(|at| last_index.saturating_sub(at))))
            .collect(),
        devices: counts.total,
        connected_devices: counts.connected,
        begin_sequence: bounds.begin,
        next_sequence: bounds.next,
        checkpoints: checkpoints
            .map(|(group, stored)| (group, stored.sequence, stored.updated_at))
            .collect(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_readers_position_outlives_it_for_a_day_or_until_its_group_is_deleted() {
        let positions = ReaderPositions::default();
        let key = ("a".to_owned(), PartitionId(1));
        let next = Arc::new(AtomicU64::new(7));
        let listed = |exists: bool, now| -> Vec<_> {
            let all = positions.list(|_| exists, now).into_iter();
            all.map(|one| (one.next.get(), one.left_at)).collect()
        };
        let now = Timestamp(1000);
        positions.attach(key.clone(), Arc::clone(&next));
        assert_eq!(listed(true, now), [(7, None)]);
        positions.detach(&key, &next, now);
        assert_eq!(listed(true, now), [(7, Some(now))]);
        assert_eq!(listed(true, now.saturating_add(DEPARTED_RETENTION)), []);
        positions.attach(key, next);
        assert_eq!(listed(false, now), []);
    }
}
