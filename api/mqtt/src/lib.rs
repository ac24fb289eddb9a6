//! MQTT at the edge of a node, and a small client. The diagram shows the dialect of IoT Hub.
//!
//! ```text
//!  TLS listener ──► TLS handshake ──┐
//!                                   ├──► CONNECT ──► Edge::connect ──► Session
//!  tunnel socket ─► preface line ───┘                                    │ PUBLISH    → Session::send, PUBACK when durable
//!  (WebSockets, from the HTTPS listener)                                 │ SUBSCRIBE  → the device's own filters
//!                                                                        │ DISCONNECT → Session::detach(Clean)
//!                                                                        └ Session::closed() → socket closed
//! ```
//!
//! Worker threads each run their own connections; one task per connection watches the socket and the
//! session. A PUBLISH waits in [`roost_edge`]'s queue when the hub is busy; with the receive window full
//! the socket is not read, so that the device slows down instead of exhausting the node's memory.
//!
//! | module | holds |
//! |---|---|
//! | `server` | listeners, threads, start and stop |
//! | `dialect` | which of the three dialects a CONNECT belongs to |
//! | `old_protocol` | refuses MQTT 3.1, after checking the login |
//! | `plain` | MQTT 3.1.1 and 5 with the client's own topics, in front of [`roost_broker`] |
//! | `provisioning` | registrations with the provisioning service |
//! | `handshake` | CONNECT and CONNACK |
//! | `subscribe`, `filter` | SUBSCRIBE, and how a filter matches a topic |
//! | `connection` | the state of a session and its end |
//! | `connection::feature` | PUBLISH in both directions: each feature's topics, handlers and state |
//! | [`azure`] | user name, password and topics as the SDKs write them |
//! | [`client`] | the device side |

pub mod azure;
pub mod client;
mod config;
mod connection;
mod dialect;
mod drain;
mod error;
mod filter;
mod handshake;
pub mod metrics;
mod old_protocol;
mod plain;
mod preface;
mod provisioning;
mod server;
mod slot;
mod subscribe;
mod subscriptions;
mod topic;
mod transport;
mod username;
mod watch;

pub use self::config::MqttConfig;
pub use self::server::{ServeError, ServeOptions, ServerHandle, Stopped, serve, serve_with};
