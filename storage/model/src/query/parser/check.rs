//! Semantic checks across the clauses of a query.

use super::super::ast::{Projection, Query, Select};
use super::{Parsed, Parser};
use crate::limits::{MAX_QUERY_COLUMNS, MAX_QUERY_KEYS};

/// Byte offsets of syntax nodes, for error reporting.
#[derive(Debug, Default)]
pub(super) struct Offsets {
    pub(super) select: usize,
    pub(super) items: Vec<usize>,
    pub(super) groups: Vec<usize>,
    pub(super) orders: Vec<usize>,
}

impl Offsets {
    pub(super) fn check(&self, parser: &Parser<'_>, query: Query) -> Parsed<Query> {
        let fail = |at: usize, message: String| Err(parser.error(at, message));
        for (description, offsets, limit) in [
            ("columns", &self.items, MAX_QUERY_COLUMNS),
            ("paths to group by", &self.groups, MAX_QUERY_KEYS),
            ("keys to order by", &self.orders, MAX_QUERY_KEYS),
        ] {
            if let Some(at) = offsets.get(limit) {
                return fail(*at, format!("a query has at most {limit} {description}"));
            }
        }
        let names = query.column_names();
        for (index, name) in names.iter().enumerate() {
            if names[..index].contains(name) {
                let message = format!("two columns are named {name}; give one a name with AS");
                return fail(self.items[index], message);
            }
        }
        if !query.is_grouped() {
            return Ok(query);
        }
        let Select::Items(items) = &query.select else {
            return fail(self.select, "* can't be grouped".to_owned());
        };
        for (item, at) in items.iter().zip(&self.items) {
            if let Projection::Path(path) = &item.projection
                && !query.group_by.contains(path)
            {
                let message = format!("{path} must appear in GROUP BY or in an aggregate");
                return fail(*at, message);
            }
        }
        for (key, at) in query.order_by.iter().zip(&self.orders) {
            if !query.group_by.contains(&key.path) && key.path.column_index(&names).is_none() {
                let message = format!(
                    "{} must be a selected column or appear in GROUP BY",
                    key.path
                );
                return fail(*at, message);
            }
        }
        Ok(query)
    }
}

impl Query {
    /// Returns whether the query has aggregates or `GROUP BY`.
    pub fn is_grouped(&self) -> bool {
        let aggregates = match &self.select {
            Select::All => false,
            Select::Items(items) => items
                .iter()
                .any(|item| matches!(item.projection, Projection::Aggregate(_))),
        };
        aggregates || !self.group_by.is_empty()
    }

    /// Returns each column's alias or last path segment, or `$1`, `$2`… for unnamed aggregates. Empty for `*`.
    pub fn column_names(&self) -> Vec<String> {
        column_names(&self.select)
    }
}

pub(super) fn column_names(select: &Select) -> Vec<String> {
    let Select::Items(items) = select else {
        return Vec::new();
    };
    let mut unnamed = 0;
    items
        .iter()
        .map(|item| match item.name() {
            Some(name) => name.to_owned(),
            None => {
                unnamed += 1;
                format!("${unnamed}")
            }
        })
        .collect()
}
