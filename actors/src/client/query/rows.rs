//! Queries without `ORDER BY`, which return rows in partition and key order.
//!
//! Clients assume that a continuation leads to at least one more row. A page is therefore returned only after a
//! following row has been found. If that takes too long, the page's last row is held back for the next page.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures::future::try_join_all;
use roost_model::PartitionId;
use roost_partition::{QueryPart, QueryRow, QuerySlice};
use tokio::time::Instant;

use super::continuation::{Position, invalid_continuation};
use super::local::LocalQuery;
use super::slices::{MAX_CONCURRENT_PARTITIONS, plan_mismatch};
use super::{PAGE_BYTES, PAGE_TIMEOUT, ResultPage, RunningQuery};
use crate::wire::error::HubError;

/// After this time a partial page is returned, with a continuation.
const PARTIAL_PAGE_TIMEOUT: Duration = Duration::from_secs(5);

/// The rows found in one partition.
struct PartitionRows {
    partition: PartitionId,
    rows: Vec<QueryRow>,
    /// The key after which to resume, or `None` at the end of the partition.
    next: Option<Vec<u8>>,
}

impl RunningQuery<'_> {
    /// Scans the partitions in order, with growing read-ahead: the first partition alone may fill the page.
    pub(super) async fn rows(&self, from: Option<Position>) -> Result<ResultPage, HubError> {
        let is_resumed = from.is_some();
        let (first, mut after) = match from {
            Some(Position::Key { partition, after }) => (PartitionId(partition), after),
            Some(Position::Sorted(_)) => return Err(invalid_continuation()),
            None => (PartitionId(0), None),
        };
        let mut remaining: Vec<_> = self.partitions.clone();
        remaining.retain(|partition| *partition >= first);
        if remaining.first() != Some(&first) {
            after = None;
        }
        let deadline = PageDeadline::new(Instant::now());
        let local = LocalQuery::prepare(self.client, self.text, &self.program, &remaining).await;
        let mut width = match &self.program {
            // A resumed query has many rows or a slow scan. Do not read ahead, because rows after an unfinished
            // partition are discarded.
            _ if is_resumed => 1,
            // An index lookup finds few rows per partition, so use full concurrency.
            program if program.asks_for_values() => MAX_CONCURRENT_PARTITIONS,
            program if program.is_filtered() => 4,
            _ => 1,
        };
        let mut page = Page::default();
        while let Some(next) = remaining.first() {
            if deadline.is_expired(Instant::now(), page.rows.len()) {
                let next = Position::Key {
                    partition: next.get(),
                    after: None,
                };
                return Ok(page.unfinished(next));
            }
            let batch: Vec<_> = remaining.drain(..width.min(remaining.len())).collect();
            let max_rows = self.limit - page.rows.len() + 1;
            let started_at = Instant::now();
            let counts = RowCounts::new(page.rows.len(), batch.len());
            let scans = batch.into_iter().enumerate().map(|(index, partition)| {
                let after = if index == 0 { after.take() } else { None };
                let is_expired = {
                    let counts = &counts;
                    let deadline = &deadline;
                    move |rows| deadline.is_expired(Instant::now(), counts.up_to(index, rows))
                };
                self.scan_partition(&local, partition, after, max_rows, is_expired)
            });
            for found in try_join_all(scans.collect::<Vec<_>>()).await? {
                match page.add_rows(found, self.limit) {
                    AddOutcome::Complete => {}
                    AddOutcome::Full => return Ok(page.full()),
                    // The continuation would name the last device that was scanned.
                    AddOutcome::Unfinished(_) if self.is_limited && page.rows.len() < 2 => {
                        return Err(HubError::unavailable("the query has found no page in time"));
                    }
                    AddOutcome::Unfinished(next) => return Ok(page.unfinished(next)),
                }
            }
            width = next_width(width, started_at.elapsed());
        }
        Ok(page.end(None))
    }

    /// Scans a partition until `max_rows` rows are found, the page's bytes are used up or the partition ends. Stops
    /// early when `is_expired`, called with the row count, reports that time is up.
    async fn scan_partition(
        &self,
        local: &LocalQuery,
        partition: PartitionId,
        mut after: Option<Vec<u8>>,
        max_rows: usize,
        is_expired: impl Fn(usize) -> bool,
    ) -> Result<PartitionRows, HubError> {
        let mut rows = Vec::new();
        let mut bytes = PAGE_BYTES;
        let mut local = Some(local);
        loop {
            let slice = QuerySlice {
                after,
                beyond: None,
                limit: u32::try_from(max_rows - rows.len()).unwrap_or(u32::MAX),
                bytes,
            };
            // Only the first slice runs locally; the leader runs the rest.
            let local = local.take();
            let local_run =
                local.and_then(|local| local.run_slice(partition, &self.program, &slice));
            let (part, next) = match local_run {
                Some(run) => {
                    self.explanation.lock().add(&run.plan, run.looked_at);
                    (run.part, run.next)
                }
                None => {
                    let response = self.slice(partition, slice).await?;
                    (response.part, response.next)
                }
            };
            let QueryPart::Rows { rows: more, .. } = part else {
                return Err(plan_mismatch());
            };
            let size = more.iter().map(|row| row.json.len()).sum::<usize>();
            bytes = bytes.saturating_sub(u32::try_from(size).unwrap_or(u32::MAX));
            rows.extend(more);
            let has_reached_limit = rows.len() >= max_rows || bytes == 0 || is_expired(rows.len());
            if has_reached_limit || next.is_none() {
                return Ok(PartitionRows {
                    partition,
                    rows,
                    next,
                });
            }
            after = next;
        }
    }
}

/// The number of partitions to scan next, after `width` of them took `elapsed`. Rows after an
/// unfinished partition are discarded when the page's time is over, so slow scans get less
/// read-ahead.
fn next_width(width: usize, elapsed: Duration) -> usize {
    if elapsed < PARTIAL_PAGE_TIMEOUT / 4 {
        (width * 2).min(MAX_CONCURRENT_PARTITIONS)
    } else if elapsed < PARTIAL_PAGE_TIMEOUT / 2 {
        width
    } else {
        (width / 2).max(1)
    }
}

/// How long a page may take.
#[derive(Debug, Clone, Copy)]
struct PageDeadline {
    started_at: Instant,
}

/// The row counts of partitions that are scanned concurrently.
#[derive(Debug)]
struct RowCounts {
    before: usize,
    per_partition: Vec<AtomicUsize>,
}

/// The rows of the page so far.
#[derive(Debug, Default)]
struct Page {
    rows: Vec<Row>,
    bytes: usize,
}

#[derive(Debug)]
struct Row {
    json: Vec<u8>,
    /// The position at which to resume after this row.
    resume_after: Position,
}

/// The result of adding a partition's rows to the page.
#[derive(Debug, PartialEq, Eq)]
enum AddOutcome {
    /// All rows were added, and the partition has no more.
    Complete,
    /// The page is full, and at least one more row exists.
    Full,
    /// All rows were added, but the partition may have more.
    Unfinished(Position),
}

// === impl PageDeadline ===

impl PageDeadline {
    fn new(started_at: Instant) -> PageDeadline {
        PageDeadline { started_at }
    }

    /// Returns whether a page with `rows` rows must be returned now. Its last row is held back for the next page.
    fn is_expired(self, now: Instant, rows: usize) -> bool {
        let elapsed = now.saturating_duration_since(self.started_at);
        elapsed >= PAGE_TIMEOUT || (elapsed >= PARTIAL_PAGE_TIMEOUT && rows > 1)
    }
}

// === impl RowCounts ===

impl RowCounts {
    fn new(before: usize, partitions: usize) -> RowCounts {
        RowCounts {
            before,
            per_partition: (0..partitions).map(|_| AtomicUsize::new(0)).collect(),
        }
    }

    /// Records the row count of partition `index` and returns the total up to and including it. Only those rows can be
    /// returned while that partition is unfinished.
    fn up_to(&self, index: usize, rows: usize) -> usize {
        if let Some(count) = self.per_partition.get(index) {
            count.store(rows, Ordering::Relaxed);
        }
        let per_partition = self.per_partition.iter().take(index + 1);
        self.before
            + per_partition
                .map(|rows| rows.load(Ordering::Relaxed))
                .sum::<usize>()
    }
}

// === impl Page ===

impl Page {
    fn add_rows(&mut self, found: PartitionRows, limit: usize) -> AddOutcome {
        let partition = found.partition.get();
        for row in found.rows {
            if self.rows.len() >= limit || self.bytes >= PAGE_BYTES as usize {
                return AddOutcome::Full;
            }
            self.bytes += row.json.len();
            self.rows.push(Row {
                json: row.json,
                resume_after: Position::Key {
                    partition,
                    after: Some(row.place.key),
                },
            });
        }
        match found.next {
            None => AddOutcome::Complete,
            after => AddOutcome::Unfinished(Position::Key { partition, after }),
        }
    }

    /// Ends a page that is known to be followed by another row.
    fn full(self) -> ResultPage {
        let next = self.rows.last().map(|row| row.resume_after.clone());
        self.end(next)
    }

    /// Ends a page when it is unknown whether any row follows `next`. The page's last row is held back for the next
    /// page.
    fn unfinished(mut self, next: Position) -> ResultPage {
        if self.rows.len() < 2 {
            return self.end(Some(next));
        }
        self.rows.pop();
        self.full()
    }

    fn end(self, next: Option<Position>) -> ResultPage {
        ResultPage {
            rows: self.rows.into_iter().map(|row| row.json).collect(),
            next,
        }
    }
}

#[cfg(test)]
mod tests {
    use roost_partition::SortPlace;

    use super::*;

    fn found(partition: u16, keys: &[&str], next: Option<&str>) -> PartitionRows {
        let row = |key: &&str| QueryRow {
            place: SortPlace {
                values: Vec::new(),
                key: key.as_bytes().to_vec(),
            },
            json: key.as_bytes().to_vec(),
        };
        PartitionRows {
            partition: PartitionId(partition),
            rows: keys.iter().map(row).collect(),
            next: next.map(|key| key.as_bytes().to_vec()),
        }
    }

    fn resume_after(partition: u16, key: &str) -> Position {
        Position::Key {
            partition,
            after: Some(key.as_bytes().to_vec()),
        }
    }

    fn rows(result: &ResultPage) -> Vec<&str> {
        let rows = result.rows.iter();
        rows.map(|row| std::str::from_utf8(row).unwrap()).collect()
    }

    #[test]
    fn a_full_page_has_a_continuation_only_if_another_row_exists() {
        let mut page = Page::default();
        assert_eq!(
            page.add_rows(found(0, &["a", "b"], None), 2),
            AddOutcome::Complete
        );
        assert_eq!(page.add_rows(found(1, &[], None), 2), AddOutcome::Complete);
        assert_eq!(
            page.add_rows(found(2, &["c"], Some("c")), 2),
            AddOutcome::Full
        );
        let result = page.full();
        assert_eq!(rows(&result), ["a", "b"]);
        assert_eq!(result.next, Some(resume_after(0, "b")));
    }

    #[test]
    fn a_page_that_ran_out_of_time_leaves_a_row_for_the_next_one() {
        let mut page = Page::default();
        assert_eq!(
            page.add_rows(found(0, &["a", "b"], None), 9),
            AddOutcome::Complete
        );
        let AddOutcome::Unfinished(next) = page.add_rows(found(1, &["c"], Some("x")), 9) else {
            panic!("expected partition 1 to be unfinished");
        };
        let result = page.unfinished(next);
        assert_eq!(rows(&result), ["a", "b"]);
        assert_eq!(result.next, Some(resume_after(0, "b")));
    }

    #[test]
    fn a_timed_out_empty_page_resumes_where_the_scan_stopped() {
        let mut page = Page::default();
        let outcome = page.add_rows(found(1, &[], Some("x")), 9);
        assert_eq!(outcome, AddOutcome::Unfinished(resume_after(1, "x")));
        let result = page.unfinished(resume_after(1, "x"));
        assert!(result.rows.is_empty());
        assert_eq!(result.next, Some(resume_after(1, "x")));

        let started_at = Instant::now();
        let deadline = PageDeadline::new(started_at);
        for (seconds, rows, is_expired) in [
            (4, 50, false),
            (5, 2, true),
            (5, 1, false),
            (19, 0, false),
            (20, 0, true),
        ] {
            let now = started_at + Duration::from_secs(seconds);
            assert_eq!(
                deadline.is_expired(now, rows),
                is_expired,
                "{seconds} s, {rows}"
            );
        }
    }

    #[test]
    fn slow_scans_reduce_the_read_ahead() {
        for (seconds, width, next) in [
            (0, 1, 2),
            (1, 4, 8),
            (1, MAX_CONCURRENT_PARTITIONS, MAX_CONCURRENT_PARTITIONS),
            (2, 4, 4),
            (3, MAX_CONCURRENT_PARTITIONS, MAX_CONCURRENT_PARTITIONS / 2),
            (3, 1, 1),
        ] {
            let elapsed = Duration::from_secs(seconds);
            assert_eq!(next_width(width, elapsed), next, "{seconds} s, {width}");
        }
    }

    #[test]
    fn rows_after_an_unfinished_partition_are_not_counted() {
        let counts = RowCounts::new(1, 3);
        assert_eq!(counts.up_to(2, 7), 8);
        assert_eq!(counts.up_to(0, 0), 1);
        assert_eq!(counts.up_to(1, 2), 3);
        assert_eq!(counts.up_to(2, 7), 10);
    }
}
