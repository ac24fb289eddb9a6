//! The long-running processes: a node, its configuration, and the address daemon beside it.

pub(crate) mod address_daemon;
pub(crate) mod config;
pub(crate) mod instance;
pub(crate) mod log;
pub(crate) mod owner_socket;
pub(crate) mod run;
pub(crate) mod scheduling;
pub(crate) mod stop_timeouts;
pub(crate) mod telemetry;
