//! A link on which a back end reads a partition.

use std::collections::VecDeque;

use roost_actors::client::{PartitionInfo, ReadFrom, StoredEvent};
use roost_actors::{ReaderLease, ReaderProgress};
use roost_model::PartitionId;

/// Events per read; enough to keep a client busy while the next read is in flight.
pub(crate) const PAGE: usize = 512;

#[derive(Debug)]
pub(crate) struct Reader {
    pub(crate) partition: PartitionId,
    /// The consumer group.
    pub(crate) group: String,
    /// Where the next read begins.
    pub(crate) from: ReadFrom,
    /// Events that were read and not sent.
    pub(crate) buffer: VecDeque<StoredEvent>,
    /// Whether a read is in flight.
    pub(crate) reading: bool,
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
        from: ReadFrom,
        wants_info: bool,
        lease: ReaderLease,
        progress: ReaderProgress,
    ) -> Reader {
        Reader {
            partition,
            group,
            from,
            buffer: VecDeque::new(),
            reading: false,
            wants_info,
            info: None,
            lease,
            progress,
        }
    }
}
