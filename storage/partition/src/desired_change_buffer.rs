//! An in-memory buffer of the latest changes of desired properties, for subscribed devices.
//!
//! A leader that dies loses the notifications that it was about to send. The other replicas have applied the
//! same changes, so the next leader can send them again, one by one. The buffer is not replicated state: it
//! is empty after a start or a snapshot, and evicts its oldest changes.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use crate::desired_change::DesiredChange;

/// Per-partition limits on the number and approximate size of buffered changes.
const MAX_CHANGES: usize = 16_384;
const MAX_BYTES: usize = 2 << 20;
/// Approximate bytes that a change takes beside its patch.
const OVERHEAD: usize = 128;

/// A change of an identity's desired properties.
#[derive(Debug)]
pub(crate) struct BufferedChange {
    /// The identity's key.
    pub(crate) key: Arc<[u8]>,
    /// `$version` before the change.
    pub(crate) from: u64,
    pub(crate) change: DesiredChange,
}

/// Per identity, a gapless chain of versions of the desired properties.
#[derive(Debug, Default)]
pub(crate) struct DesiredChangeBuffer {
    by_key: HashMap<Arc<[u8]>, VecDeque<Step>>,
    /// The eviction order, oldest first. May refer to steps that were already removed.
    order: VecDeque<(u64, Arc<[u8]>)>,
    next: u64,
    bytes: usize,
}

#[derive(Debug)]
struct Step {
    number: u64,
    from: u64,
    change: DesiredChange,
}

impl DesiredChangeBuffer {
    pub(crate) fn push(&mut self, buffered: BufferedChange) {
        let BufferedChange { key, from, change } = buffered;
        let number = self.next;
        self.next += 1;
        self.bytes += size(&change);
        self.order.push_back((number, Arc::clone(&key)));
        let steps = self.by_key.entry(key).or_default();
        if steps.back().is_some_and(|last| last.change.version != from) {
            // The chain has a gap: the device was not subscribed meanwhile, or was created again.
            let removed = steps.drain(..).map(|step| size(&step.change));
            self.bytes -= removed.sum::<usize>();
        }
        steps.push_back(Step {
            number,
            from,
            change,
        });
        while self.order.len() > MAX_CHANGES || self.bytes > MAX_BYTES {
            self.drop_oldest();
        }
    }

    /// Returns the approximate size of the buffered changes.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    fn drop_oldest(&mut self) {
        let Some((number, key)) = self.order.pop_front() else {
            return;
        };
        let Some(steps) = self.by_key.get_mut(&key) else {
            return;
        };
        if let Some(step) = steps.pop_front_if(|step| step.number == number) {
            self.bytes -= size(&step.change);
        }
        if steps.is_empty() {
            self.by_key.remove(&key);
        }
    }

    /// Returns the changes after `version` in order, or `None` if they are not buffered.
    pub(crate) fn changes_after(&self, key: &[u8], version: u64) -> Option<Vec<DesiredChange>> {
        let steps = self.by_key.get(key)?;
        let first = steps.iter().position(|step| step.from == version)?;
        let steps = steps.iter().skip(first);
        Some(steps.map(|step| step.change.clone()).collect())
    }
}

fn size(change: &DesiredChange) -> usize {
    change.patch.encoded_len() + OVERHEAD
}

#[cfg(test)]
mod tests {
    use roost_model::twin::Object;
    use roost_model::{Limits, Patch};

    use super::*;

    fn patch(json: &str) -> Patch {
        let object: Object = serde_json::from_str(json).unwrap();
        Patch::new(object, &Limits::default()).unwrap()
    }

    fn push(buffer: &mut DesiredChangeBuffer, key: &str, from: u64, to: u64) {
        buffer.push(BufferedChange {
            key: key.as_bytes().into(),
            from,
            change: DesiredChange {
                version: to,
                patch: patch(r#"{"a":1}"#),
            },
        });
    }

    fn versions(buffer: &DesiredChangeBuffer, key: &str, version: u64) -> Option<Vec<u64>> {
        let changes = buffer.changes_after(key.as_bytes(), version)?;
        Some(changes.iter().map(|change| change.version).collect())
    }

    #[test]
    fn changes_can_be_replayed_from_every_buffered_version() {
        let mut buffer = DesiredChangeBuffer::default();
        // A restore may advance the version by more than one.
        for (from, to) in [(1, 2), (2, 7), (7, 8)] {
            push(&mut buffer, "a", from, to);
            push(&mut buffer, "b", 5, 6);
        }
        assert_eq!(versions(&buffer, "a", 1), Some(vec![2, 7, 8]));
        assert_eq!(versions(&buffer, "a", 7), Some(vec![8]));
        for unknown in [0, 3, 8] {
            assert_eq!(versions(&buffer, "a", unknown), None);
        }
        assert_eq!(versions(&buffer, "c", 1), None);
    }

    #[test]
    fn a_version_gap_discards_earlier_changes() {
        let mut buffer = DesiredChangeBuffer::default();
        push(&mut buffer, "a", 1, 2);
        push(&mut buffer, "a", 4, 5);
        assert_eq!(versions(&buffer, "a", 1), None);
        assert_eq!(versions(&buffer, "a", 4), Some(vec![5]));
    }

    #[test]
    fn the_oldest_changes_are_evicted_to_bound_the_size() {
        let mut buffer = DesiredChangeBuffer::default();
        for version in 1..50_000 {
            push(&mut buffer, "a", version, version + 1);
            push(&mut buffer, "b", version * 2, version * 2 + 1);
        }
        assert!(buffer.order.len() <= MAX_CHANGES && buffer.bytes <= MAX_BYTES);
        let expected: usize = buffer
            .by_key
            .values()
            .flatten()
            .map(|step| size(&step.change))
            .sum();
        assert_eq!(buffer.bytes, expected);
        assert_eq!(versions(&buffer, "a", 1), None);
        assert_eq!(versions(&buffer, "a", 49_999), Some(vec![50_000]));
    }
}
