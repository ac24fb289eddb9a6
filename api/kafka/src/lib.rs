//! Serves the event stream to Kafka clients.
//!
//! A hub appears as one broker with one topic, at the name that the client dialed. Offsets are sequence numbers, and
//! every node serves every partition. One task serves a connection, one request at a time:
//!
//! ```text
//!  server ─► TLS ─► sasl ─► session ─► connection ─┬─► metadata, offsets, produce, topic_admin
//!                                                  ├─► fetch
//!                                                  └─► groups
//! ```

mod config;
mod connection;
mod error;
mod fetch;
mod frame;
mod groups;
mod metadata;
mod metrics;
mod offsets;
mod produce;
mod request;
mod response;
mod sasl;
mod server;
mod session;
mod topic;
mod topic_admin;

pub use self::config::KafkaConfig;
pub use self::metrics::describe;
pub use self::server::{BindError, ServerHandle, serve};
