//! The node process ([`daemon`]), and the file formats and helpers that it shares with the command line.
//!
//! This crate is internal to the `roost` binary and has no stable API.

pub mod archive;
pub mod backup;
pub mod clock;
pub mod daemon;
pub mod files;
pub mod output;
pub mod policies;
pub mod replay;
pub mod settings;
pub mod signals;
mod toml_errors;
