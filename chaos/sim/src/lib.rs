//! Deterministic simulation: the hub's real code on simulated nodes, disks, network and time.
//!
//! ```text
//!             World ── one millisecond at a time
//!   SimNetwork ◄─┬─► SimNode: a runtime of its own, paused time ── Cluster, Hubs, Edge
//!                │       └─ Disk: controls when log writes complete
//!   Nemesis ─────┤   crashes, pauses, partitions, clocks, disks
//!   SimHubs ─────┘   per hub a Workload: clients at every node ──► History ──► invariants
//! ```
//!
//! A *world* is one simulated cluster with its network and clocks, and the *nemesis* injects faults into it. One thread
//! does everything in an order determined by the seed, so the same seed always gives the same history. Each seed needs
//! its own process, because some dependencies have global counters. The thread's system randomness is also derived from
//! the seed (see `entropy` in this crate's binary).
//!
//! [`run()`] simulates one world, and `run_with_standby` two that share the time and the history.

mod audit;
mod clock;
mod disk;
mod drill;
mod endpoint;
#[cfg(test)]
mod entropy;
mod event;
mod history;
mod hubs;
mod invariant;
mod lan;
mod nemesis;
mod network;
mod node;
mod operator;
#[cfg(test)]
mod plain;
mod plan;
#[cfg(test)]
mod provisioning;
mod random;
mod rollback;
mod room;
mod run;
mod site;
mod standby;
#[cfg(test)]
mod stories;
mod streams;
mod timekeeping;
mod upgrade;
mod workload;
mod world;

pub use history::{Access, Call, End, History, Operation, Outcome, Register, Value};
pub use room::Room;
pub use run::{Plan, Report, run};
pub use standby::{Failover, run_with_standby};
