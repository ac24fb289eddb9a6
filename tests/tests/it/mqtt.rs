//! MQTT over raw sockets: what a device may do, and everything that it may not.

mod acknowledgements;
mod credentials;
mod drain;
mod filters;
mod flood;
mod malformed;
pub(crate) mod methods;
mod mosquitto;
mod refused;
mod session;
mod short_records;
mod telemetry;
mod twins;
