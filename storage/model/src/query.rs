//! The twin query language.
//!
//! ```text
//!  text ─ lexer ─► tokens ─ parser ─► Query ─ Program::compile ─► Program
//!                                     (ast)                        │ for each row
//!                                                  eval ◄──────────┤
//!                                        aggregate, order ◄────────┘
//! ```
//!
//! A [`Query`] is the syntax tree, and round-trips through printing and parsing. A [`Program`] is its compiled form:
//! every distinct path gets a [`Slot`], whose value the caller supplies for each row. This module is independent of row
//! storage.
//!
//! Source: IoT Hub developer guide, "IoT Hub query language for device and module twins, jobs, and message
//! routing". Extensions: `ORDER BY`, `LIKE`, `TOP`, several `GROUP BY` paths and the `IS_…` functions.

mod aggregate;
mod ast;
mod error;
mod eval;
mod exact_sum;
mod lexer;
mod like;
mod list;
mod number;
mod order;
mod parser;
mod program;
mod value;
mod versions;

pub use aggregate::Accumulator;
pub use ast::{
    Aggregate, AggregateFunction, Arithmetic, Comparison, Expr, Item, Literal, OrderKey, Path,
    Projection, Query, Select, Source, TextFunction, TypeTest,
};
pub use error::QueryError;
pub use like::LikePattern;
pub use number::Number;
pub use order::SortValue;
pub use parser::{Ambiguity, QueryText};
pub use program::{
    Column, Equality, GroupTerm, Lookup, Output, Program, RootField, Slot, SortKey, SortTerm,
};
pub use value::{Elements, Value};

#[cfg(test)]
mod tests;
