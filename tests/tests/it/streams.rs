//! Device streams: the protocol of Azure's preview, and `roost tunnel` with `roost agent`.
//!
//! Limits, a second hub, a move and killed nodes are in `hubs`, which has clusters of its own.

mod commands;
pub(crate) mod ends;
mod protocol;
pub(crate) mod raw;
mod revocation;
mod ssh;
