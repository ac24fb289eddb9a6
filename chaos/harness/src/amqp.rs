//! A low-level AMQP 1.0 client for tests and benchmarks.
//!
//! [`Wire`] carries bytes and frames over TLS; [`frames`] builds valid frames that tests can modify; [`Peer`] has an
//! open connection with one session.

pub mod frames;
mod peer;
mod wire;

pub use peer::{Farewell, Peer, Raw, Said};
pub use wire::{AMQP_HEADER, Heard, SASL_HEADER, Wire};
