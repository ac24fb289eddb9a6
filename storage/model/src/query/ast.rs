//! The query syntax tree.

mod expr;
mod path;
mod print;

pub(super) use expr::ARRAY_CONTAINS;
pub use expr::{Arithmetic, Comparison, Expr, Literal, TextFunction, TypeTest};
pub use path::Path;

use bincode::{Decode, Encode};

#[derive(Debug, Clone, PartialEq)]
pub struct Query {
    /// The `TOP` row limit.
    pub top: Option<u64>,
    pub select: Select,
    /// The collection in the `FROM` clause.
    pub source: Source,
    /// The `WHERE` clause.
    pub filter: Option<Expr<Path>>,
    /// Empty without `GROUP BY`.
    pub group_by: Vec<Path>,
    /// The `ORDER BY` keys. Without any, rows are ordered by partition and id.
    pub order_by: Vec<OrderKey>,
}

/// The `SELECT` clause.
#[derive(Debug, Clone, PartialEq)]
pub enum Select {
    /// `*`, which selects the whole twin.
    All,
    /// One or more columns with distinct names.
    Items(Vec<Item>),
}

/// One column.
#[derive(Debug, Clone, PartialEq)]
pub struct Item {
    pub projection: Projection,
    /// `AS name`.
    pub alias: Option<String>,
}

/// The expression of a column.
#[derive(Debug, Clone, PartialEq)]
pub enum Projection {
    /// The value at a path.
    Path(Path),
    Aggregate(Aggregate),
}

/// A call of an aggregate function.
#[derive(Debug, Clone, PartialEq)]
pub struct Aggregate {
    pub function: AggregateFunction,
    /// The argument; absent for `COUNT()` only.
    pub path: Option<Path>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum AggregateFunction {
    /// Counts all rows, or those in which the path is defined.
    Count,
    /// Mean of numbers.
    Avg,
    /// Sum of numbers.
    Sum,
    /// The smallest primitive value.
    Min,
    /// The largest primitive value.
    Max,
}

/// The collection in the `FROM` clause.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum Source {
    /// Twins of devices.
    Devices,
    /// Twins of modules.
    Modules,
    /// The per-target records of jobs.
    Jobs,
}

/// An `ORDER BY` key.
#[derive(Debug, Clone, PartialEq)]
pub struct OrderKey {
    /// A path, or the name of a column.
    pub path: Path,
    pub descending: bool,
}

impl AggregateFunction {
    pub const ALL: [Self; 5] = [Self::Count, Self::Avg, Self::Sum, Self::Min, Self::Max];

    /// Returns the canonical name. Parsing is case-insensitive.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Count => "COUNT",
            Self::Avg => "AVG",
            Self::Sum => "SUM",
            Self::Min => "MIN",
            Self::Max => "MAX",
        }
    }
}

impl Source {
    /// Returns the name used after `FROM`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Devices => "devices",
            Self::Modules => "devices.modules",
            Self::Jobs => "devices.jobs",
        }
    }
}

impl Item {
    /// Returns the alias, or else the last path segment.
    pub fn name(&self) -> Option<&str> {
        match (&self.alias, &self.projection) {
            (Some(alias), _) => Some(alias),
            (None, Projection::Path(path)) => Some(path.last()),
            (None, Projection::Aggregate(_)) => None,
        }
    }
}
