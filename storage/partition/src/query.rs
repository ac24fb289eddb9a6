//! Queries over the twins of a partition.
//!
//! A query runs in slices. Each starts after a key, scans in key order until it is full or the caller stops it, and
//! returns a cursor. Each slice reads its own consistent snapshot.
//!
//! ```text
//!  Program ─ plan ─► candidates ─► row ─ keeps? ─► sink ─► QueryPart
//!            │       ranges of keys   values at     rows, top sorted rows, or groups
//!            └ index keys that may match  paths
//! ```
//!
//! An index only supplies candidates; the condition decides whether a row matches.

mod answer;
mod candidates;
mod customers;
mod facts;
mod plan;
mod render;
mod row;
mod sink;
mod twin_row;
mod unwritten;

pub use answer::{GroupRow, QueryFailure, QueryPart, QueryRow, QueryRun, QuerySlice, SortPlace};
pub use plan::QueryPlan;
pub use twin_row::TwinRow;

use std::cell::{OnceCell, RefCell};
use std::ops::ControlFlow;

use parking_lot::RwLock;
use roost_engine::View;
use roost_model::query::{Accumulator, AggregateFunction, Output, Program, Source};

use crate::error::PartitionError;
use crate::index::Catalog;
use crate::reader::Reader;
use crate::sessions::Sessions;
use crate::table::prefix::Prefix;
use crate::table::rows::Rows;
use candidates::Candidate;
use plan::Plan;
use row::Row;
use sink::Sink;
use unwritten::UnwrittenTwins;

/// The view and the sessions from which a query reads rows.
pub(crate) struct RowSource<'a> {
    view: &'a View,
    prefix: Prefix,
    sessions: &'a RwLock<Sessions>,
    /// Whether the rows are the records of jobs, not twins.
    has_records: bool,
    /// Whether any twin of the partition has a configuration.
    has_configurations: OnceCell<bool>,
    /// The first error from lazily reading a row's registry, session or other fields.
    first_error: RefCell<Option<PartitionError>>,
}

/// A slice in progress.
struct Scan<'a> {
    source: &'a RowSource<'a>,
    program: &'a Program,
    sink: Sink<'a>,
    /// The number of candidates so far.
    looked_at: u64,
    /// How many of them belong to the query's collection, such as `devices`.
    in_collection: u64,
}

impl Reader {
    /// Runs one slice of a query. Blocks on disk and CPU. Calls `should_continue` after each row and stops if it
    /// returns `false`.
    ///
    /// # Errors
    /// A database error, corrupt rows, [`QueryFailure::TooManyGroups`] and [`QueryFailure::RowTooLarge`].
    pub fn query(
        &self,
        program: &Program,
        slice: &QuerySlice,
        should_continue: &dyn Fn() -> bool,
    ) -> Result<QueryRun, QueryFailure> {
        if let Some(run) = self.count_from_counters(program, slice) {
            return Ok(run);
        }
        let _guard = self.shared.export_guard();
        // A refusal of the query is passed through `read` as a result, not as a storage error.
        let run =
            self.read(
                |rows, _| match self.run_slice(rows, program, slice, should_continue) {
                    Err(QueryFailure::Partition(error)) => Err(error),
                    other => Ok(other),
                },
            );
        run.unwrap_or_else(|error| Err(error.into()))
    }

    /// Serves an unfiltered `COUNT()` from the partition's counters.
    fn count_from_counters(&self, program: &Program, slice: &QuerySlice) -> Option<QueryRun> {
        let Output::Groups {
            keys, aggregates, ..
        } = &program.output
        else {
            return None;
        };
        let is_total_count = keys.is_empty()
            && !program.is_filtered()
            && slice.after.is_none()
            && aggregates
                .iter()
                .all(|aggregate| *aggregate == (AggregateFunction::Count, None));
        if !is_total_count {
            return None;
        }
        let row = self.row();
        let count = match program.source {
            Source::Devices => row.devices,
            Source::Modules => row.modules,
            Source::Jobs => return None,
        };
        let group = GroupRow {
            keys: Vec::new(),
            places: Vec::new(),
            aggregates: vec![Accumulator::Count(count); aggregates.len()],
        };
        Some(QueryRun {
            part: QueryPart::Groups(vec![group]),
            next: None,
            plan: QueryPlan::Counters,
            looked_at: 0,
            used: None,
            unindexed: Vec::new(),
        })
    }

    fn run_slice(
        &self,
        rows: &Rows,
        program: &Program,
        slice: &QuerySlice,
        should_continue: &dyn Fn() -> bool,
    ) -> Result<QueryRun, QueryFailure> {
        let view = rows.store.view();
        let source = RowSource {
            view: &view,
            prefix: rows.prefix,
            sessions: &self.shared.sessions,
            has_records: program.source == Source::Jobs,
            has_configurations: OnceCell::new(),
            first_error: RefCell::default(),
        };
        let catalog = Catalog::read_at(&view, rows.prefix)?;
        let mut plan = Plan::choose(&source, program, &catalog)?;
        let unwritten = UnwrittenTwins::of(&source, self.partition(), program, &plan, slice)?;
        if unwritten.is_some() {
            plan = Plan::scan(true);
        }
        let mut scan = Scan {
            source: &source,
            program,
            sink: Sink::new(program, slice),
            looked_at: 0,
            in_collection: 0,
        };
        let next = scan.run(&plan, slice.after.as_deref(), should_continue)?;
        if let Some(unwritten) = unwritten {
            let count = unwritten.count(&source, next.as_deref(), scan.in_collection)?;
            scan.sink.add_unwritten_twins(&source, program, count)?;
        }
        Ok(QueryRun {
            part: scan.sink.finish(&source, program)?,
            next,
            looked_at: scan.looked_at,
            unindexed: plan.unindexed(program, &catalog),
            used: plan.index,
            plan: plan.name,
        })
    }
}

impl Scan<'_> {
    /// Evaluates the candidates after a key. Returns the last one's key if it stopped before the end.
    fn run(
        &mut self,
        plan: &Plan,
        after: Option<&[u8]>,
        should_continue: &dyn Fn() -> bool,
    ) -> Result<Option<Vec<u8>>, QueryFailure> {
        let mut outcome = Ok(None);
        candidates::walk(self.source, plan, after, &mut |candidate: Candidate<'_>| {
            outcome = match self.evaluate(&candidate) {
                Ok(ControlFlow::Continue(())) if should_continue() => {
                    return ControlFlow::Continue(());
                }
                Ok(_) => Ok(Some(candidate.key.to_vec())),
                Err(error) => Err(error),
            };
            ControlFlow::Break(())
        })?;
        outcome
    }

    /// Adds a candidate to the sink if it matches.
    fn evaluate(&mut self, candidate: &Candidate<'_>) -> Result<ControlFlow<()>, QueryFailure> {
        let (source, program) = (self.source, self.program);
        self.looked_at += 1;
        let row = Row::new(source, candidate)?;
        if !source.has_records && row.is_module() != (program.source == Source::Modules) {
            return Ok(ControlFlow::Continue(()));
        }
        self.in_collection += 1;
        let is_match = program.keeps(&|slot| row.value(program.lookup(*slot)));
        let flow = if is_match {
            self.sink.add_row(program, &row)?
        } else {
            ControlFlow::Continue(())
        };
        match source.first_error.take() {
            None => Ok(flow),
            Some(error) => Err(error.into()),
        }
    }
}
