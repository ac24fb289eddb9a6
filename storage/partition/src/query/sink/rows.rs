//! Rows in the order of their keys.

use std::ops::ControlFlow;

use roost_model::query::Program;

use super::render_row;
use crate::query::answer::{QueryFailure, QueryPart, QueryRow, QuerySlice, SortPlace};
use crate::query::row::Row;

/// Collects rows up to a count and size limit.
#[derive(Debug)]
pub(in crate::query) struct Rows {
    rows: Vec<QueryRow>,
    limit: usize,
    /// The remaining budget in bytes.
    bytes: usize,
}

impl Rows {
    pub(super) fn new(slice: &QuerySlice) -> Self {
        Self {
            rows: Vec::new(),
            limit: slice.limit as usize,
            bytes: slice.bytes as usize,
        }
    }

    pub(super) fn add_row(
        &mut self,
        program: &Program,
        row: &Row<'_>,
    ) -> Result<ControlFlow<()>, QueryFailure> {
        if let Some(json) = render_row(program, row)? {
            let place = SortPlace {
                values: Vec::new(),
                key: row.key.to_vec(),
            };
            let row = QueryRow { place, json };
            self.bytes = self.bytes.saturating_sub(row.size());
            self.rows.push(row);
        }
        if self.rows.len() < self.limit && self.bytes > 0 {
            Ok(ControlFlow::Continue(()))
        } else {
            Ok(ControlFlow::Break(()))
        }
    }

    pub(super) fn finish(self) -> QueryPart {
        QueryPart::Rows {
            rows: self.rows,
            more: false,
        }
    }
}
