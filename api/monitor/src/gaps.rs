//! Finds the sequence numbers that a restore or rescue skipped.
//!
//! A partition records its latest gaps, and its leader returns them. Older gaps, and those of a partition without a
//! leader, need a search: a read that starts inside a gap returns the first event after the gap.

use std::ops::Range;
use std::time::Duration;

use futures::FutureExt as _;
use roost_actors::{HubClient, ReadFrom};
use roost_model::{PartitionId, SequenceNumber};
use roost_partition::Gaps;

/// The minimum length of a range that is searched for gaps, so that ordinary consumer lag causes no reads.
const MIN_RANGE: u64 = 100_000;

/// Returns the gaps in a range of a partition, or `None` if a read fails.
pub(crate) async fn find(
    hub: HubClient,
    partition: PartitionId,
    range: Range<u64>,
) -> Option<(PartitionId, Gaps)> {
    let read = move |from: u64| first_event(hub.clone(), partition, from);
    Some((partition, search(range, read).await?))
}

/// Returns the gaps that a partition has recorded, or `None` if the request fails. They include those that [`find`]
/// misses: short ones, and those before the oldest kept event.
pub(crate) async fn recorded(
    hub: HubClient,
    partition: PartitionId,
) -> Option<(PartitionId, Gaps)> {
    let gaps = hub.recorded_gaps(partition).boxed().await.ok()?;
    Some((partition, gaps))
}

/// Adds to `gaps` the unrecorded ones that would end a look back over `count` events from the end of `range`. Without
/// any, this costs at most one read. Returns `None` if a read fails.
pub(crate) async fn find_before_end(
    hub: &HubClient,
    partition: PartitionId,
    range: Range<u64>,
    count: u64,
    gaps: &mut Gaps,
) -> Option<()> {
    let read = |from: u64| first_event(hub.clone(), partition, from);
    search_before_end(range, count, gaps, read).await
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
) -> Option<Gaps> {
    let mut gaps = Gaps::default();
    let mut pending = Vec::from([range]);
    while let Some(Range { start, end }) = pending.pop() {
        if end.saturating_sub(start) < MIN_RANGE {
            continue;
        }
        let gap = gap_at(start + (end - start) / 2, start..end, &read).await?;
        if !gap.is_empty() {
            pending.extend([start..gap.start.get(), gap.end.get()..end]);
            gaps.merge(&[gap]);
        }
    }
    Some(gaps)
}

async fn search_before_end<F: Future<Output = Option<u64>>>(
    range: Range<u64>,
    count: u64,
    gaps: &mut Gaps,
    read: impl Fn(u64) -> F,
) -> Option<()> {
    loop {
        let oldest = gaps.rewind(SequenceNumber(range.end), count).get();
        if oldest <= range.start {
            return Some(());
        }
        let gap = gap_at(oldest, range.clone(), &read).await?;
        if gap.is_empty() {
            return Some(());
        }
        gaps.merge(&[gap]);
    }
}

/// Returns the part of `range` that is a gap around `number`. It is empty if an event has that number.
async fn gap_at<F: Future<Output = Option<u64>>>(
    number: u64,
    Range { start, end }: Range<u64>,
    read: &impl Fn(u64) -> F,
) -> Option<Range<SequenceNumber>> {
    let gap_end = read(number).await?.min(end);
    // Exponential search, because the gap usually begins near the start and reads inside it are the slow ones.
    let mut low = if gap_end > number { start } else { number };
    let mut high = number;
    while low < high {
        let at = low + (low - start).min((high - low) / 2);
        if read(at).await? >= gap_end {
            high = at;
        } else {
            low = at + 1;
        }
    }
    Some(SequenceNumber(low)..SequenceNumber(gap_end))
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
            let numbers = SequenceNumber(range.start)..SequenceNumber(range.end);
            assert_eq!(gaps.count_events(numbers), events, "{range:?}");
        }
        for (count, oldest) in [(3, SECOND), (10, FIRST), (110, 900), (5000, 0)] {
            let (mut gaps, end) = (Gaps::default(), SECOND + 3);
            search_before_end(0..end, count, &mut gaps, read)
                .await
                .unwrap();
            assert_eq!(gaps.rewind(SequenceNumber(end), count).get(), oldest);
        }
    }

    #[tokio::test]
    async fn a_backlog_without_gaps_costs_at_most_one_read() {
        for (end, expected) in [(MIN_RANGE - 1, 0), (FIRST, 1)] {
            let reads = Cell::new(0_u32);
            let read = |from: u64| {
                reads.set(reads.get() + 1);
                ready(Some(from))
            };
            assert!(search(0..end, read).await.unwrap().ranges().is_empty());
            assert_eq!(reads.get(), expected);
        }
    }
}
