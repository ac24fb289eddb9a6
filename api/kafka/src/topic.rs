//! The hub's event stream as a topic.

use std::collections::BTreeSet;
use std::ops::Range;

use kafka_protocol::messages::{BrokerId, TopicName};
use kafka_protocol::protocol::StrBytes;
use roost_actors::HubClient;
use roost_edge::Edge;
use roost_model::{PartitionId, Retention, SequenceNumber};
use uuid::Uuid;

use crate::error::PartitionError;

/// The only broker. It leads every partition and coordinates every group.
pub(crate) const BROKER: BrokerId = BrokerId(0);

/// How many offsets a forced failover skips.
const FAILOVER_GAP: Range<i64> = 100_000..1 << 48;

/// A hub's only topic. Its names follow the hub's name and aliases.
#[derive(Debug)]
pub(crate) struct Topic {
    edge: Edge,
    id: Uuid,
    partitions: u16,
}

impl Topic {
    /// Returns the topic of a pinned handle's hub, or `None` if the hub was deleted.
    pub(crate) fn of(edge: &Edge) -> Option<Self> {
        let hub = edge.cluster_hub();
        let meta = hub.cluster().meta().borrow().clone();
        let oldest = meta.hub_lineage(hub.id())?.ids().last()?;
        Some(Self {
            edge: edge.clone(),
            id: Uuid::from_u128(oldest.cluster ^ u128::from(oldest.hub.get())),
            partitions: edge.client().partition_count(),
        })
    }

    pub(crate) fn name(&self) -> TopicName {
        TopicName(StrBytes::from_string(
            self.edge.hub().event_stream().to_owned(),
        ))
    }

    /// Returns the id, which survives a restore and a failover.
    pub(crate) fn id(&self) -> Uuid {
        self.id
    }

    pub(crate) fn has_name(&self, name: &str) -> bool {
        self.edge.is_event_stream(name)
    }

    /// Returns the cause to report for a name that is not the topic's.
    pub(crate) fn unknown_name(&self, name: &str) -> String {
        format!(
            "there is no topic {name:?}: the hub's topic is {:?}",
            self.name()
        )
    }

    pub(crate) fn retention(&self) -> Option<Retention> {
        let hub = self.edge.cluster_hub();
        let meta = hub.cluster().meta_state();
        Some(
            meta.hubs
                .get(&hub.id())?
                .settings
                .configuration
                .retention
                .clone(),
        )
    }

    pub(crate) fn partition_count(&self) -> u16 {
        self.partitions
    }

    pub(crate) fn partition(&self, name: &str, index: i32) -> Option<PartitionId> {
        self.partition_at(index).filter(|_| self.has_name(name))
    }

    /// Looks up the partitions that a request lists under `name`, and adds them to `seen`. Repeats are refused, which
    /// bounds the work for a request.
    pub(crate) fn distinct_partitions(
        &self,
        name: &str,
        indexes: impl Iterator<Item = i32>,
        seen: &mut BTreeSet<PartitionId>,
    ) -> Vec<Result<PartitionId, PartitionError>> {
        let is_known = self.has_name(name);
        let partitions = indexes.map(
            |index| match self.partition_at(index).filter(|_| is_known) {
                Some(partition) if seen.insert(partition) => Ok(partition),
                Some(_) => Err(PartitionError::Repeated),
                None => Err(PartitionError::Unknown),
            },
        );
        partitions.collect()
    }

    fn partition_at(&self, index: i32) -> Option<PartitionId> {
        let index = u16::try_from(index).ok()?;
        (index < self.partitions).then_some(PartitionId(index))
    }
}

/// Converts a sequence number to Kafka's signed offset.
pub(crate) fn offset_of(sequence: SequenceNumber) -> i64 {
    i64::try_from(sequence.get()).unwrap_or(i64::MAX)
}

/// Fails with a temporary error if the hub's other site may have issued `offset`. After a forced failover, the former
/// primary serves clients until it learns of its successor, and must not make them discard their offsets.
pub(crate) fn check_not_superseded(
    hub: &HubClient,
    offset: i64,
    end: i64,
) -> Result<(), PartitionError> {
    if FAILOVER_GAP.contains(&offset.saturating_sub(end)) && hub.cluster_hub().site().peer.is_some()
    {
        let cause = format!(
            "the offset {offset} is far past the end: the other site may have become the primary"
        );
        return Err(PartitionError::Unavailable(cause));
    }
    Ok(())
}
