//! Tracks the events that replicas add and expire during a simulation.

use std::collections::BTreeMap;

use roost_cluster::PartitionHandle;
use roost_model::{HubId, MessageSource, NodeId, PartitionId, SequenceNumber, Timestamp};

use super::event::StoredEvent;
use super::node::SimNode;

/// The maximum number of events per read.
const READ_BATCH: usize = 10_000;

/// The event streams of all partitions, including expired events.
#[derive(Debug, Default)]
pub(super) struct Streams(BTreeMap<(HubId, PartitionId), Stream>);

/// One partition's stream.
#[derive(Debug)]
struct Stream {
    partition: PartitionId,
    /// The next sequence number to read.
    next: SequenceNumber,
    /// The telemetry events. Other kinds of event are not recorded.
    events: Vec<StoredEvent>,
    /// The number of leading `events` that have expired.
    expired: usize,
    /// The enqueue time of the last event of any kind.
    last_enqueued_at: Timestamp,
    violations: Vec<String>,
}

// === impl Streams ===

impl Streams {
    /// Records the events added and removed since the last call.
    ///
    /// # Errors
    /// When a replica cannot be read.
    pub(super) fn follow_replicas(
        &mut self,
        nodes: &BTreeMap<NodeId, SimNode>,
        now: u64,
    ) -> anyhow::Result<()> {
        let services = nodes.values().filter_map(SimNode::services);
        for hub in services.flat_map(|services| services.hubs.cluster().hubs()) {
            for replica in hub.partitions() {
                let stream = self.0.entry((hub.id(), replica.id()));
                stream
                    .or_insert_with(|| Stream::new(replica.id()))
                    .follow(&replica, now)?;
            }
        }
        Ok(())
    }

    /// Returns all telemetry observed in a hub, including expired events.
    pub(super) fn events(&self, hub: HubId) -> impl Iterator<Item = &StoredEvent> {
        let streams = self.0.iter().filter(move |((id, _), _)| *id == hub);
        streams.flat_map(|(_, stream)| &stream.events)
    }

    /// Returns a description of each event whose enqueue time is earlier than its predecessor's.
    pub(super) fn violations(&self) -> impl Iterator<Item = &String> {
        self.0.values().flat_map(|stream| &stream.violations)
    }
}

// === impl Stream ===

impl Stream {
    fn new(partition: PartitionId) -> Stream {
        Stream {
            partition,
            next: SequenceNumber(0),
            events: Vec::new(),
            expired: 0,
            last_enqueued_at: Timestamp::NEVER,
            violations: Vec::new(),
        }
    }

    /// Records a replica's new and expired events.
    fn follow(&mut self, replica: &PartitionHandle, now: u64) -> anyhow::Result<()> {
        let bounds = replica.reader().bounds();
        if bounds.next > self.next {
            for batch in replica.reader().events(self.next, READ_BATCH, usize::MAX)? {
                let header = batch.header;
                // The stream follows a clock that was set back, but not the skew between leaders.
                if header.enqueued_at < self.last_enqueued_at
                    && !self.last_enqueued_at.is_ahead_of(header.enqueued_at)
                {
                    let partition = self.partition;
                    let base = header.base_sequence;
                    let earlier = self.last_enqueued_at.since(header.enqueued_at);
                    self.violations.push(format!(
                        "event {base} of partition {partition} is dated {earlier:?} before its predecessor"
                    ));
                }
                self.next = header.next_sequence();
                for record in batch.iter() {
                    let before = std::mem::replace(&mut self.last_enqueued_at, header.enqueued_at);
                    let (sequence, record) = record?;
                    if record.source() == MessageSource::Telemetry {
                        let position = (self.partition, sequence);
                        let event =
                            StoredEvent::read(position, header.enqueued_at, before, &record)?;
                        self.events.push(event);
                    }
                }
            }
        }
        let kept = self.events[self.expired..].iter_mut();
        for event in kept.take_while(|event| event.position.1 < bounds.begin) {
            event.deleted_at = Some(now);
            self.expired += 1;
        }
        Ok(())
    }
}
