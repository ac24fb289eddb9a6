//! Bounds the devices of a connection that connect at a time.
//!
//! A gateway attaches thousands of links at once. Those beyond the bound wait here, where they cost nothing, and leave
//! when their links go. The bound is for each partition, so that one without a leader holds up no other.

use std::collections::BTreeMap;

use roost_model::{Identity, PartitionId};

/// Devices of one partition that connect at a time.
const MAX_CONNECTING: usize = 32;

#[derive(Debug, Default)]
pub(crate) struct ConnectQueue {
    /// Only partitions with a device that connects or waits.
    partitions: BTreeMap<PartitionId, Partition>,
    last_number: u64,
    /// Whether a device had to wait since this was last asked.
    has_overflowed: bool,
}

#[derive(Debug, Default)]
struct Partition {
    connecting: usize,
    waiting: BTreeMap<u64, Identity>,
}

impl ConnectQueue {
    /// Adds a device behind the others, and gives the number by which it can be removed.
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

    /// Removes a device that waits.
    pub(crate) fn remove(&mut self, partition: PartitionId, number: u64) {
        if let Some(queue) = self.partitions.get_mut(&partition) {
            queue.waiting.remove(&number);
        }
    }

    /// The device that has waited longest, if there is room. It counts until [`ConnectQueue::finish`].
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
    fn a_full_partition_holds_up_only_its_own_devices_and_skips_those_that_left() {
        let (full, other) = (PartitionId(0), PartitionId(1));
        let device = |number: usize| format!("d{number}").parse::<Identity>().unwrap();
        let mut queue = ConnectQueue::default();
        let numbers: Vec<_> = (0..MAX_CONNECTING + 2)
            .map(|at| queue.push(full, device(at)))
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
