//! Publishes to an external MQTT broker with QoS 1, which preserves order within a connection [MQTT-4.6.0-6].
//!
//! The sink prefers MQTT 5, in which brokers advertise limits and can refuse messages, and falls back to 3.1.1.

mod packet;

use std::borrow::Cow;

use bytes::BytesMut;
use futures::future::BoxFuture;
use roost_actors::sink::{Cause, Destination, Report, Sink, SinkError, Step, Verdict};
use roost_model::headers::global_id;
use roost_model::routing::{Encoding, Endpoint, FailureKind, RoutedMessage, Secret};
use roost_model::{HubName, Timestamp};
use roost_mqtt::client::{
    BrokerLimits, ConnectOptions, Packet, Version, encode_connect, encode_publish,
};
use tokio::io::AsyncWriteExt as _;

use crate::dial::{Dialer, Server};
use crate::failure::{Deadline, transient};
use crate::forms::{JsonRecord, write_json};
use crate::invalid::{InvalidSetting, first_url, invalid, parameter};
use crate::metered::{Meter, Metered};
use crate::template::Template;
use crate::tls::{self, Stream, Tls};
use crate::transport::Transport;
use crate::upgrade::Upgrade;
use packet::Reason;

/// Maximum number of unacknowledged messages. Matches Mosquitto's default for outgoing messages.
const WINDOW: usize = 20;
const MAX_BATCH_SIZE: usize = 500;
/// The sink sends no pings: the route worker closes idle connections sooner, and reopens closed ones.
const KEEP_ALIVE_SECONDS: u16 = 120;

pub(crate) struct Settings {
    server: Server,
    tls: Option<Tls>,
    client_id: Option<String>,
    username: Option<String>,
    password: Option<Secret>,
    topic: Template,
    /// Whether a message is a JSON record, or just its body.
    sends_records: bool,
    /// Whether a message counts as delivered only if the broker has a subscriber for it.
    needs_subscriber: bool,
}

struct MqttSink {
    settings: Settings,
    hub: HubName,
    stream: Metered<Box<dyn Stream>>,
    incoming: BytesMut,
    meter: Meter,
    version: Version,
    limits: BrokerLimits,
    upgrade: Upgrade,
}

impl Settings {
    pub(crate) fn parse(endpoint: &Endpoint) -> Result<Self, InvalidSetting> {
        if endpoint
            .encoding
            .is_some_and(|encoding| encoding != Encoding::Json)
        {
            return Err(invalid(
                "encoding",
                "expected JSON for records with properties, or none for unmodified bodies",
            ));
        }
        let url = first_url(endpoint)?;
        let is_secure = url.scheme() == "mqtts";
        let client_id = parameter(&url, "client_id");
        if client_id
            .as_ref()
            .is_some_and(|id| !id.contains("{partition}"))
        {
            return Err(invalid(
                "url",
                "client_id must contain {partition}, because each partition has its own connection",
            ));
        }
        let strings = [
            client_id.as_deref(),
            endpoint.username.as_deref(),
            endpoint.password.as_ref().map(Secret::expose),
        ];
        if strings
            .into_iter()
            .flatten()
            .any(|text| text.len() > u16::MAX.into())
        {
            return Err(invalid(
                "client_id, username or password",
                "must have at most 65,535 bytes",
            ));
        }
        let needs_subscriber = match parameter(&url, "subscribers").as_deref() {
            None | Some("required") => true,
            Some("optional") => false,
            Some(other) => {
                let reason =
                    format!("unknown subscribers {other:.64}: expected required or optional");
                return Err(invalid("url", reason));
            }
        };
        Ok(Self {
            server: Server::of(&url, if is_secure { 8883 } else { 1883 }),
            tls: Tls::parse_if(is_secure, endpoint)?,
            client_id,
            username: endpoint.username.clone(),
            password: endpoint.password.clone(),
            topic: Template::parse("topic", endpoint.topic.as_deref(), "/+#")?,
            sends_records: endpoint.encoding.is_some(),
            needs_subscriber,
        })
    }

    pub(crate) fn transport(&self) -> Transport {
        Transport::single(&self.server, self.tls.as_ref())
    }

    pub(crate) async fn probe(
        self,
        destination: &Destination,
        dialer: &Dialer,
        report: &mut Report,
    ) -> Result<(), SinkError> {
        Box::pin(self.connect(destination, dialer, Upgrade::default())).await?;
        report.pass(Step::Login, "the broker accepts the connection");
        report.skip(
            Step::Right,
            "a broker checks the topic only when it gets a message",
        );
        Ok(())
    }

    pub(crate) async fn connect(
        self,
        destination: &Destination,
        dialer: &Dialer,
        upgrade: Upgrade,
    ) -> Result<Box<dyn Sink>, SinkError> {
        // Every leader uses the same client id, so that the broker disconnects the previous leader.
        let client_id = match &self.client_id {
            Some(id) => id.replace("{partition}", &destination.partition.to_string()),
            None => format!(
                "{}-{}-{}",
                destination.hub, destination.endpoint.name, destination.partition
            ),
        };
        let options = ConnectOptions {
            username: self.username.clone(),
            password: self
                .password
                .as_ref()
                .map(Secret::expose)
                .map(str::to_owned),
            keep_alive: KEEP_ALIVE_SECONDS,
            ..ConnectOptions::new(self.server.to_string(), client_id)
        };
        let mut version = Version::Five;
        loop {
            let meter = Meter::default();
            let mut stream =
                meter.attach(tls::open(dialer, &self.server, self.tls.as_ref()).await?);
            let mut incoming = BytesMut::new();
            let response = async {
                let mut connect = BytesMut::new();
                encode_connect(&mut connect, version, &options).map_err(std::io::Error::other)?;
                stream.write_all(&connect).await?;
                stream.flush().await?;
                packet::read(&mut stream, &mut incoming).await
            };
            let connack = response.await.map(|packet| match packet {
                Some(Packet::ConnAck { code, limits, .. }) => Some((Reason(code), limits)),
                _ => None,
            });
            match connack {
                Ok(Some((Reason::SUCCESS, limits))) if limits.has_qos_1 => {
                    return Ok(Box::new(MqttSink {
                        settings: self,
                        hub: destination.hub.clone(),
                        upgrade,
                        stream,
                        incoming,
                        meter,
                        version,
                        limits,
                    }));
                }
                // Some brokers just close the connection for an unsupported version.
                Ok(Some((Reason::V3_UNKNOWN_VERSION | Reason::UNKNOWN_VERSION, _))) | Err(_)
                    if version == Version::Five =>
                {
                    version = Version::Three;
                }
                Ok(Some((Reason::SUCCESS, _))) => {
                    return Err(SinkError::new(
                        FailureKind::InternalError,
                        "the broker does not support QoS 1",
                    ));
                }
                Ok(Some((reason, _))) => {
                    return Err(failure("the broker refused the connection", reason));
                }
                Ok(None) => {
                    return Err(SinkError::new(
                        FailureKind::InternalError,
                        "the server does not answer as an MQTT broker",
                    ));
                }
                Err(error) => return Err(transient(error)),
            }
        }
    }
}

impl MqttSink {
    fn payload<'m>(&self, message: &'m RoutedMessage) -> Cow<'m, [u8]> {
        if !self.settings.sends_records {
            return Cow::Borrowed(&message.event.body);
        }
        let mut record = JsonRecord::of(message);
        let mut bytes = Vec::new();
        record.event_id = Some(global_id(&self.hub, message));
        write_json(&mut bytes, &record);
        bytes.into()
    }

    /// Publishes with as many messages in flight as allowed, until every message has a verdict. A packet's id is its
    /// message's index plus one.
    async fn publish(
        &mut self,
        messages: &[RoutedMessage],
        verdicts: &mut Vec<Verdict>,
    ) -> Result<(), SinkError> {
        let window = self.limits.receive_maximum.min(WINDOW);
        let needs_subscriber = self.settings.needs_subscriber && self.upgrade.is_finished();
        let mut in_flight = 0;
        let mut out = BytesMut::new();
        loop {
            while in_flight < window
                && self.incoming.is_empty()
                && let Some(message) = messages.get(verdicts.len())
            {
                let id = verdicts.len() as u16 + 1;
                let topic = match self.settings.topic.try_fill(message) {
                    Ok(topic) => topic,
                    Err(reason) => {
                        verdicts.push(Verdict::Unfit(reason));
                        continue;
                    }
                };
                let start = out.len();
                let payload = self.payload(message);
                if let Err(error) =
                    encode_publish(&mut out, self.version, &topic, &payload, Some(id))
                {
                    verdicts.push(Verdict::Unfit(error.to_string()));
                    continue;
                }
                let size = out.len() - start;
                if size > self.limits.max_packet_bytes {
                    out.truncate(start);
                    let limit = self.limits.max_packet_bytes;
                    verdicts.push(Verdict::Unfit(format!(
                        "its packet has {size} bytes, but the broker's limit is {limit}"
                    )));
                    continue;
                }
                verdicts.push(Verdict::Unsent);
                in_flight += 1;
            }
            if in_flight == 0 && verdicts.len() == messages.len() {
                return Ok(());
            }
            // If the broker has closed the connection, its last acknowledgements can still be read.
            if !out.is_empty() && self.stream.write_all(&out).await.is_ok() {
                let _ = self.stream.flush().await;
            }
            out.clear();
            let received = packet::read(&mut self.stream, &mut self.incoming).await;
            match received.map_err(transient)? {
                Some(Packet::PubAck { id, code }) => {
                    if let Some(pending @ Verdict::Unsent) =
                        verdicts.get_mut(usize::from(id).wrapping_sub(1))
                    {
                        *pending = verdict(Reason(code), needs_subscriber);
                        in_flight -= 1;
                    }
                }
                Some(Packet::Disconnect { code }) => {
                    return Err(failure("the broker closed the connection", Reason(code)));
                }
                _ => {}
            }
        }
    }
}

impl Sink for MqttSink {
    fn send<'a>(
        &'a mut self,
        messages: &'a [RoutedMessage],
        _: Timestamp,
    ) -> BoxFuture<'a, Result<Vec<Verdict>, SinkError>> {
        Box::pin(async move {
            self.meter.reset();
            let batch = &messages[..messages.len().min(MAX_BATCH_SIZE)];
            let mut verdicts = Vec::new();
            let Err(mut failure) = Deadline::start()
                .run(self.publish(batch, &mut verdicts))
                .await
            else {
                return Ok(verdicts);
            };
            let pending = verdicts
                .iter_mut()
                .zip(batch)
                .filter(|(verdict, _)| **verdict == Verdict::Unsent);
            let pending: Vec<_> = pending.collect();
            let Some(largest) = pending
                .iter()
                .map(|(_, message)| self.payload(message).len())
                .max()
            else {
                verdicts.push(Verdict::Failed(failure));
                return Ok(verdicts);
            };
            // Version 3.1.1 has no way to refuse a message but to close the connection.
            if failure.kind == FailureKind::Transient {
                failure.reason += &format!(
                    "; the largest message had {largest} bytes, and if the broker's limit is lower, set maxMessageSizeInBytes"
                );
            }
            for (verdict, _) in pending {
                *verdict = Verdict::Failed(failure.clone());
            }
            Ok(verdicts)
        })
    }
}

fn verdict(reason: Reason, needs_subscriber: bool) -> Verdict {
    match reason {
        Reason::NO_SUBSCRIBERS if needs_subscriber => {
            let reason = "the broker has no subscriber for its topic, and discards it; \
                          if that is intended, add ?subscribers=optional to the url";
            Verdict::Refused(reason.to_owned(), None)
        }
        Reason::SUCCESS | Reason::NO_SUBSCRIBERS => Verdict::Accepted,
        // Authorization is per topic, so the refusal may concern only one device.
        Reason::NOT_AUTHORIZED | Reason::INVALID_TOPIC | Reason::INVALID_PAYLOAD => {
            let cause = (reason == Reason::NOT_AUTHORIZED).then_some(Cause::ForbiddenTopic);
            Verdict::Refused(format!("the broker refused it: {reason}"), cause)
        }
        _ => Verdict::Failed(failure("the broker did not accept a message", reason)),
    }
}

fn failure(context: &str, reason: Reason) -> SinkError {
    SinkError::new(reason.kind(), format!("{context}: {reason}"))
}
