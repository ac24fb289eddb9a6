//! Limits how many devices of a connection connect concurrently.
//!
//! A gateway attaches thousands of links at once. Excess devices wait in this queue, which is cheap, and leave it if
//! their links detach. The limit is per partition, so that one without a leader does not block the others.

use std::collections::BTreeMap;

use roost_model::{Identity, PartitionId};

/// Maximum number of concurrent connects per partition.
const MAX_CONNECTING: usize = 32;

#[derive(Debug, Default)]
pub(crate) struct ConnectQueue {
    /// The partitions that have connecting or queued devices.
    partitions: BTreeMap<PartitionId, Partition>,
    last_number: u64,
    /// Whether a device had to wait since the last call to `take_overflow`.
    has_overflowed: bool,
}

#[derive(Debug, Default)]
struct Partition {
    connecting: usize,
    waiting: BTreeMap<u64, Identity>,
}

impl ConnectQueue {
    /// Enqueues a device and returns the number by which it can be removed.
    pub(crate) fn push(&mut self, partition: PartitionId, identity: Identity) -> u64 {
        self.last_number += 1;
        let queue = self.partitions.entry(partition).or_default();
        queue.waiting.insert(self.last_number, identity);
        self.has_overflowed |= queue.connecting >= MAX_CONNECTING;
        self.last_number
    }

    pub(crate) fn take_overflow(&mut self) -> bool {
        std::mem::take(&mut self.has_overflowed)
    }

    /// Removes a queued device.
    pub(crate) fn remove(&mut self, partition: PartitionId, number: u64) {
        if let Some(queue) = self.partitions.get_mut(&partition) {
            queue.waiting.remove(&number);
        }
    }

    /// Dequeues the oldest device if a slot is free. It holds the slot until [`ConnectQueue::finish`].
    pub(crate) fn start_next(&mut self, partition: PartitionId) -> Option<Identity> {
        let queue = self
            .partitions
            .get_mut(&partition)
            .filter(|queue| queue.connecting < MAX_CONNECTING)?;
        let (_, identity) = queue.waiting.pop_first()?;
        queue.connecting += 1;
        Some(identity)
    }

    pub(crate) fn finish(&mut self, partition: PartitionId) {
        if let Some(queue) = self.partitions.get_mut(&partition) {
            queue.connecting = queue.connecting.saturating_sub(1);
            if queue.connecting == 0 && queue.waiting.is_empty() {
                self.partitions.remove(&partition);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_partition_blocks_only_its_own_devices_and_skips_removed_ones() {
        let full = PartitionId(0);
        let other = PartitionId(1);
        let device = |number: usize| format!("d{number}").parse::<Identity>().unwrap();
        let mut queue = ConnectQueue::default();
        let numbers: Vec<_> = (0..MAX_CONNECTING + 2)
            .map(|index| queue.push(full, device(index)))
            .collect();
        assert_eq!(
            std::iter::from_fn(|| queue.start_next(full)).count(),
            MAX_CONNECTING
        );
        queue.push(other, device(0));
        assert!(!queue.take_overflow());
        queue.push(full, device(999));
        assert!(queue.take_overflow() && !queue.take_overflow());
        assert_eq!(queue.start_next(other), Some(device(0)));
        queue.remove(full, numbers[MAX_CONNECTING]);
        queue.finish(full);
        assert_eq!(queue.start_next(full), Some(device(MAX_CONNECTING + 1)));
    }
}
