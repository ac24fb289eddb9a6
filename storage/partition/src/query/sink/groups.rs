//! Grouping and aggregation.

use std::collections::HashMap;
use std::collections::hash_map::Entry;

use roost_model::limits::{MAX_QUERY_GROUP_BYTES, MAX_QUERY_GROUPS, MAX_QUERY_ROW_BYTES};
use roost_model::query::{
    Accumulator, AggregateFunction, Column, GroupTerm, Output, Program, Slot,
};

use super::render;
use crate::query::answer::{GroupRow, QueryFailure, QueryPart};
use crate::query::row::Row;

/// The groups collected so far. Their number and their size are bounded.
#[derive(Debug)]
pub(in crate::query) struct Groups {
    /// Keyed by the JSON group keys. Callers must not depend on iteration order.
    by_key: HashMap<Vec<Option<Vec<u8>>>, GroupRow>,
    keyed: bool,
    /// The single group without `GROUP BY`; otherwise the template for new groups.
    all: GroupRow,
    bytes: usize,
}

impl Groups {
    pub(super) fn new(keys: &[Slot], aggregates: &[(AggregateFunction, Option<Slot>)]) -> Self {
        let all = GroupRow {
            keys: Vec::new(),
            places: Vec::new(),
            aggregates: aggregates
                .iter()
                .map(|(function, _)| Accumulator::new(*function))
                .collect(),
        };
        Self {
            by_key: HashMap::new(),
            keyed: !keys.is_empty(),
            bytes: all.size(),
            all,
        }
    }

    pub(super) fn add_row(&mut self, program: &Program, row: &Row<'_>) -> Result<(), QueryFailure> {
        let Output::Groups {
            keys,
            aggregates,
            columns,
        } = &program.output
        else {
            return Ok(());
        };
        let group = if keys.is_empty() {
            &mut self.all
        } else {
            self.group(program, keys, columns, row)?
        };
        let mut before = 0;
        let mut after = 0;
        for (accumulator, (_, slot)) in group.aggregates.iter_mut().zip(aggregates) {
            let Some(slot) = slot else {
                accumulator.add_rows(1);
                continue;
            };
            before += accumulator.size();
            accumulator.add(&row.value(program.lookup(*slot)));
            after += accumulator.size();
        }
        self.bytes = self.bytes + after - before;
        self.check()
    }

    fn check(&self) -> Result<(), QueryFailure> {
        let limit = MAX_QUERY_GROUPS;
        if self.by_key.len() > limit || self.bytes > MAX_QUERY_GROUP_BYTES {
            return Err(QueryFailure::TooManyGroups { limit });
        }
        Ok(())
    }

    fn group(
        &mut self,
        program: &Program,
        keys: &[Slot],
        columns: &[Column<GroupTerm>],
        row: &Row<'_>,
    ) -> Result<&mut GroupRow, QueryFailure> {
        let values = keys
            .iter()
            .map(|slot| render::value(row, program.lookup(*slot)))
            .collect::<Result<Vec<_>, _>>()?;
        match self.by_key.entry(values) {
            Entry::Occupied(group) => Ok(group.into_mut()),
            Entry::Vacant(vacant) => {
                check_row_size(columns, vacant.key())?;
                let places = keys
                    .iter()
                    .map(|slot| row.sort_value(program.lookup(*slot)));
                let group = GroupRow {
                    keys: vacant.key().clone(),
                    places: places.collect(),
                    aggregates: self.all.aggregates.clone(),
                };
                self.bytes += group.size();
                Ok(vacant.insert(group))
            }
        }
    }

    pub(super) fn finish(self) -> QueryPart {
        if self.by_key.is_empty() && !self.keyed {
            return QueryPart::Groups(vec![self.all]);
        }
        QueryPart::Groups(self.by_key.into_values().collect())
    }
}

/// Refuses a group whose row would be too large: a key is stored once, but many columns may repeat it.
fn check_row_size(
    columns: &[Column<GroupTerm>],
    keys: &[Option<Vec<u8>>],
) -> Result<(), QueryFailure> {
    let selected = columns.iter().filter_map(|column| match column.value {
        GroupTerm::Key(index) => keys.get(index)?.as_ref(),
        GroupTerm::Aggregate(_) => None,
    });
    if selected.map(Vec::len).sum::<usize>() > MAX_QUERY_ROW_BYTES {
        return Err(QueryFailure::RowTooLarge);
    }
    Ok(())
}
