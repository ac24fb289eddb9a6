//! Compiled queries.

mod assume;
mod compile;
mod lookup;

pub use lookup::{Lookup, RootField};

use super::ast::{AggregateFunction, Expr, Literal, Source};
use super::eval::eval;
use super::value::Value;
use crate::id::DeviceId;

/// The index of a path in [`Program::lookups`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Slot(pub usize);

/// A compiled query, with paths resolved to slots.
#[derive(Debug, Clone, PartialEq)]
pub struct Program {
    pub source: Source,
    /// The row limit across all pages.
    pub top: Option<u64>,
    pub output: Output,
    pub order: Vec<SortKey>,
    /// The equalities that every matching row satisfies: terms of a top-level `AND`.
    pub equalities: Vec<Equality>,
    filter: Option<Expr<Slot>>,
    lookups: Vec<Lookup>,
}

/// The shape of a query's result.
#[derive(Debug, Clone, PartialEq)]
pub enum Output {
    /// Whole twins.
    Twins,
    /// The selected columns of each matching row.
    Rows(Vec<Column<Slot>>),
    /// One result per group of rows. Without `keys`, all rows form a single group.
    Groups {
        keys: Vec<Slot>,
        aggregates: Vec<(AggregateFunction, Option<Slot>)>,
        columns: Vec<Column<GroupTerm>>,
    },
}

/// A named value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Column<T> {
    pub name: String,
    pub value: T,
}

/// An index into a group's keys or aggregates.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GroupTerm {
    Key(usize),
    Aggregate(usize),
}

/// A compiled `ORDER BY` key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SortKey {
    pub term: SortTerm,
    pub descending: bool,
}

/// The value that a sort key compares.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SortTerm {
    Row(Slot),
    Group(GroupTerm),
}

/// A constraint that the value at `slot` equals one of `values`, which are all primitives.
#[derive(Debug, Clone, PartialEq)]
pub struct Equality {
    pub slot: Slot,
    pub values: Vec<Literal>,
}

impl Program {
    /// Returns the paths of all slots, by slot number.
    pub fn lookups(&self) -> &[Lookup] {
        &self.lookups
    }

    /// Returns the path of a slot.
    pub fn lookup(&self, slot: Slot) -> &Lookup {
        self.lookups.get(slot.0).unwrap_or(&Lookup::Nothing)
    }

    /// Returns whether there is a condition.
    pub fn is_filtered(&self) -> bool {
        self.filter.is_some()
    }

    /// Returns whether the condition restricts a property to listed values, so that an index could serve it.
    pub fn asks_for_values(&self) -> bool {
        let mut slots = self.equalities.iter().map(|equality| equality.slot);
        slots.any(|slot| self.lookup(slot).is_property())
    }

    /// Returns the sorted device ids to which the condition restricts the result, if any. Skips invalid ids.
    pub fn named_devices(&self) -> Option<Vec<DeviceId>> {
        let device = Lookup::Field(RootField::DeviceId);
        let named = self
            .equalities
            .iter()
            .find(|equality| *self.lookup(equality.slot) == device)?;
        let ids = named.values.iter().filter_map(|value| match value {
            Literal::Text(id) => id.parse().ok(),
            _ => None,
        });
        let mut devices: Vec<DeviceId> = ids.collect();
        devices.sort();
        devices.dedup();
        Some(devices)
    }

    /// Returns the sorted job ids to which the condition restricts the result, if any.
    pub fn named_jobs(&self) -> Option<Vec<&str>> {
        let is_job = |equality: &&Equality| matches!(self.lookup(equality.slot), Lookup::Record(names) if names == &["jobId"]);
        let ids = self
            .equalities
            .iter()
            .find(is_job)?
            .values
            .iter()
            .filter_map(|value| match value {
                Literal::Text(id) => Some(id.as_str()),
                _ => None,
            });
        Some(
            std::collections::BTreeSet::from_iter(ids)
                .into_iter()
                .collect(),
        )
    }

    /// Returns whether a twin that was never written can match. Returns `false` if the condition reads only properties
    /// and is not true when all of them are undefined.
    pub fn may_keep_new_twins(&self) -> bool {
        let mut properties_only = true;
        if let Some(filter) = &self.filter {
            filter.map(&mut |slot| properties_only &= self.lookup(*slot).is_property());
        }
        !properties_only || self.keeps(&|_| Value::Undefined)
    }

    /// Returns whether a row matches. `lookup_value` returns the value at a slot.
    pub fn keeps<'v>(&'v self, lookup_value: &impl Fn(&Slot) -> Value<'v>) -> bool {
        self.filter
            .as_ref()
            .is_none_or(|filter| eval(filter, lookup_value) == Value::Bool(true))
    }
}
