//! Top-N collection for `ORDER BY`.

use std::cmp::Ordering;
use std::collections::BinaryHeap;
use std::sync::Arc;

use roost_model::query::{Program, SortKey, SortTerm, SortValue};

use super::render_row;
use crate::query::RowSource;
use crate::query::answer::{QueryFailure, QueryPart, QueryRow, QuerySlice, SortPlace};
use crate::query::candidates::Candidate;
use crate::query::row::Row;
use crate::table::{PARTITION, TWIN, job};

/// Keeps the first `limit` sort positions after `beyond`. Rows are reread and rendered only at the end, because most
/// are evicted during the scan.
#[derive(Debug)]
pub(in crate::query) struct Ordered<'s> {
    heap: BinaryHeap<HeapEntry>,
    descending: Arc<[bool]>,
    beyond: Option<&'s SortPlace>,
    limit: usize,
    bytes: usize,
    more: bool,
}

/// A sort position with its directions, so that it can implement `Ord`.
#[derive(Debug)]
struct HeapEntry {
    place: SortPlace,
    descending: Arc<[bool]>,
}

impl<'s> Ordered<'s> {
    pub(super) fn new(program: &Program, slice: &'s QuerySlice) -> Self {
        Self {
            heap: BinaryHeap::new(),
            descending: program.order.iter().map(|key| key.descending).collect(),
            beyond: slice.beyond.as_ref(),
            limit: slice.limit.max(1) as usize,
            bytes: slice.bytes as usize,
            more: false,
        }
    }

    pub(super) fn add_row(&mut self, program: &Program, row: &Row<'_>) {
        let value = |key: &SortKey| match key.term {
            SortTerm::Row(slot) => row.sort_value(program.lookup(slot)),
            SortTerm::Group(_) => SortValue::Undefined,
        };
        let place = SortPlace {
            values: program.order.iter().map(value).collect(),
            key: row.key.to_vec(),
        };
        let is_already_returned =
            |beyond: &SortPlace| place.compare(beyond, &self.descending).is_le();
        if self.beyond.is_some_and(is_already_returned) {
            return;
        }
        if self.heap.len() >= self.limit {
            self.more = true;
            let last = self.heap.peek();
            if last.is_some_and(|last| place.compare(&last.place, &self.descending).is_gt()) {
                return;
            }
            self.heap.pop();
        }
        let descending = Arc::clone(&self.descending);
        self.heap.push(HeapEntry { place, descending });
    }

    pub(super) fn finish(
        mut self,
        source: &RowSource<'_>,
        program: &Program,
    ) -> Result<QueryPart, QueryFailure> {
        let mut rows = Vec::new();
        for HeapEntry { place, .. } in std::mem::take(&mut self.heap).into_sorted_vec() {
            if self.bytes == 0 {
                self.more = true;
                break;
            }
            let twin = if source.has_records {
                source.view.get(
                    PARTITION,
                    &source.prefix.key(&job::Kind::Record.suffix(&place.key)),
                )?
            } else {
                source.view.get(TWIN, &source.prefix.key(&place.key))?
            };
            let candidate = Candidate {
                key: &place.key,
                twin: twin.as_deref(),
                identity: None,
            };
            let row = Row::new(source, &candidate)?;
            let json = render_row(program, &row)?;
            if let Some(error) = source.first_error.take() {
                return Err(error.into());
            }
            if let Some(json) = json {
                let row = QueryRow { place, json };
                self.bytes = self.bytes.saturating_sub(row.size());
                rows.push(row);
            }
        }
        let more = self.more;
        Ok(QueryPart::Rows { rows, more })
    }
}

impl SortPlace {
    /// Compares two sort positions. `descending` has the direction of each key.
    pub fn compare(&self, other: &Self, descending: &[bool]) -> Ordering {
        let values = self.values.iter().zip(&other.values).zip(descending);
        for ((left, right), descending) in values {
            let order = left.cmp(right);
            let order = if *descending { order.reverse() } else { order };
            if order.is_ne() {
                return order;
            }
        }
        self.key.cmp(&other.key)
    }
}

impl Ord for HeapEntry {
    fn cmp(&self, other: &Self) -> Ordering {
        self.place.compare(&other.place, &self.descending)
    }
}

impl PartialOrd for HeapEntry {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for HeapEntry {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for HeapEntry {}
