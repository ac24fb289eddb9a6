//! The command line, and what its commands need: the hub's HTTPS client, transfers, certificates, `roost dev`.

pub(crate) mod cli;
pub(crate) mod dev;
mod fetch_backup;
pub(crate) mod pki;
pub(crate) mod service;
pub(crate) mod simulate;
pub(crate) mod transfer;
