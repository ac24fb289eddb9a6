//! A Fetch response while it is being filled, and its limits.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::messages::FetchRequest;
use roost_model::PartitionId;
use roost_model::kafka::batch::BatchWriter;
use tokio::time::Instant;

use super::cursor::Ready;
use super::read::Bounds;
use crate::error::PartitionError;
use crate::topic::Topic;

const MAX_RESPONSE_BYTES: i32 = 16 << 20;
const MAX_WAIT_MS: i32 = 30_000;
/// The first version of Fetch that gets batches without records. After one, kafka-go (version 10) moves to offset 1.
const EMPTY_BATCH_VERSION: i16 = 11;

pub(super) struct Draft {
    /// One for each partition in the request, in the same order.
    pub(super) slots: Vec<Slot>,
    pub(super) deadline: Instant,
    pub(super) max_bytes: usize,
    min_bytes: usize,
    pub(super) bytes: usize,
    pub(super) events: usize,
    /// Whether an event did not fit.
    pub(super) is_full: bool,
    has_error: bool,
}

/// One partition of a response.
#[derive(Default)]
pub(super) struct Slot {
    pub(super) requested: i64,
    /// The offset after `batches`, or after the gap in which `requested` lies.
    pub(super) next: i64,
    /// The rest of the partition's byte limit.
    pub(super) room: usize,
    pub(super) was_read: bool,
    pub(super) batches: Vec<Bytes>,
    pub(super) error: Option<PartitionError>,
    pub(super) log_start: i64,
    pub(super) high_watermark: i64,
}

impl Draft {
    /// Also returns the partitions to read, each with the position of its slot.
    pub(super) fn new(topic: &Topic, request: &FetchRequest) -> (Self, Vec<(usize, PartitionId)>) {
        let mut seen = BTreeSet::new();
        let (mut slots, mut valid) = (Vec::new(), Vec::new());
        for requested in &request.topics {
            let indexes = requested.partitions.iter().map(|entry| entry.partition);
            let partitions =
                topic.distinct_partitions(requested.topic.as_str(), indexes, &mut seen);
            for (entry, partition) in requested.partitions.iter().zip(partitions) {
                if let Ok(partition) = partition {
                    valid.push((slots.len(), partition));
                }
                slots.push(Slot {
                    requested: entry.fetch_offset,
                    next: entry.fetch_offset,
                    room: entry.partition_max_bytes.max(0) as usize,
                    error: partition.err(),
                    log_start: -1,
                    high_watermark: -1,
                    ..Slot::default()
                });
            }
        }
        (Self::with_slots(request, slots), valid)
    }

    fn with_slots(request: &FetchRequest, slots: Vec<Slot>) -> Self {
        let wait = Duration::from_millis(request.max_wait_ms.clamp(0, MAX_WAIT_MS) as u64);
        let max_bytes = request.max_bytes.clamp(1, MAX_RESPONSE_BYTES);
        Self {
            deadline: Instant::now() + wait,
            max_bytes: max_bytes as usize,
            min_bytes: request.min_bytes.clamp(0, max_bytes) as usize,
            bytes: 0,
            events: 0,
            is_full: false,
            has_error: slots.iter().any(|slot| slot.error.is_some()),
            slots,
        }
    }

    /// Returns whether the response should stop waiting for new events.
    pub(super) fn is_due(&self, now: Instant) -> bool {
        self.is_full || self.has_error || self.bytes >= self.min_bytes || now >= self.deadline
    }

    /// Moves a result into the slot at `position`. It is dropped if it is for another offset, and left for the next
    /// response if it does not fit. Returns the gap that the slot has passed, if any.
    pub(super) fn take(&mut self, position: usize, ready: &mut Ready) -> Option<Range<i64>> {
        let slot = &mut self.slots[position];
        let (offset, result) = ready.take().filter(|(offset, _)| *offset == slot.next)?;
        let chunk = match result {
            Ok(chunk) => chunk,
            Err(error) => {
                slot.error = Some(error);
                self.has_error = true;
                return None;
            }
        };
        let length = chunk.batches.len();
        if length > slot.room.min(self.max_bytes.saturating_sub(self.bytes)) {
            if self.bytes > 0 {
                self.is_full = true;
                *ready = Some((offset, Ok(chunk)));
                return None;
            }
            // Only a response's first event may exceed the limits. These were read for a request with higher ones.
            if chunk.events > 1 {
                return None;
            }
        }
        self.bytes += length;
        self.events += chunk.events;
        slot.room = slot.room.saturating_sub(length);
        slot.next = chunk.next;
        slot.was_read = true;
        if length > 0 {
            slot.batches.push(chunk.batches);
        }
        (offset < chunk.start).then_some(offset..chunk.start)
    }
}

impl Slot {
    /// Sets the bounds and the error that the client sees.
    pub(super) fn finish(&mut self, bounds: Option<Bounds>, version: i16) {
        if !self.batches.is_empty() {
            // The error concerns a later offset than the requested one.
            self.error = None;
        } else if bounds.is_none() && self.error.is_none() {
            // An empty response would tell the client that it has reached the end.
            let cause = "no replica of a partition has responded yet";
            self.error = Some(PartitionError::Unavailable(cause.to_owned()));
        }
        if self.error.is_none() {
            // Without bounds, a later read has failed, so this is not known to be the end.
            let unknown = (-1, self.next.saturating_add(1));
            let (begin, end) = bounds.map_or(unknown, |bounds| (bounds.begin, bounds.end));
            self.log_start = begin;
            self.high_watermark = end.max(self.next);
            if self.batches.is_empty() && self.next > self.requested {
                self.pass_gap(version);
            }
        }
    }

    /// Tells a client in a gap that no event follows yet.
    fn pass_gap(&mut self, version: i16) {
        if version >= EMPTY_BATCH_VERSION {
            let mut writer = BatchWriter::new(0, 0);
            writer.push_empty(self.next - 1);
            self.batches.push(writer.finish());
        } else if self.next == self.high_watermark {
            self.high_watermark = self.requested;
            self.log_start = self.log_start.min(self.requested);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::read::Chunk;
    use super::*;

    fn draft() -> Draft {
        let request = FetchRequest::default()
            .with_max_bytes(150)
            .with_min_bytes(120)
            .with_max_wait_ms(1000);
        let slot = || Slot {
            room: 100,
            ..Slot::default()
        };
        Draft::with_slots(&request, vec![slot(), slot()])
    }

    fn ready(offset: i64, events: usize, bytes: usize) -> Ready {
        let next = offset + events as i64;
        let bounds = Bounds {
            begin: 0,
            end: next,
            at: Instant::now(),
        };
        let batches = Bytes::from(vec![0_u8; bytes]);
        Some((
            offset,
            Ok(Chunk {
                batches,
                events,
                start: offset,
                next,
                bounds,
            }),
        ))
    }

    #[test]
    fn only_a_single_event_at_the_requested_offset_may_exceed_the_limits() {
        for (mut result, bytes) in [
            (ready(0, 1, 500), 500),
            (ready(0, 2, 500), 0),
            (ready(1, 1, 10), 0),
        ] {
            let mut draft = draft();
            draft.take(0, &mut result);
            assert_eq!((draft.bytes, result.is_none()), (bytes, true));
        }
    }

    #[test]
    fn events_that_do_not_fit_end_the_wait_and_are_kept() {
        let now = Instant::now();
        let mut draft = draft();
        draft.take(0, &mut ready(0, 2, 100));
        assert!(!draft.is_due(now));
        let mut second = ready(0, 1, 51);
        draft.take(1, &mut second);
        assert!(draft.is_due(now) && second.is_some());
        assert_eq!((draft.slots[0].next, draft.slots[1].next), (2, 0));
    }

    #[test]
    fn a_lagging_replica_gives_an_empty_response_and_a_silent_one_an_error() {
        let mut slot = Slot {
            requested: i64::MAX,
            next: i64::MAX,
            ..Slot::default()
        };
        slot.finish(
            Some(Bounds {
                begin: 0,
                end: 5,
                at: Instant::now(),
            }),
            11,
        );
        assert_eq!(
            (slot.high_watermark, slot.error.is_none()),
            (i64::MAX, true)
        );
        slot.finish(None, 11);
        assert_eq!(slot.error.unwrap().kind().code(), 6);
    }

    #[test]
    fn a_final_gap_is_passed_with_an_empty_batch_or_hidden_from_an_older_client() {
        let finish = |version| {
            let mut slot = Slot {
                requested: 5,
                next: 900,
                ..Slot::default()
            };
            slot.finish(
                Some(Bounds {
                    begin: 0,
                    end: 900,
                    at: Instant::now(),
                }),
                version,
            );
            (slot.batches.len(), slot.high_watermark)
        };
        assert_eq!([10, 11].map(finish), [(0, 5), (1, 900)]);
    }
}
