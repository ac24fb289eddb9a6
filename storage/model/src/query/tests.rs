//! End-to-end tests of the query language. Unit tests are in each module.

mod generate;
mod grammar;
mod hyphens;
mod meaning;
mod reference;
mod refused;
