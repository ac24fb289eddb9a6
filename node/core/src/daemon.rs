//! The long-running processes: a node, its configuration, and the address daemon beside it.

pub mod address_daemon;
pub mod config;
pub mod instance;
pub mod log;
pub mod memory;
pub mod owner_socket;
pub mod run;
pub(crate) mod scheduling;
pub mod stop_timeouts;
pub(crate) mod telemetry;
