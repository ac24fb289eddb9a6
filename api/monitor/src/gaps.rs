//! Finds the sequence numbers that a restore or rescue skipped.
//!
//! From level 9, a partition records its latest gaps, and its leader returns them. Older gaps, and those of a partition
//! without a leader, need a search: a read that starts inside a gap returns the first event after the gap.

use std::ops::Range;
use std::time::Duration;

use futures::FutureExt as _;
use roost_actors::{HubClient, ReadFrom};
use roost_model::{PartitionId, SequenceNumber};

/// The minimum length of a range that is searched for gaps, so that ordinary consumer lag causes no reads.
const MIN_RANGE: u64 = 100_000;

/// Returns the gaps in a range of a partition, or `None` if a read fails.
pub(crate) async fn find(
    hub: HubClient,
    partition: PartitionId,
    range: Range<u64>,
) -> Option<(PartitionId, Vec<Range<u64>>)> {
    let read = move |from: u64| first_event(hub.clone(), partition, from);
    Some((partition, search(range, read).await?))
}

/// Returns the gaps that a partition has recorded, or `None` if the request fails. They include those that [`find`]
/// misses: short ones, and those before the oldest kept event.
pub(crate) async fn recorded(
    hub: HubClient,
    partition: PartitionId,
) -> Option<(PartitionId, Vec<Range<u64>>)> {
    let gaps = hub.recorded_gaps(partition).boxed().await.ok()?;
    let ranges = gaps.ranges().iter();
    let ranges = Vec::from_iter(ranges.map(|gap| gap.start.get()..gap.end.get()));
    Some((partition, ranges))
}

/// Adds `more` to `gaps`, and joins the ranges that overlap.
pub(crate) fn merge(gaps: &mut Vec<Range<u64>>, mut more: Vec<Range<u64>>) {
    more.append(gaps);
    more.sort_unstable_by_key(|gap| gap.start);
    for gap in more {
        match gaps.last_mut() {
            Some(last) if gap.start <= last.end => last.end = last.end.max(gap.end),
            _ => gaps.push(gap),
        }
    }
}

/// Returns how many numbers of `range` are in none of the disjoint `gaps`.
pub(crate) fn count_events(range: Range<u64>, gaps: &[Range<u64>]) -> u64 {
    let mut events = range.end.saturating_sub(range.start);
    for gap in gaps {
        let start = gap.start.max(range.start);
        let end = gap.end.min(range.end);
        events = events.saturating_sub(end.saturating_sub(start));
    }
    events
}

/// Returns the number of the first event at or after `from`, or the end of the stream.
async fn first_event(hub: HubClient, partition: PartitionId, from: u64) -> Option<u64> {
    let from = ReadFrom::Sequence(SequenceNumber(from));
    let page = hub
        .follow_events(partition, from, 1, Duration::ZERO)
        .boxed()
        .await;
    Some(page.ok()?.start().get())
}

/// Finds the gap that covers the middle of `range`, and repeats on both sides of it. `read` acts as [`first_event`].
///
/// An event in the middle ends the search of a range. A backlog without gaps therefore costs one read, but a gap that
/// is shorter than half of its range can be missed.
async fn search<F: Future<Output = Option<u64>>>(
    range: Range<u64>,
    read: impl Fn(u64) -> F,
) -> Option<Vec<Range<u64>>> {
    let mut gaps = Vec::new();
    let mut pending = Vec::from([range]);
    while let Some(Range { start, end }) = pending.pop() {
        if end.saturating_sub(start) < MIN_RANGE {
            continue;
        }
        let middle = start + (end - start) / 2;
        let gap_end = read(middle).await?.min(end);
        if gap_end <= middle {
            continue;
        }
        // Exponential search, because the gap usually begins near the start and reads inside it are the slow ones.
        let mut low = start;
        let mut high = middle;
        while low < high {
            let at = low + (low - start).min((high - low) / 2);
            if read(at).await? >= gap_end {
                high = at;
            } else {
                low = at + 1;
            }
        }
        gaps.push(low..gap_end);
        pending.push(start..low);
        pending.push(gap_end..end);
    }
    Some(gaps)
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::future::ready;

    use super::*;

    const FIRST: u64 = 6_000_000_000_000;
    const SECOND: u64 = FIRST + 6_000_000;

    #[tokio::test]
    async fn numbers_skipped_by_restores_are_not_counted_as_events() {
        let skipped = [1000..FIRST, FIRST + 7..SECOND];
        let read = |from: u64| {
            let gap = skipped.iter().find(|gap| gap.contains(&from));
            ready(Some(gap.map_or(from, |gap| gap.end)))
        };
        for (range, events) in [
            (1000..FIRST, 0),
            (2..FIRST, 998),
            (999..FIRST + 7, 8),
            (5000..FIRST + 7, 7),
            (0..SECOND + 3, 1010),
        ] {
            let gaps = search(range.clone(), read).await.unwrap();
            assert_eq!(count_events(range.clone(), &gaps), events, "{range:?}");
            assert_eq!(count_events(range, &skipped), events);
        }
    }

    #[test]
    fn a_gap_that_is_both_found_and_recorded_is_subtracted_once() {
        let mut gaps = vec![50..60, 10..30, 2..5];
        merge(&mut gaps, vec![20..30, 40..70, 80..90]);
        assert_eq!(gaps, [2..5, 10..30, 40..70, 80..90]);
        assert_eq!(count_events(0..100, &gaps), 37);
    }

    #[tokio::test]
    async fn a_backlog_without_gaps_costs_at_most_one_read() {
        for (end, expected) in [(MIN_RANGE - 1, 0), (FIRST, 1)] {
            let reads = Cell::new(0_u32);
            let read = |from: u64| {
                reads.set(reads.get() + 1);
                ready(Some(from))
            };
            assert!(search(0..end, read).await.unwrap().is_empty());
            assert_eq!(reads.get(), expected);
        }
    }
}
