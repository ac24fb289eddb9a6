//! Raft groups over the node's log store and state store, by way of openraft.
//!
//! ```text
//!   proposer ──► openraft core ──► LogStore (shared flusher thread) ──► disk
//!                    │  ▲
//!        PeerClient  ▼  │ replies                         StateMachine ──► Machine
//!        (rpc mux) followers' RaftServer                  (one apply = one batch)
//! ```
//!
//! No openraft type reaches the wire or the disk: [`encoding`] owns both formats.

pub(crate) mod deferral;
pub(crate) mod encoding;
mod excluded;
mod feeder;
pub(crate) mod guard;
mod history;
mod intake;
pub(crate) mod log_store;
pub(crate) mod machine;
pub(crate) mod network;
mod pacemaker;
mod proposal;
mod runtime;
pub(crate) mod server;
pub(crate) mod snapshot;
pub(crate) mod snapshot_receiver;
pub(crate) mod start_check;
pub(crate) mod state_machine;
#[cfg(test)]
mod suite;
mod throttle;
pub(crate) mod types;

pub(crate) type Raft = openraft::Raft<types::TypeConfig, state_machine::StateMachine>;
