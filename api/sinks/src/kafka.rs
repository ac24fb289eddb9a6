//! The Kafka protocol. The record's key is the device's id, and the idempotent producer keeps each partition's order.

use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use krafka::auth::{AuthConfig, TlsConfig};
use krafka::error::{ErrorCode, KrafkaError};
use krafka::producer::Producer;
use krafka::{Kafka, Record};
use roost_actors::sink::{Destination, Sink, Verdict};
use roost_model::routing::{Endpoint, Failure, FailureKind, RoutedMessage, Secret};
use roost_model::{HubName, Timestamp};

use crate::dial::{Dialer, Server, first_url};
use crate::failure::{describe, misconfigured};
use crate::forms::headers;

const DEFAULT_PORT: u16 = 9092;
/// Together below the lane's own timeout, so that the client names the cause.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(15);
/// A partition has one batch under way at a time. Half of the lowest limit of Event Hubs; Kafka's own is 1 MiB.
const BATCH_BYTES: u32 = 128 << 10;
/// A page is queued at once, so there is little to wait for.
const LINGER: Duration = Duration::from_millis(2);

struct KafkaSink {
    producer: Producer,
    batch_bytes: usize,
    /// How many of the next messages go one by one, because the topic has refused a batch as too large.
    alone: usize,
    hub: HubName,
    topic: String,
}

pub(crate) fn check(endpoint: &Endpoint) -> Result<(), String> {
    let topic = endpoint.topic.as_deref().unwrap_or_default();
    let is_allowed = |sign: char| sign.is_ascii_alphanumeric() || "-._".contains(sign);
    if !(1..=249).contains(&topic.len()) || !topic.chars().all(is_allowed) {
        return Err("topic has 1 to 249 letters, digits and signs of -._".into());
    }
    security(endpoint).map(drop)
}

fn security(endpoint: &Endpoint) -> Result<AuthConfig, String> {
    let password = endpoint.password.as_ref().map_or("", Secret::expose);
    let mechanism = endpoint.mechanism.as_deref().map(str::to_ascii_uppercase);
    let auth = match (endpoint.username.as_deref(), mechanism.as_deref()) {
        (None, None) => AuthConfig::plaintext(),
        (None, Some(_)) => return Err("a mechanism needs a username".into()),
        (Some(name), None | Some("PLAIN")) => AuthConfig::sasl_plain(name, password),
        (Some(name), Some("SCRAM-SHA-256")) => AuthConfig::sasl_scram_sha256(name, password),
        (Some(name), Some("SCRAM-SHA-512")) => AuthConfig::sasl_scram_sha512(name, password),
        _ => return Err("mechanism is PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512".into()),
    };
    if first_url(endpoint)?.scheme() == "kafka" {
        return Ok(auth);
    }
    let tls = match &endpoint.ca_certificate {
        Some(pem) => TlsConfig::new().with_ca_cert_pem(pem.as_str()),
        None => TlsConfig::new().with_native_roots(),
    };
    Ok(
        auth.with_tls(match (&endpoint.client_certificate, &endpoint.client_key) {
            (Some(chain), Some(key)) => {
                tls.with_client_cert_pem(chain.as_str(), key.expose().as_bytes().to_vec())
            }
            _ => tls,
        }),
    )
}

pub(crate) async fn connect(to: &Destination, dialer: &Dialer) -> Result<Box<dyn Sink>, Failure> {
    let urls = to.endpoint.urls().map_err(misconfigured)?;
    let servers = dialer
        .usable(urls.iter().map(|url| Server::of(url, DEFAULT_PORT)))
        .await?;
    let servers: Vec<_> = servers.iter().map(Server::to_string).collect();
    let builder = Kafka::builder(servers.join(","))
        .client_id(format!("roost-{}-{}", to.hub.short(), to.partition))
        .security(security(&to.endpoint).map_err(misconfigured)?)
        .connect_timeout(REQUEST_TIMEOUT)
        .request_timeout(REQUEST_TIMEOUT);
    let kafka = Box::pin(builder.connect())
        .await
        .map_err(|error| failure(&error))?;
    let limit = to.endpoint.max_message_size_in_bytes;
    let batch_bytes = limit.unwrap_or(BATCH_BYTES).clamp(1, BATCH_BYTES) as usize;
    let builder = kafka
        .producer()
        .batch_size(batch_bytes)
        .linger(LINGER)
        .max_block(REQUEST_TIMEOUT)
        .delivery_timeout(DELIVERY_TIMEOUT)
        .metrics_push(false);
    Ok(Box::new(KafkaSink {
        producer: Box::pin(builder.build())
            .await
            .map_err(|error| failure(&error))?,
        batch_bytes,
        alone: 0,
        hub: to.hub.clone(),
        topic: to.endpoint.topic.clone().unwrap_or_default(),
    }))
}

impl KafkaSink {
    fn record(&self, message: &RoutedMessage) -> Record {
        let record = Record::new(&self.topic, message.event.body.clone())
            .key(message.sender.device.to_string());
        let headers = headers(&self.hub, message).into_iter();
        headers.fold(record, |record, (name, value)| {
            record.header(name, Bytes::from(value.into_owned()))
        })
    }

    /// Queues all, and then waits for each.
    async fn produce(&self, messages: &[RoutedMessage]) -> Result<Vec<Verdict>, Failure> {
        let mut deliveries = Vec::with_capacity(messages.len());
        for message in messages {
            let record = self.record(message);
            deliveries.push(match record.validate() {
                Ok(()) => Ok(self
                    .producer
                    .enqueue(record)
                    .await
                    .map_err(|error| failure(&error))?),
                Err(error) => Err(Verdict::Refused(describe(&error))),
            });
        }
        let mut verdicts = Vec::with_capacity(messages.len());
        for delivery in deliveries {
            verdicts.push(match delivery {
                Ok(delivery) => delivery
                    .await
                    .map_or_else(|error| refusal(&error), |_| Ok(Verdict::Accepted))?,
                Err(refused) => refused,
            });
        }
        Ok(verdicts)
    }
}

impl Sink for KafkaSink {
    fn send<'a>(
        &'a mut self,
        messages: &'a [RoutedMessage],
        _: Timestamp,
    ) -> BoxFuture<'a, Result<Vec<Verdict>, Failure>> {
        Box::pin(async move {
            if self.alone > 0 {
                self.alone -= 1;
                return self.produce(&messages[..1]).await;
            }
            let mut verdicts = self.produce(messages).await?;
            // The producer halves a batch only twice, and then refuses all that are still in it.
            let may_have_had_company = |(verdict, message): (&Verdict, &RoutedMessage)| {
                *verdict != Verdict::Accepted && message.event.body.len() <= self.batch_bytes
            };
            if let Some(first) = verdicts.iter().zip(messages).position(may_have_had_company) {
                self.alone = messages.len() - first;
                verdicts.truncate(first);
            }
            Ok(verdicts)
        })
    }
}

fn refusal(error: &KrafkaError) -> Result<Verdict, Failure> {
    match error {
        KrafkaError::Broker {
            code: ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge,
            ..
        } => Ok(Verdict::Refused(describe(error))),
        _ => Err(failure(error)),
    }
}

fn failure(error: &KrafkaError) -> Failure {
    let kind = match error {
        KrafkaError::Auth { .. } => FailureKind::Unauthorized,
        KrafkaError::UnknownTopic { .. } => FailureKind::NotFound,
        KrafkaError::Timeout { .. } | KrafkaError::DeliveryTimeout { .. } => FailureKind::Timeout,
        KrafkaError::Broker { code, .. } => match code {
            ErrorCode::TopicAuthorizationFailed | ErrorCode::ClusterAuthorizationFailed => {
                FailureKind::Unauthorized
            }
            ErrorCode::UnknownTopicOrPartition => FailureKind::NotFound,
            _ => FailureKind::Transient,
        },
        _ => FailureKind::Transient,
    };
    Failure::new(kind, describe(error))
}
