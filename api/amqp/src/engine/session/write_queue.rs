//! The queue of links that are waiting for the session's flow control window to open.

use std::collections::BTreeMap;

/// A FIFO queue that holds each link handle once. All operations take logarithmic time.
#[derive(Debug, Default)]
pub(super) struct WriteQueue {
    by_position: BTreeMap<u64, u32>,
    positions: BTreeMap<u32, u64>,
}

impl WriteQueue {
    pub(super) fn len(&self) -> usize {
        self.positions.len()
    }

    /// Appends `handle`. A handle that is already queued keeps its position.
    pub(super) fn push_back(&mut self, handle: u32) {
        let end = self
            .by_position
            .last_key_value()
            .map_or(0, |(last, _)| last + 1);
        let position = *self.positions.entry(handle).or_insert(end);
        self.by_position.insert(position, handle);
    }

    pub(super) fn pop_front(&mut self) -> Option<u32> {
        let (_, handle) = self.by_position.pop_first()?;
        self.positions.remove(&handle);
        Some(handle)
    }

    pub(super) fn remove(&mut self, handle: u32) {
        if let Some(position) = self.positions.remove(&handle) {
            self.by_position.remove(&position);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn handles_are_deduplicated_and_popped_in_fifo_order() {
        let mut queue = WriteQueue::default();
        for handle in [7, 3, 5, 7] {
            queue.push_back(handle);
        }
        queue.remove(3);
        queue.push_back(3);
        let popped: Vec<_> = std::iter::from_fn(|| queue.pop_front()).collect();
        assert_eq!(popped, [7, 5, 3]);
    }
}
