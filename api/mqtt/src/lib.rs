//! The MQTT server of a node, and a small client.
//!
//! ```text
//!  TLS listener ───────┐              ┌─► iothub::accept ─┐                ┌─► roost_edge::Session
//!  plaintext listener ─┼─► CONNECT ───┼─► plain::accept ──┴─► Connection ──┴─► roost_broker::Connection
//!  tunnel socket ──────┘              └─► provisioning::accept
//!  (WebSockets, from the HTTPS listener)
//! ```
//!
//! A connection stays on one worker thread. After CONNACK, one loop serves it, whether it uses IoT Hub's topics or its
//! own. The loop owns the order of acknowledgements, flow control, the keep-alive and the shutdown; a *dialect* maps
//! packets and topics to requests. ntex provides the buffers and TLS, and ntex-mqtt decodes and encodes the packets.
//!
//! | module | holds |
//! |---|---|
//! | `server` | listeners, threads, CONNECT, start and stop |
//! | `dialect` | which version and dialect a CONNECT belongs to |
//! | `codec` | the packets of MQTT 3.1.1 and 5 in one form |
//! | `connection` | the loop, and the trait of its dialects |
//! | `ending` | why a connection ends |
//! | `iothub` | IoT Hub's topics; `iothub::feature` has a file for each feature |
//! | `plain` | MQTT 3.1.1 and 5 with the client's own topics, in front of [`roost_broker`] |
//! | `provisioning` | registrations, which have no session and are served one request at a time |
//! | [`azure`] | user name, password and topics as the SDKs write them |
//! | [`client`] | the device side |

pub mod azure;
pub mod client;
mod codec;
mod config;
mod connection;
mod dialect;
mod drain;
mod ending;
mod error;
mod iothub;
pub mod metrics;
mod plain;
mod preface;
mod provisioning;
mod server;
mod topic;
mod transport;
mod username;

pub use self::config::MqttConfig;
pub use self::server::{ServeError, ServerHandle, Stopped, serve};
