//! Valid and invalid MQTT traffic over raw sockets.

mod acknowledgements;
mod credentials;
mod drain;
mod filters;
mod flood;
mod malformed;
pub(crate) mod methods;
mod mosquitto;
mod outage;
mod refused;
mod session;
mod short_records;
mod small_devices;
mod telemetry;
mod twins;
mod violations;
