//! A link on which a back end reads a partition.

use std::collections::VecDeque;

use roost_actors::client::{EventFollower, PartitionInfo, StoredEvent};
use roost_actors::{ReaderLease, ReaderProgress};
use roost_model::PartitionId;

/// Events per read; enough to keep a client busy while the next read is in flight.
pub(crate) const EVENTS_PER_READ: usize = 512;

#[derive(Debug)]
pub(crate) struct Reader {
    pub(crate) partition: PartitionId,
    /// The consumer group.
    pub(crate) group: String,
    /// Reads the partition's events. `None` while a read is in flight.
    pub(crate) follower: Option<Box<EventFollower>>,
    /// Events that were read and not sent.
    pub(crate) buffer: VecDeque<StoredEvent>,
    /// Whether the client requested the partition's last enqueued position with each event.
    pub(crate) wants_info: bool,
    pub(crate) info: Option<PartitionInfo>,
    pub(crate) lease: ReaderLease,
    /// The offset that the consumer group's lag is measured from.
    pub(crate) progress: ReaderProgress,
}

impl Reader {
    pub(crate) fn new(
        partition: PartitionId,
        group: String,
        follower: EventFollower,
        wants_info: bool,
        lease: ReaderLease,
        progress: ReaderProgress,
    ) -> Reader {
        Reader {
            partition,
            group,
            follower: Some(Box::new(follower)),
            buffer: VecDeque::new(),
            wants_info,
            info: None,
            lease,
            progress,
        }
    }
}
