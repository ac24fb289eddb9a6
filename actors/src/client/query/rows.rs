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
use super::slices::{AT_ONCE, plan_mismatch};
use super::{Gathered, PAGE_BYTES, PAGE_TIMEOUT, Running};
use crate::wire::error::HubError;

/// After this time a partial page is returned, with a continuation.
const PAGE_TIME: Duration = Duration::from_secs(5);

/// The rows found in one partition.
struct Found {
    partition: PartitionId,
    rows: Vec<QueryRow>,
    /// The key after which to resume, or `None` at the end of the partition.
    next: Option<Vec<u8>>,
}

impl Running<'_> {
    /// Scans the partitions in order, with growing read-ahead: the first may fill the page.
    pub(super) async fn rows(&self, from: Option<Position>) -> Result<Gathered, HubError> {
        let is_resumed = from.is_some();
        let (first, mut after) = match from {
            Some(Position::Key { partition, after }) => (PartitionId(partition), after),
            Some(Position::Place(_)) => return Err(invalid_continuation()),
            None => (PartitionId(0), None),
        };
        let mut left: Vec<_> = self.partitions.clone();
        left.retain(|partition| *partition >= first);
        if left.first() != Some(&first) {
            after = None;
        }
        let deadline = PageDeadline::new(Instant::now());
        let local = LocalQuery::prepare(self.client, self.text, &self.program, &left).await;
        let mut width = match &self.program {
            // Rows are many or slow to find, and those after an unfinished partition are discarded.
            _ if is_resumed => 1,
            // An index lookup finds few rows per partition, so use full concurrency.
            program if program.asks_for_values() => AT_ONCE,
            program if program.is_filtered() => 4,
            _ => 1,
        };
        let mut page = Page::default();
        while let Some(next) = left.first() {
            if deadline.is_over(Instant::now(), page.rows.len()) {
                let next = Position::Key {
                    partition: next.get(),
                    after: None,
                };
                return Ok(page.unfinished(next));
            }
            let asked: Vec<_> = left.drain(..width.min(left.len())).collect();
            let wanted = self.limit - page.rows.len() + 1;
            let begun = Instant::now();
            let finds = Finds::new(page.rows.len(), asked.len());
            let looked = asked.into_iter().enumerate().map(|(index, partition)| {
                let after = if index == 0 { after.take() } else { None };
                let is_over = {
                    let finds = &finds;
                    let deadline = &deadline;
                    move |rows| deadline.is_over(Instant::now(), finds.up_to(index, rows))
                };
                self.scan_partition(&local, partition, after, wanted, is_over)
            });
            for found in try_join_all(looked.collect::<Vec<_>>()).await? {
                match page.add_rows(found, self.limit) {
                    Taken::Whole => {}
                    Taken::Full => return Ok(page.full()),
                    Taken::Unfinished(next) => return Ok(page.unfinished(next)),
                }
            }
            width = next_width(width, begun.elapsed());
        }
        Ok(page.end(None))
    }

    /// Scans a partition until `wanted` rows are found, the page's bytes are used up or the partition ends. Stops early
    /// when `is_over`, called with the row count, reports that time is up.
    async fn scan_partition(
        &self,
        local: &LocalQuery,
        partition: PartitionId,
        mut after: Option<Vec<u8>>,
        wanted: usize,
        is_over: impl Fn(usize) -> bool,
    ) -> Result<Found, HubError> {
        let mut rows = Vec::new();
        let mut bytes = PAGE_BYTES;
        let mut local = Some(local);
        loop {
            let slice = QuerySlice {
                after,
                beyond: None,
                limit: u32::try_from(wanted - rows.len()).unwrap_or(u32::MAX),
                bytes,
            };
            // Only the first slice runs locally; longer scans are the leader's.
            let local = local.take();
            let seen = local.and_then(|local| local.run_slice(partition, &self.program, &slice));
            let (part, next) = match seen {
                Some(run) => {
                    self.explanation.lock().add(&run.plan, run.looked_at);
                    (run.part, run.next)
                }
                None => {
                    let answer = self.slice(partition, slice).await?;
                    (answer.part, answer.next)
                }
            };
            let QueryPart::Rows { rows: more, .. } = part else {
                return Err(plan_mismatch());
            };
            let size = more.iter().map(|row| row.json.len()).sum::<usize>();
            bytes = bytes.saturating_sub(u32::try_from(size).unwrap_or(u32::MAX));
            rows.extend(more);
            let enough = rows.len() >= wanted || bytes == 0 || is_over(rows.len());
            if enough || next.is_none() {
                return Ok(Found {
                    partition,
                    rows,
                    next,
                });
            }
            after = next;
        }
    }
}

/// The number of partitions to scan next, after `width` of them took `took`. Rows after an
/// unfinished partition are discarded when the page's time is over, so slow scans get less
/// read-ahead.
fn next_width(width: usize, took: Duration) -> usize {
    if took < PAGE_TIME / 4 {
        (width * 2).min(AT_ONCE)
    } else if took < PAGE_TIME / 2 {
        width
    } else {
        (width / 2).max(1)
    }
}

/// How long a page may take.
#[derive(Debug, Clone, Copy)]
struct PageDeadline {
    begun: Instant,
}

/// The row counts of partitions that are scanned concurrently.
#[derive(Debug)]
struct Finds {
    before: usize,
    each: Vec<AtomicUsize>,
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
    behind: Position,
}

/// The result of adding a partition's rows to the page.
#[derive(Debug, PartialEq, Eq)]
enum Taken {
    /// All rows were added, and the partition has no more.
    Whole,
    /// The page is full, and at least one more row exists.
    Full,
    /// All rows were added, but the partition may have more.
    Unfinished(Position),
}

// === impl PageDeadline ===

impl PageDeadline {
    fn new(begun: Instant) -> PageDeadline {
        PageDeadline { begun }
    }

    /// Whether a page with `rows` rows is returned now. One of them is kept back for the next page.
    fn is_over(self, now: Instant, rows: usize) -> bool {
        let took = now.saturating_duration_since(self.begun);
        took >= PAGE_TIMEOUT || (took >= PAGE_TIME && rows > 1)
    }
}

// === impl Finds ===

impl Finds {
    fn new(before: usize, partitions: usize) -> Finds {
        Finds {
            before,
            each: (0..partitions).map(|_| AtomicUsize::new(0)).collect(),
        }
    }

    /// Records the row count of partition `index` and returns the total up to and including it. Only those rows can be
    /// returned while that partition is unfinished.
    fn up_to(&self, index: usize, rows: usize) -> usize {
        if let Some(own) = self.each.get(index) {
            own.store(rows, Ordering::Relaxed);
        }
        let each = self.each.iter().take(index + 1);
        self.before + each.map(|rows| rows.load(Ordering::Relaxed)).sum::<usize>()
    }
}

// === impl Page ===

impl Page {
    fn add_rows(&mut self, found: Found, limit: usize) -> Taken {
        let partition = found.partition.get();
        for row in found.rows {
            if self.rows.len() >= limit || self.bytes >= PAGE_BYTES as usize {
                return Taken::Full;
            }
            self.bytes += row.json.len();
            self.rows.push(Row {
                json: row.json,
                behind: Position::Key {
                    partition,
                    after: Some(row.place.key),
                },
            });
        }
        match found.next {
            None => Taken::Whole,
            after => Taken::Unfinished(Position::Key { partition, after }),
        }
    }

    /// Ends a page that is known to be followed by another row.
    fn full(self) -> Gathered {
        let next = self.rows.last().map(|row| row.behind.clone());
        self.end(next)
    }

    /// Ends a page when no row from `next` on is known: its last row is kept for the next page.
    fn unfinished(mut self, next: Position) -> Gathered {
        if self.rows.len() < 2 {
            return self.end(Some(next));
        }
        self.rows.pop();
        self.full()
    }

    fn end(self, next: Option<Position>) -> Gathered {
        Gathered {
            rows: self.rows.into_iter().map(|row| row.json).collect(),
            next,
        }
    }
}

#[cfg(test)]
mod tests {
    use roost_partition::SortPlace;

    use super::*;

    fn found(partition: u16, keys: &[&str], next: Option<&str>) -> Found {
        let row = |key: &&str| QueryRow {
            place: SortPlace {
                values: Vec::new(),
                key: key.as_bytes().to_vec(),
            },
            json: key.as_bytes().to_vec(),
        };
        Found {
            partition: PartitionId(partition),
            rows: keys.iter().map(row).collect(),
            next: next.map(|key| key.as_bytes().to_vec()),
        }
    }

    fn behind(partition: u16, key: &str) -> Position {
        Position::Key {
            partition,
            after: Some(key.as_bytes().to_vec()),
        }
    }

    fn rows(gathered: &Gathered) -> Vec<&str> {
        let rows = gathered.rows.iter();
        rows.map(|row| std::str::from_utf8(row).unwrap()).collect()
    }

    #[test]
    fn a_full_page_has_a_continuation_only_if_another_row_exists() {
        let mut page = Page::default();
        assert_eq!(page.add_rows(found(0, &["a", "b"], None), 2), Taken::Whole);
        assert_eq!(page.add_rows(found(1, &[], None), 2), Taken::Whole);
        assert_eq!(page.add_rows(found(2, &["c"], Some("c")), 2), Taken::Full);
        let gathered = page.full();
        assert_eq!(rows(&gathered), ["a", "b"]);
        assert_eq!(gathered.next, Some(behind(0, "b")));
    }

    #[test]
    fn a_page_that_ran_out_of_time_leaves_a_row_for_the_next_one() {
        let mut page = Page::default();
        assert_eq!(page.add_rows(found(0, &["a", "b"], None), 9), Taken::Whole);
        let Taken::Unfinished(next) = page.add_rows(found(1, &["c"], Some("x")), 9) else {
            panic!("more of partition 1 is not known");
        };
        let gathered = page.unfinished(next);
        assert_eq!(rows(&gathered), ["a", "b"]);
        assert_eq!(gathered.next, Some(behind(0, "b")));
    }

    #[test]
    fn an_empty_page_is_the_last_resort_and_resumes_where_it_stopped() {
        let mut page = Page::default();
        let taken = page.add_rows(found(1, &[], Some("x")), 9);
        assert_eq!(taken, Taken::Unfinished(behind(1, "x")));
        let gathered = page.unfinished(behind(1, "x"));
        assert!(gathered.rows.is_empty());
        assert_eq!(gathered.next, Some(behind(1, "x")));

        let begun = Instant::now();
        let deadline = PageDeadline::new(begun);
        for (seconds, rows, is_over) in [
            (4, 50, false),
            (5, 2, true),
            (5, 1, false),
            (19, 0, false),
            (20, 0, true),
        ] {
            let now = begun + Duration::from_secs(seconds);
            assert_eq!(deadline.is_over(now, rows), is_over, "{seconds} s, {rows}");
        }
    }

    #[test]
    fn slow_scans_reduce_the_read_ahead() {
        for (seconds, width, next) in [
            (0, 1, 2),
            (1, 4, 8),
            (1, AT_ONCE, AT_ONCE),
            (2, 4, 4),
            (3, AT_ONCE, AT_ONCE / 2),
            (3, 1, 1),
        ] {
            let took = Duration::from_secs(seconds);
            assert_eq!(next_width(width, took), next, "{seconds} s, {width}");
        }
    }

    #[test]
    fn rows_after_an_unfinished_partition_are_not_counted() {
        let finds = Finds::new(1, 3);
        assert_eq!(finds.up_to(2, 7), 8);
        assert_eq!(finds.up_to(0, 0), 1);
        assert_eq!(finds.up_to(1, 2), 3);
        assert_eq!(finds.up_to(2, 7), 10);
    }
}
