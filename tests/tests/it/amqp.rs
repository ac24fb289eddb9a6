//! Raw AMQP tests: a protocol violation closes the affected link, session or connection and nothing else.

mod addresses;
mod backlog;
mod credentials;
mod csharp;
mod deaf;
mod deliveries;
mod disabled;
mod event_hubs;
pub(crate) mod gateway;
mod groups;
mod handshake;
mod limits;
mod malformed;
mod messages;
mod order;
mod outages;
mod owners;
mod passwords;
mod percent;
mod policies;
mod registration;
mod replicas;
mod rust_client;
mod settled_events;
mod silence;
mod start_positions;
mod stopping;
mod twin;
mod witness;

use witness::Canary;
