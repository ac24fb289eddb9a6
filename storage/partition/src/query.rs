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
mod facts;
mod plan;
mod render;
mod row;
mod sink;
mod twin_row;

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
        let run = self.read(|rows, _| {
            match run_slice(rows, &self.shared.sessions, program, slice, should_continue) {
                Err(QueryFailure::Partition(error)) => Err(error),
                other => Ok(other),
            }
        });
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
}

fn run_slice(
    rows: &Rows,
    sessions: &RwLock<Sessions>,
    program: &Program,
    slice: &QuerySlice,
    should_continue: &dyn Fn() -> bool,
) -> Result<QueryRun, QueryFailure> {
    let view = rows.store.view();
    let source = RowSource {
        view: &view,
        prefix: rows.prefix,
        sessions,
        has_records: program.source == Source::Jobs,
        has_configurations: OnceCell::new(),
        first_error: RefCell::default(),
    };
    let catalog = Catalog::read_at(&view, rows.prefix)?;
    let plan = Plan::choose(&source, program, &catalog)?;
    let mut sink = Sink::new(program, slice);
    let mut looked_at = 0;
    let mut next = None;
    let mut failure = None;
    let after = slice.after.as_deref();
    candidates::walk(&source, &plan, after, &mut |candidate: Candidate<'_>| {
        looked_at += 1;
        let stop = match evaluate_candidate(&source, program, &candidate, &mut sink) {
            Ok(ControlFlow::Continue(())) => !should_continue(),
            Ok(ControlFlow::Break(())) => true,
            Err(error) => {
                failure = Some(error);
                true
            }
        };
        if stop {
            next = Some(candidate.key.to_vec());
            ControlFlow::Break(())
        } else {
            ControlFlow::Continue(())
        }
    })?;
    if let Some(failure) = failure {
        return Err(failure);
    }
    Ok(QueryRun {
        part: sink.finish(&source, program)?,
        next,
        looked_at,
        unindexed: plan.unindexed(program, &catalog),
        used: plan.index,
        plan: plan.name,
    })
}

/// Adds a candidate to `sink` if it matches.
fn evaluate_candidate(
    source: &RowSource<'_>,
    program: &Program,
    candidate: &Candidate<'_>,
    sink: &mut Sink<'_>,
) -> Result<ControlFlow<()>, QueryFailure> {
    let row = Row::new(source, candidate)?;
    if !source.has_records && row.is_module() != (program.source == Source::Modules) {
        return Ok(ControlFlow::Continue(()));
    }
    let is_match = program.keeps(&|slot| row.value(program.lookup(*slot)));
    let flow = if is_match {
        sink.add_row(program, &row)?
    } else {
        ControlFlow::Continue(())
    };
    match source.first_error.take() {
        None => Ok(flow),
        Some(error) => Err(error.into()),
    }
}
