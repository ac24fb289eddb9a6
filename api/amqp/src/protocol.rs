//! An alternative crate root with only the protocol, so that `api/amqp/fuzz` need not compile the hub and its storage.

#![allow(
    dead_code,
    unused_imports,
    reason = "some items are used only by the hub modules, which this crate root omits"
)]

pub mod codec;
pub mod engine;
pub mod frame;
pub mod limits;
pub mod sasl;
