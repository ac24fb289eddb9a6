//! The hub's AMQP 1.0 server, for devices, gateways, service SDKs and readers of the event stream.
//!
//! [`serve`] starts the server. It is built on a protocol engine that is independent of the hub:
//!
//! ```text
//!   socket ── bytes ──► Engine::poll ──► Event ──► host ── accept, grant, send, settle … ──► Engine
//!      ▲                                                                                       │
//!      └───────────────────────────── bytes ◄── Engine::transmit ◄─────────────────────────────┘
//! ```
//!
//! Each connection's task reads into a buffer and runs this loop:
//!
//! ```no_run
//! # use std::{sync::Arc, time::Instant};
//! # use bytes::{Bytes, BytesMut};
//! # use roost_amqp::codec::{delivery_state::DeliveryState, sasl::SaslCode};
//! # use roost_amqp::engine::{Accept, Engine, EngineConfig, Event, Outgoing};
//! # let (mut input, now) = (BytesMut::new(), Instant::now());
//! let mut engine = Engine::new(Arc::new(EngineConfig::new("hub")), now);
//! while let Some(event) = engine.poll(now, &mut input) {
//!     match event {
//!         Event::Authenticate { .. } => engine.authenticate(SaslCode::Ok),
//!         Event::Attaching(mut attaching) => {
//!             let accept = Accept::as_asked(&mut attaching);
//!             let _ = engine.accept(attaching.link, accept);
//!             let _ = engine.grant(attaching.link, 100);
//!         }
//!         Event::Delivery(message) => {
//!             let _ = engine.settle(message.link, message.delivery, DeliveryState::Accepted);
//!         }
//!         Event::Credit { link, .. } => {
//!             let _ = engine.send(link, Outgoing::new(Bytes::new()));
//!         }
//!         _ => {}
//!     }
//! }
//! let bytes = engine.transmit(now);
//! // Write them; close the socket if engine.is_finished(); read, or wait for other work, until
//! // engine.next_deadline(), then engine.on_deadline(now).
//! ```
//!
//! | module | holds |
//! |---|---|
//! | [`codec`] | types, performatives, messages |
//! | [`engine`] | connection, sessions, links: a state machine without I/O |
//! | [`limits`] | every bound |
//! | `frame`, `sasl` | frames and protocol headers, mechanisms |
//! | `server` | listeners: TLS, and WebSockets that the HTTPS listener hands over |
//! | `connection` | one task for each connection: events of the engine become calls of the hub |
//! | `connection::feature` | the handlers of a device's links, one feature to a file |
//! | `link`, `address` | link state and addresses |
//! | `entity`, `error` | errors in the form that clients expect |
//! | `message` | conversion between hub and AMQP messages |
//! | `grants` | a connection's verified credentials |
//! | `backlog` | a client's in-flight deliveries |
//!
//! The engine handles protocol headers, opening, beginning and ending, responses to detach and close, windows in both
//! directions, fragmentation and reassembly of messages, heartbeats, and protocol violations. The host handles
//! authentication, the admission of links, credit, messages and their outcomes.
//!
//! Transactions, link resumption, and server-initiated sessions and links are not supported: no hub client uses them.

mod address;
mod backlog;
mod budget;
pub mod codec;
mod config;
mod connection;
mod context;
pub mod engine;
mod entity;
mod error;
mod frame;
mod grants;
pub mod limits;
mod link;
mod message;
mod metrics;
mod request;
mod sasl;
mod selector;
mod server;

pub use self::config::AmqpConfig;
pub use self::metrics::describe;
pub use self::sasl::{Credentials, Password};
pub use self::server::{ServeError, ServerHandle, Stopped, serve};
