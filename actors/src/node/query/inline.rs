//! Short reads that run on the caller's thread, which serves others too.
//!
//! A hop to another thread takes longer than most queries that an index or an id answers. Whether a query is one of
//! them shows only as it runs, and its text and the twins are others' choice: so rows, bytes and time are bounded.

use std::cell::Cell;
use std::time::Duration;

use parking_lot::Mutex;
use roost_model::query::{Lookup, Output, Program, RootField, Slot};
use roost_partition::{QueryFailure, QueryPart, QueryRun, QuerySlice, Reader};
use tokio::time::Instant;

/// Time that all inline reads of a request may take together.
const TIME: Duration = Duration::from_millis(2);
/// The most rows that one inline read scans.
const ROWS: u32 = 64;
/// Bytes of JSON that are enough for one of them.
const BYTES: u32 = 64 << 10;
/// Longer queries are not read inline, because the time for one row grows with the query.
const QUERY_BYTES: usize = 2048;
/// The most values in equalities: each is looked up before the first row.
const VALUES: usize = 64;
/// The most properties in a row of the answer: a row is written to its end, and each column may
/// hold most of a twin.
const WIDTH: usize = 16;

/// The remaining time that a request may read on its caller's thread.
#[derive(Debug)]
pub(crate) struct InlineBudget {
    left: Mutex<Duration>,
}

/// Whether few rows may be the whole answer, and one row is short work.
pub(crate) fn is_eligible(text: &str, program: &Program) -> bool {
    let values = program.equalities.iter().map(|one| one.values.len());
    text.len() <= QUERY_BYTES
        && values.sum::<usize>() <= VALUES
        && width(program) <= WIDTH
        && (program.asks_for_values() || program.named_devices().is_some())
}

/// How many properties a row of the answer counts for. A whole twin, with its metadata, counts for [`WIDTH`].
fn width(program: &Program) -> usize {
    let of = |slot: Slot| match program.lookup(slot) {
        Lookup::Field(RootField::Properties) => WIDTH,
        Lookup::Field(_) => 0,
        lookup if lookup.is_property() => 1,
        _ => WIDTH / 2,
    };
    match &program.output {
        Output::Twins => WIDTH,
        Output::Rows(columns) => columns.iter().map(|column| of(column.value)).sum(),
        Output::Groups { keys, .. } => keys.iter().copied().map(of).sum(),
    }
}

/// Says after each row whether an inline read goes on.
#[derive(Debug)]
struct Bounds {
    ends: Instant,
    rows: Cell<u32>,
}

/// Whether an inline read found all that the slice asks for.
pub(crate) fn is_whole(program: &Program, run: &QueryRun, slice: &QuerySlice) -> bool {
    let at_end = run.next.is_none();
    match &run.part {
        QueryPart::Groups(_) => at_end,
        QueryPart::Rows { rows, more } => {
            let enough = rows.len() >= slice.limit as usize;
            if program.order.is_empty() {
                at_end || enough
            } else {
                at_end && (enough || !more)
            }
        }
    }
}

// === impl InlineBudget ===

impl Default for InlineBudget {
    fn default() -> InlineBudget {
        InlineBudget {
            left: Mutex::new(TIME),
        }
    }
}

impl InlineBudget {
    /// The beginning of a slice, and how long it took; none when no time is left. See [`is_whole`].
    pub(crate) fn query(
        &self,
        reader: &Reader,
        program: &Program,
        slice: &QuerySlice,
    ) -> Result<Option<(QueryRun, Duration)>, QueryFailure> {
        let left = *self.left.lock();
        if left.is_zero() {
            return Ok(None);
        }
        let slice = QuerySlice {
            bytes: slice.bytes.min(BYTES),
            ..slice.clone()
        };
        let started = Instant::now();
        let bounds = Bounds::until(started + left);
        let run = reader.query(program, &slice, &|| bounds.go_on());
        let took = started.elapsed();
        *self.left.lock() = left.saturating_sub(took);
        Ok(Some((run?, took)))
    }
}

// === impl Bounds ===

impl Bounds {
    fn until(ends: Instant) -> Bounds {
        Bounds {
            ends,
            rows: Cell::new(0),
        }
    }

    fn go_on(&self) -> bool {
        self.rows.set(self.rows.get() + 1);
        self.rows.get() < ROWS && Instant::now() < self.ends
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
        let values: Vec<_> = (0..=VALUES).map(|value| value.to_string()).collect();
        let values = values.join(",");
        assert!(!eligible(&format!("tags.a IN [{values}]")));
        let pattern = "a".repeat(QUERY_BYTES);
        assert!(!eligible(&format!(
            "tags.a = 1 AND tags.b LIKE '{pattern}'"
        )));
    }

    #[tokio::test(start_paused = true)]
    async fn an_inline_read_ends_after_some_rows_or_some_time() {
        let bounds = Bounds::until(Instant::now() + TIME);
        let rows = (1..).find(|_| !bounds.go_on());
        assert_eq!(rows, Some(ROWS));

        let bounds = Bounds::until(Instant::now() + TIME);
        assert!(bounds.go_on());
        tokio::time::advance(TIME).await;
        assert!(!bounds.go_on());
    }

    #[test]
    fn a_beginning_counts_as_the_answer_only_when_nothing_is_missing() {
        let slice = QuerySlice {
            limit: 2,
            ..QuerySlice::default()
        };
        let plain = program("SELECT * FROM devices WHERE tags.a = 1");
        assert!(is_whole(&plain, &run(1, false, None), &slice));
        assert!(is_whole(&plain, &run(2, false, Some("b")), &slice));
        assert!(!is_whole(&plain, &run(1, false, Some("b")), &slice));

        let ordered = program("SELECT * FROM devices WHERE tags.a = 1 ORDER BY tags.b");
        assert!(is_whole(&ordered, &run(2, true, None), &slice));
        // Cut short by its size.
        assert!(!is_whole(&ordered, &run(1, true, None), &slice));
        assert!(!is_whole(&ordered, &run(2, false, Some("b")), &slice));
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
        let many: Vec<_> = (0..=WIDTH).map(|at| format!("tags.a AS a{at}")).collect();
        assert!(!eligible(&many.join(", ")));
    }
}
