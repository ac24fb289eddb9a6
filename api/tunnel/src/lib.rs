//! The two ends of a tunnel: `roost tunnel` at the service, and `roost agent` at the device.
//!
//! ```text
//!  local port ─► Forwarder ══ WebSocket ══ hub ══ WebSocket ══ Agent ─► allowed port
//! ```
//!
//! Together they multiplex many TCP connections in one device stream (`mux`). With an Azure SDK at the other end, a
//! stream is one connection (`plain`). All connections to the hub are made with the caller's HTTPS client, so they
//! use its proxy and its certificates.

mod agent;
mod error;
mod forwarder;
mod local;
mod mux;
mod plain;
mod records;
mod websocket;

pub use agent::{Agent, Allowed, InvalidAllowed};
pub use error::TunnelError;
pub use forwarder::{Connection, DeviceStream, Forwarder};
pub use local::reset_on_close;
pub use mux::VERSION as MULTIPLEX_VERSION;
pub use websocket::{HandshakeError, WebSocket, upgrade};
