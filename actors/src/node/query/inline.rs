//! Short queries that run inline on the caller's async thread.
//!
//! Switching threads takes longer than most lookups by index or id. But a query's cost is known only as it runs, and
//! clients control both the query and the twins, so rows, bytes and time are bounded.

use std::cell::Cell;
use std::time::Duration;

use parking_lot::Mutex;
use roost_model::query::{Lookup, Output, Program, RootField, Slot};
use roost_partition::{QueryFailure, QueryPart, QueryRun, QuerySlice, Reader};
use tokio::time::Instant;

/// Time that all inline reads of a request may take together.
const TIME_BUDGET: Duration = Duration::from_millis(2);
/// The most rows that one inline read scans.
const MAX_ROWS: u32 = 64;
/// The JSON size at which one inline read stops.
const MAX_BYTES: u32 = 64 << 10;
/// Longer queries are not read inline, because the time for one row grows with the query.
const MAX_QUERY_BYTES: usize = 2048;
/// The maximum number of values in equality conditions. All are looked up before the first row.
const MAX_VALUES: usize = 64;
/// The maximum number of properties per row. Writing a row cannot be interrupted, and a column may hold most of a twin.
const MAX_WIDTH: usize = 16;

/// The remaining time that a request may read on its caller's thread.
#[derive(Debug)]
pub(crate) struct InlineBudget {
    remaining: Mutex<Duration>,
}

/// Returns whether a query may run inline: it is likely to match few rows, and each row is cheap.
pub(crate) fn is_eligible(text: &str, program: &Program) -> bool {
    let values = program.equalities.iter().map(|one| one.values.len());
    text.len() <= MAX_QUERY_BYTES
        && values.sum::<usize>() <= MAX_VALUES
        && width(program) <= MAX_WIDTH
        && (program.asks_for_values() || program.named_devices().is_some())
}

/// Returns the estimated width of a result row, in properties. A whole twin, with its metadata, counts for
/// [`MAX_WIDTH`].
fn width(program: &Program) -> usize {
    let slot_width = |slot: Slot| match program.lookup(slot) {
        Lookup::Field(RootField::Properties) => MAX_WIDTH,
        Lookup::Field(_) => 0,
        lookup if lookup.is_property() => 1,
        _ => MAX_WIDTH / 2,
    };
    match &program.output {
        Output::Twins => MAX_WIDTH,
        Output::Rows(columns) => columns.iter().map(|column| slot_width(column.value)).sum(),
        Output::Groups { keys, .. } => keys.iter().copied().map(slot_width).sum(),
    }
}

/// The row and time limits of one inline read.
#[derive(Debug)]
struct Bounds {
    deadline: Instant,
    rows: Cell<u32>,
}

/// Whether an inline read produced the slice's complete result.
pub(crate) fn is_complete(program: &Program, run: &QueryRun, slice: &QuerySlice) -> bool {
    let at_end = run.next.is_none();
    match &run.part {
        QueryPart::Groups(_) => at_end,
        QueryPart::Rows { rows, more } => {
            let has_reached_limit = rows.len() >= slice.limit as usize;
            if program.order.is_empty() {
                at_end || has_reached_limit
            } else {
                at_end && (has_reached_limit || !more)
            }
        }
    }
}

// === impl InlineBudget ===

impl Default for InlineBudget {
    fn default() -> InlineBudget {
        InlineBudget {
            remaining: Mutex::new(TIME_BUDGET),
        }
    }
}

impl InlineBudget {
    /// Runs as much of a slice (one step of a query) as the time budget allows (see [`is_complete`]), and times it.
    /// `None` if the budget is spent.
    pub(crate) fn query(
        &self,
        reader: &Reader,
        program: &Program,
        slice: &QuerySlice,
    ) -> Result<Option<(QueryRun, Duration)>, QueryFailure> {
        let remaining = *self.remaining.lock();
        if remaining.is_zero() {
            return Ok(None);
        }
        let slice = QuerySlice {
            bytes: slice.bytes.min(MAX_BYTES),
            ..slice.clone()
        };
        let started = Instant::now();
        let bounds = Bounds::until(started + remaining);
        let run = reader.query(program, &slice, &|| bounds.should_continue());
        let elapsed = started.elapsed();
        *self.remaining.lock() = remaining.saturating_sub(elapsed);
        Ok(Some((run?, elapsed)))
    }
}

// === impl Bounds ===

impl Bounds {
    fn until(deadline: Instant) -> Bounds {
        Bounds {
            deadline,
            rows: Cell::new(0),
        }
    }

    fn should_continue(&self) -> bool {
        self.rows.set(self.rows.get() + 1);
        self.rows.get() < MAX_ROWS && Instant::now() < self.deadline
    }
}

#[cfg(test)]
mod tests {
    use roost_model::query::Query;
    use roost_partition::{QueryPlan, QueryRow, SortPlace};

    use super::*;

    fn program(text: &str) -> Program {
        Program::compile(&Query::parse(text).unwrap())
    }

    fn run(rows: usize, more: bool, next: Option<&str>) -> QueryRun {
        let row = QueryRow {
            place: SortPlace {
                values: Vec::new(),
                key: Vec::new(),
            },
            json: Vec::new(),
        };
        QueryRun {
            part: QueryPart::Rows {
                rows: vec![row; rows],
                more,
            },
            next: next.map(|key| key.as_bytes().to_vec()),
            plan: QueryPlan::Scan,
            looked_at: rows as u64,
            used: None,
            unindexed: Vec::new(),
        }
    }

    #[test]
    fn short_queries_for_values_or_ids_are_read_inline_and_long_ones_are_not() {
        let eligible = |condition: &str| {
            let text = format!("SELECT * FROM devices WHERE {condition}");
            is_eligible(&text, &program(&text))
        };
        assert!(eligible("tags.a = 1"));
        assert!(eligible("deviceId IN ['a', 'b']"));
        assert!(!eligible("tags.a > 1"));
        let values: Vec<_> = (0..=MAX_VALUES).map(|value| value.to_string()).collect();
        let values = values.join(",");
        assert!(!eligible(&format!("tags.a IN [{values}]")));
        let pattern = "a".repeat(MAX_QUERY_BYTES);
        assert!(!eligible(&format!(
            "tags.a = 1 AND tags.b LIKE '{pattern}'"
        )));
    }

    #[tokio::test(start_paused = true)]
    async fn an_inline_read_stops_at_the_row_limit_or_the_deadline() {
        let bounds = Bounds::until(Instant::now() + TIME_BUDGET);
        let rows = (1..).find(|_| !bounds.should_continue());
        assert_eq!(rows, Some(MAX_ROWS));

        let bounds = Bounds::until(Instant::now() + TIME_BUDGET);
        assert!(bounds.should_continue());
        tokio::time::advance(TIME_BUDGET).await;
        assert!(!bounds.should_continue());
    }

    #[test]
    fn an_inline_result_is_used_only_if_it_is_complete() {
        let slice = QuerySlice {
            limit: 2,
            ..QuerySlice::default()
        };
        let plain = program("SELECT * FROM devices WHERE tags.a = 1");
        assert!(is_complete(&plain, &run(1, false, None), &slice));
        assert!(is_complete(&plain, &run(2, false, Some("b")), &slice));
        assert!(!is_complete(&plain, &run(1, false, Some("b")), &slice));

        let ordered = program("SELECT * FROM devices WHERE tags.a = 1 ORDER BY tags.b");
        assert!(is_complete(&ordered, &run(2, true, None), &slice));
        // Truncated by the size limit.
        assert!(!is_complete(&ordered, &run(1, true, None), &slice));
        assert!(!is_complete(&ordered, &run(2, false, Some("b")), &slice));
    }

    #[test]
    fn rows_that_hold_a_twin_several_times_are_not_written_inline() {
        let eligible = |columns: &str| {
            let text = format!("SELECT {columns} FROM devices WHERE deviceId = 'a'");
            is_eligible(&text, &program(&text))
        };
        assert!(eligible("deviceId, status, tags.a, properties.reported"));
        assert!(eligible("deviceId, properties"));
        assert!(!eligible("properties AS a, properties AS b"));
        let many: Vec<_> = (0..=MAX_WIDTH)
            .map(|at| format!("tags.a AS a{at}"))
            .collect();
        assert!(!eligible(&many.join(", ")));
    }
}
