//! Messages between nodes: authenticated connections, calls and streams over them, and their message codes.

pub(crate) mod message_kinds;
pub(crate) mod peer_call;
pub(crate) mod refusal;
pub(crate) mod restart_report;
pub mod rpc;
pub(crate) mod service;
pub mod transport;
