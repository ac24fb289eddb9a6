//! The clients through which routes reach their endpoints: one module for each protocol.
//!
//! A sink sends what a leader's lane gives it, and tells a message that can never be taken from a failure of the
//! endpoint. Order, retries, timeouts and health are the lane's business.
//!
//! | module | endpoints | a repeat is recognized by |
//! |---|---|---|
//! | `webhook` | `http` | the CloudEvent's `source` and `id` |
//! | `kafka` | `kafka` | a header |
//! | `files` | `objects`, `storageContainers` | the file's name |
//! | `postgresql` | `postgresql` | the primary key |
//! | `mqtt` | `mqtt` | nothing, or the record's id |
//! | `amqp` | `amqp`, `eventHubs`, `serviceBusQueues`, `serviceBusTopics` | an application property |
//! | `influxdb` | `influxdb` | the point's time |
//! | `nats` | `nats` | `Nats-Msg-Id` |

mod amqp;
mod batching;
mod config;
mod dial;
mod failure;
mod files;
mod forms;
mod http;
mod influxdb;
mod kafka;
mod mqtt;
mod nats;
mod postgresql;
mod tls;
mod webhook;

use futures::future::BoxFuture;
use roost_actors::sink::{Connector, Destination, Sink};
use roost_model::routing::{Endpoint, EndpointKind, Failure};

pub use config::RoutingConfig;
use dial::Dialer;

/// Opens the sinks of all kinds.
#[derive(Debug)]
pub struct Sinks {
    config: RoutingConfig,
    dialer: Dialer,
}

impl Sinks {
    pub fn new(config: RoutingConfig) -> Self {
        Self {
            dialer: Dialer::new(&config.denied_networks),
            config,
        }
    }
}

impl Connector for Sinks {
    fn check(&self, kind: EndpointKind, endpoint: &Endpoint) -> Result<(), String> {
        use EndpointKind::*;
        tls::check(endpoint)?;
        match kind {
            Http => webhook::check(endpoint),
            Kafka => kafka::check(endpoint),
            Objects | StorageContainers => files::check(endpoint, &self.config),
            Postgresql => postgresql::check(endpoint),
            Mqtt => mqtt::check(endpoint),
            Amqp | EventHubs | ServiceBusQueues | ServiceBusTopics => amqp::check(endpoint),
            Influxdb => influxdb::check(endpoint),
            Nats => nats::check(endpoint),
        }
    }

    fn connect<'a>(&'a self, to: &'a Destination) -> BoxFuture<'a, Result<Box<dyn Sink>, Failure>> {
        use EndpointKind::*;
        let dialer = &self.dialer;
        match to.kind {
            Http => Box::pin(async { webhook::connect(to, dialer) }),
            Kafka => Box::pin(kafka::connect(to, dialer)),
            Objects | StorageContainers => Box::pin(files::create(to, dialer, &self.config)),
            Postgresql => Box::pin(postgresql::connect(to, dialer)),
            Mqtt => Box::pin(mqtt::connect(to, dialer)),
            Amqp | EventHubs | ServiceBusQueues | ServiceBusTopics => {
                Box::pin(amqp::connect(to, dialer))
            }
            Influxdb => Box::pin(async { influxdb::connect(to, dialer) }),
            Nats => Box::pin(nats::connect(to, dialer)),
        }
    }
}

#[cfg(test)]
mod tests;
