//! Real clusters under faults.
//!
//! [`harness`] starts clusters of real `roost` processes on loopback and talks to them as a back end
//! and an operator do; the integration tests and the load generator build on it. [`load`] runs publishing devices and
//! checks that every acknowledged message is stored. [`kill`], [`membership`], [`mixed`], [`nemesis`] and [`upgrade`]
//! inject the faults. The crate `roost-sim` does the same with simulated clusters.

pub mod kill;
pub mod load;
pub mod membership;
pub mod mixed;
pub mod nemesis;
pub mod routes;
pub mod upgrade;

pub use roost_harness::{self as harness, publish};
