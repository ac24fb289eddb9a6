//! The Kafka protocol. The record's key is the device's id, and the idempotent producer keeps each partition's order.

mod relay;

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

use crate::dial::{Dialer, Server};
use crate::failure::{Deadline, describe};
use crate::forms::headers;
use crate::invalid::{InvalidSetting, first_url, invalid, urls};
use crate::tls::Tls;
use relay::Relay;

const DEFAULT_PORT: u16 = 9092;
/// This timeout and [`DELIVERY_TIMEOUT`] add up to less than the route worker's timeout, so that the client's more
/// specific error is reported.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(15);
/// The maximum batch size: half of the lowest Event Hubs limit (Kafka's is 1 MiB). A partition has one batch in flight
/// at a time.
const BATCH_BYTES: u32 = 128 << 10;
/// How long the producer waits to fill a batch. It is short because a whole page of messages is enqueued at once.
const LINGER: Duration = Duration::from_millis(2);
/// Maximum size of a response; the client's default is 100 MiB. The largest response is the metadata of a cluster.
const MAX_RESPONSE_BYTES: usize = 4 << 20;

pub(crate) struct Settings {
    servers: Vec<Server>,
    sasl: AuthConfig,
    /// The TLS settings for the Kafka client and for a [`Relay`].
    tls: Option<(TlsConfig, Tls)>,
    topic: String,
    batch_bytes: usize,
}

struct KafkaSink {
    producer: Producer,
    _relay: Option<Relay>,
    batch_bytes: usize,
    /// The number of messages still to send individually after the topic refused a batch.
    unbatched_remaining: usize,
    hub: HubName,
    topic: String,
}

fn sasl(endpoint: &Endpoint) -> Result<AuthConfig, InvalidSetting> {
    let password = endpoint.password.as_ref().map_or("", Secret::expose);
    let mechanism = endpoint.mechanism.as_deref().map(str::to_ascii_uppercase);
    Ok(match (endpoint.username.as_deref(), mechanism.as_deref()) {
        (None, None) => AuthConfig::plaintext(),
        (None, Some(_)) => return Err(InvalidSetting::Requires("a mechanism", "a username")),
        (Some(name), None | Some("PLAIN")) => AuthConfig::sasl_plain(name, password),
        (Some(name), Some("SCRAM-SHA-256")) => AuthConfig::sasl_scram_sha256(name, password),
        (Some(name), Some("SCRAM-SHA-512")) => AuthConfig::sasl_scram_sha512(name, password),
        _ => {
            return Err(invalid(
                "mechanism",
                "expected PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512",
            ));
        }
    })
}

fn client_tls(endpoint: &Endpoint) -> TlsConfig {
    let tls = match &endpoint.ca_certificate {
        Some(pem) => TlsConfig::new().with_ca_cert_pem(pem.as_str()),
        None => TlsConfig::new().with_native_roots(),
    };
    match (&endpoint.client_certificate, &endpoint.client_key) {
        (Some(chain), Some(key)) => {
            tls.with_client_cert_pem(chain.as_str(), key.expose().as_bytes().to_vec())
        }
        _ => tls,
    }
}

impl Settings {
    pub(crate) fn parse(endpoint: &Endpoint) -> Result<Self, InvalidSetting> {
        let topic = endpoint.topic.clone().unwrap_or_default();
        let is_allowed =
            |character: char| character.is_ascii_alphanumeric() || "-._".contains(character);
        if !(1..=249).contains(&topic.len()) || !topic.chars().all(is_allowed) {
            return Err(invalid(
                "topic",
                "must be 1 to 249 characters of A-Z, a-z, 0-9 and -._",
            ));
        }
        let limit = endpoint.max_message_size_in_bytes;
        Ok(Self {
            servers: urls(endpoint)?
                .iter()
                .map(|url| Server::of(url, DEFAULT_PORT))
                .collect(),
            sasl: sasl(endpoint)?,
            tls: Tls::parse_if(first_url(endpoint)?.scheme() != "kafka", endpoint)?
                .map(|tls| (client_tls(endpoint), tls)),
            topic,
            batch_bytes: limit.unwrap_or(BATCH_BYTES).clamp(1, BATCH_BYTES) as usize,
        })
    }

    pub(crate) async fn connect(
        self,
        destination: &Destination,
        dialer: &Dialer,
    ) -> Result<Box<dyn Sink>, Failure> {
        let servers = dialer.usable_servers(self.servers.iter().cloned()).await?;
        let servers = Vec::from_iter(servers.iter().map(Server::to_string)).join(",");
        let mut relay = None;
        let mut opened = self.open(destination, &servers, None).await;
        if let (Err(failure), Some((_, tls))) = (&opened, &self.tls)
            && failure.reason.contains("CaUsedAsEndEntity")
        {
            let relay = relay.insert(Relay::start(dialer.clone(), tls.clone()).await?);
            let relayed = self.open(destination, &servers, Some(relay)).await;
            opened = relayed.map_err(|failure| relay.last_failure().unwrap_or(failure));
        }
        Ok(Box::new(KafkaSink {
            producer: opened?,
            _relay: relay,
            batch_bytes: self.batch_bytes,
            unbatched_remaining: 0,
            hub: destination.hub.clone(),
            topic: self.topic,
        }))
    }

    async fn open(
        &self,
        destination: &Destination,
        servers: &str,
        relay: Option<&Relay>,
    ) -> Result<Producer, Failure> {
        let has_tls = self.tls.is_some();
        let has_sasl = self.sasl.requires_sasl();
        let explain = |error: KrafkaError| with_hint(failure(&error), has_tls, has_sasl);
        let builder = Kafka::builder(servers)
            .client_id(format!(
                "roost-{}-{}",
                destination.hub.short(),
                destination.partition
            ))
            .max_response_size(MAX_RESPONSE_BYTES)
            .connect_timeout(REQUEST_TIMEOUT)
            .request_timeout(REQUEST_TIMEOUT);
        let sasl = self.sasl.clone();
        let builder = match (relay, &self.tls) {
            (Some(relay), _) => builder.security(sasl).proxy(relay.proxy.clone()),
            (None, Some((tls, _))) => builder.security(sasl.with_tls(tls.clone())),
            (None, None) => builder.security(sasl),
        };
        let kafka = Box::pin(builder.connect()).await.map_err(explain)?;
        let builder = kafka
            .producer()
            .batch_size(self.batch_bytes)
            .linger(LINGER)
            .max_block(REQUEST_TIMEOUT)
            .delivery_timeout(DELIVERY_TIMEOUT)
            .metrics_push(false);
        Box::pin(builder.build()).await.map_err(explain)
    }
}

/// Adds a hint about TLS or SASL. A broker that requires them just closes, or sends an alert that parses as a length.
fn with_hint(mut failure: Failure, has_tls: bool, has_sasl: bool) -> Failure {
    let reason = failure.reason.to_ascii_lowercase();
    let has_closed = ["closed", "reset"].iter().any(|word| reason.contains(word));
    if !has_tls && (has_closed || reason.contains("length") || reason.contains("size")) {
        failure.reason += "; if the broker requires TLS, use kafkas://";
    }
    if !has_sasl && has_closed {
        failure.reason += "; if the broker requires SASL, give a username and a password";
    }
    failure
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

    /// Enqueues all messages, then awaits their results.
    async fn produce(&self, messages: &[RoutedMessage]) -> Vec<Verdict> {
        let deadline = Deadline::start();
        let mut deliveries = Vec::with_capacity(messages.len());
        for message in messages {
            let record = self.record(message);
            if let Err(error) = record.validate() {
                deliveries.push(Err(Verdict::Unfit(describe(&error))));
                continue;
            }
            let queued = self.producer.enqueue(record).await;
            let has_failed = queued.is_err();
            deliveries.push(queued.map_err(|error| verdict(&error)));
            if has_failed {
                break;
            }
        }
        let mut verdicts = Vec::with_capacity(deliveries.len());
        for delivery in deliveries {
            let settled = async {
                Ok(match delivery {
                    Ok(delivery) => delivery
                        .await
                        .map_or_else(|error| verdict(&error), |_| Verdict::Accepted),
                    Err(verdict) => verdict,
                })
            };
            verdicts.push(deadline.run(settled).await.unwrap_or_else(Verdict::Failed));
        }
        verdicts
    }
}

impl Sink for KafkaSink {
    fn send<'a>(
        &'a mut self,
        messages: &'a [RoutedMessage],
        _: Timestamp,
    ) -> BoxFuture<'a, Result<Vec<Verdict>, Failure>> {
        Box::pin(async move {
            if self.unbatched_remaining > 0 || messages.len() == 1 {
                self.unbatched_remaining = self.unbatched_remaining.saturating_sub(1);
                return Ok(self.produce(&messages[..1]).await);
            }
            let mut verdicts = self.produce(messages).await;
            // A broker refuses a batch as a whole, and the producer halves it twice at most.
            for (verdict, message) in verdicts.iter_mut().zip(messages) {
                if matches!(verdict, Verdict::Refused(_))
                    && message.event.body.len() <= self.batch_bytes
                {
                    *verdict = Verdict::Unsent;
                    self.unbatched_remaining += 1;
                }
            }
            Ok(verdicts)
        })
    }
}

fn verdict(error: &KrafkaError) -> Verdict {
    match error {
        KrafkaError::Broker {
            code:
                ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge | ErrorCode::InvalidRecord,
            ..
        } => Verdict::Refused(describe(error)),
        _ => Verdict::Failed(failure(error)),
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
            ErrorCode::ThrottlingQuotaExceeded => FailureKind::Throttled,
            _ => FailureKind::Transient,
        },
        _ => FailureKind::Transient,
    };
    Failure::new(kind, describe(error))
}
