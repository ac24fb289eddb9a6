//! The clients through which routes reach their endpoints: one module for each protocol.
//!
//! A sink sends a route worker's messages and distinguishes undeliverable messages from endpoint failures. The route
//! worker handles ordering, retries, timeouts and health.
//!
//! | module | endpoints | a duplicate is recognized by |
//! |---|---|---|
//! | `webhook` | `http` | the CloudEvent's `source` and `id` |
//! | `kafka` | `kafka` | a header |
//! | `files` | `objects`, `storageContainers` | the file's name |
//! | `postgresql` | `postgresql` | the primary key |
//! | `mqtt` | `mqtt` | nothing, or the record's id |
//! | `amqp` | `amqp`, `eventHubs`, `serviceBusQueues`, `serviceBusTopics` | an application property |
//! | `influxdb` | `influxdb` | the point's time |
//! | `nats` | `nats` | `Nats-Msg-Id` |
//! | `alertmanager` | `alertmanager` | the alert's labels |
//! | `mail`, `chat` | `mail`, `chat` | its reader |
//!
//! Each module parses the routing document's [`Endpoint`] into its own `Settings`. An endpoint's server is not trusted:
//! its responses are limited in size (`metered`, `http`) before they are decoded.

mod alertmanager;
mod allocation;
mod amqp;
mod batching;
mod chat;
mod config;
mod dial;
mod failure;
mod files;
mod forms;
mod http;
mod influxdb;
mod invalid;
mod kafka;
mod mail;
mod metered;
mod mqtt;
mod nats;
mod notice;
mod oidc;
mod otlp;
mod postgresql;
mod probe;
mod site;
mod template;
mod test_slots;
mod tls;
mod transport;
mod upgrade;
mod webhook;

use std::sync::{Arc, OnceLock};

use futures::future::BoxFuture;
use roost_actors::sink::{
    Confinement, Connector, Destination, ObjectStore, ProviderRequest, Report, Sink, SinkError,
    SiteBody, SiteCall, SiteFailure,
};
use roost_actors::{HubClient, Hubs};
use roost_model::Timestamp;
use roost_model::routing::{Endpoint, EndpointType, Failure, FailureKind};

pub use allocation::AllocationWebhook;
pub use config::RoutingConfig;
use dial::Dialer;
pub use files::BlockingBucket;
use invalid::InvalidSetting;
pub use otlp::{InvalidOtlpConfig, OtlpConfig, OtlpExporter};
pub use tls::TrustedCertificates;
use upgrade::Upgrade;

/// Opens a sink for any kind of endpoint.
#[derive(Debug)]
pub struct Sinks {
    config: RoutingConfig,
    /// The node's hubs, for their file stores, their mutes and the cluster's level.
    hubs: OnceLock<Hubs>,
    test_slots: test_slots::TestSlots,
    sites: site::SiteClients,
}

/// An endpoint, parsed for its protocol.
enum Settings {
    Webhook(webhook::Settings),
    Kafka(Box<kafka::Settings>),
    Files(files::Settings),
    Postgresql(Box<postgresql::Settings>),
    Mqtt(mqtt::Settings),
    Amqp(amqp::Settings),
    Influxdb(influxdb::Settings),
    Nats(nats::Settings),
    Alertmanager(alertmanager::Settings),
    Mail(Box<mail::Settings>),
    Chat(Box<chat::Settings>),
}

impl Sinks {
    pub fn new(config: RoutingConfig) -> Self {
        Self {
            config,
            hubs: OnceLock::new(),
            test_slots: test_slots::TestSlots::default(),
            sites: site::SiteClients::default(),
        }
    }

    /// Gives endpoints access to their hubs. Call it once the hubs have started.
    pub fn attach(&self, hubs: &Hubs) {
        self.hubs.get_or_init(|| hubs.clone());
    }

    fn hub_of(&self, destination: &Destination) -> Option<HubClient> {
        Some(self.hubs.get()?.named(destination.hub.as_str())?.hub())
    }

    fn parse(&self, kind: EndpointType, endpoint: &Endpoint) -> Result<Settings, InvalidSetting> {
        use EndpointType::*;
        tls::check(endpoint)?;
        Ok(match kind {
            Alertmanager => Settings::Alertmanager(alertmanager::Settings::parse(endpoint)?),
            Mail => Settings::Mail(Box::new(mail::Settings::parse(endpoint)?)),
            Chat => Settings::Chat(Box::new(chat::Settings::parse(endpoint)?)),
            Http => Settings::Webhook(webhook::Settings::parse(endpoint)?),
            Kafka => Settings::Kafka(Box::new(kafka::Settings::parse(endpoint)?)),
            Objects | StorageContainers => {
                Settings::Files(files::Settings::parse(endpoint, &self.config)?)
            }
            Postgresql => Settings::Postgresql(Box::new(postgresql::Settings::parse(endpoint)?)),
            Mqtt => Settings::Mqtt(mqtt::Settings::parse(endpoint)?),
            Amqp | EventHubs | ServiceBusQueues | ServiceBusTopics => {
                Settings::Amqp(amqp::Settings::parse(endpoint)?)
            }
            Influxdb => Settings::Influxdb(influxdb::Settings::parse(endpoint)?),
            Nats => Settings::Nats(nats::Settings::parse(endpoint)?),
        })
    }

    async fn open(
        &self,
        destination: &Destination,
        confinement: Option<&Confinement>,
    ) -> Result<Box<dyn Sink>, SinkError> {
        let dialer = &Dialer::new(&self.config, confinement).await;
        let settings = self.parse(destination.kind, &destination.endpoint)?;
        let hub = self.hub_of(destination);
        let opening: BoxFuture<'_, _> = match settings {
            Settings::Webhook(settings) => return settings.connect(destination, dialer),
            Settings::Alertmanager(settings) => return settings.connect(destination, dialer, hub),
            Settings::Mail(settings) => return Ok(settings.connect(destination, dialer)),
            Settings::Chat(settings) => return settings.connect(destination, dialer),
            Settings::Influxdb(settings) => return settings.connect(dialer),
            Settings::Kafka(settings) => Box::pin(settings.connect(destination, dialer)),
            Settings::Files(settings) => {
                Box::pin(settings.create(destination, dialer, confinement, hub))
            }
            Settings::Postgresql(settings) => {
                Box::pin(settings.connect(destination, dialer, Upgrade(hub)))
            }
            Settings::Mqtt(settings) => {
                Box::pin(settings.connect(destination, dialer, Upgrade(hub)))
            }
            Settings::Amqp(settings) => Box::pin(settings.connect(destination, dialer)),
            Settings::Nats(settings) => Box::pin(settings.connect(destination, dialer)),
        };
        opening.await
    }
}

impl Connector for Sinks {
    fn check(&self, kind: EndpointType, endpoint: &Endpoint) -> Result<(), String> {
        let parsed = self.parse(kind, endpoint);
        parsed.map(drop).map_err(|error| error.to_string())
    }

    fn connect<'a>(
        &'a self,
        destination: &'a Destination,
        confinement: Option<&'a Confinement>,
    ) -> BoxFuture<'a, Result<Box<dyn Sink>, Failure>> {
        Box::pin(async move { Ok(self.open(destination, confinement).await?) })
    }

    fn test<'a>(
        &'a self,
        destination: &'a Destination,
        confinement: Option<&'a Confinement>,
        message_time: Option<Timestamp>,
    ) -> BoxFuture<'a, Result<Report, Failure>> {
        Box::pin(self.run_test(destination, confinement, message_time))
    }

    fn call_provider<'a>(
        &'a self,
        request: &'a ProviderRequest,
        confinement: Option<&'a Confinement>,
    ) -> BoxFuture<'a, Result<Vec<u8>, String>> {
        Box::pin(async move {
            let dialer = Dialer::new(&self.config, confinement).await;
            oidc::call(request, &dialer).await
        })
    }

    fn call_site<'a>(&'a self, call: &'a SiteCall) -> BoxFuture<'a, Result<SiteBody, SiteFailure>> {
        Box::pin(self.sites.call(call))
    }

    fn open_object_store<'a>(
        &'a self,
        destination: &'a Destination,
        confinement: Option<&'a Confinement>,
    ) -> BoxFuture<'a, Result<Arc<dyn ObjectStore>, Failure>> {
        Box::pin(async move {
            let dialer = Dialer::new(&self.config, confinement).await;
            let settings = self.parse(destination.kind, &destination.endpoint);
            let opened = match settings.map_err(SinkError::from)? {
                Settings::Files(settings) => settings.open_bucket(&destination.endpoint, &dialer),
                _ => None,
            };
            let reason = format!(
                "the endpoint {} is not an object store: expected s3://, gs:// or a storage container",
                destination.endpoint.name
            );
            let opened = opened.ok_or_else(|| Failure::new(FailureKind::NotFound, reason))?;
            opened.map_err(Failure::from)
        })
    }
}

#[cfg(test)]
mod tests;
