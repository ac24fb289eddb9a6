//! Reads the checkout's sources, for the tests that check rules on them.
//!
//! This crate depends on no other crate of Roost, so the house rules run before the hub is compiled.

pub mod function;
pub mod lexer;
pub mod source;
pub mod tree;
