//! Decodes MQTT 3.1.1 and 5 packets into a common form.

use std::cell::{Cell, RefCell};
use std::num::{NonZeroU16, NonZeroU32};
use std::time::Duration;

use ntex::codec::Decoder;
use ntex::util::{ByteString, Bytes, BytesMut};
use ntex_mqtt::v3::codec as v3;
use ntex_mqtt::v5::codec as v5;
use roost_broker::{ConnectRequest, RetainHandling, SubscriptionOptions, Will, check_topic};
use roost_model::limits::MAX_CONFIGURABLE_MESSAGE_BYTES;
use roost_model::plain::Publish;

use super::ending::Ending;
use crate::dialect::Version;

/// A message that is too large is read and dropped up to this size. A disconnect would make its sender reconnect and
/// resend it forever.
const MAX_DROPPED_BYTES: usize = 4 << 20;
/// Bytes reserved in a packet for the topic and other header fields.
const HEADER_BYTES: usize = 65_535 + 16;
/// Long payloads are read in chunks of at least this size.
const CHUNK_BYTES: u32 = 4096;

/// The ntex-mqtt codec for the connection's MQTT version.
#[derive(Debug)]
pub(super) enum VersionedCodec {
    V3(v3::Codec),
    V5(v5::Codec),
}

/// Decodes and encodes the packets of one connection.
#[derive(Debug)]
pub(super) struct Codec {
    pub(super) inner: VersionedCodec,
    is_bridge: bool,
    max_message_bytes: Cell<usize>,
    /// A PUBLISH whose payload is still arriving.
    partial: RefCell<Option<(Box<Inbound>, Vec<u8>)>>,
}

#[derive(Debug)]
pub(super) enum Incoming {
    Connect(Box<Connect>),
    Publish(Box<Inbound>),
    /// Activity without a complete packet, such as a payload chunk.
    Progress,
    /// The end of a delivery: PUBACK, PUBCOMP, or a PUBREC with an error.
    PublishAck(NonZeroU16),
    PublishReceived(NonZeroU16),
    PublishRelease(NonZeroU16),
    Subscribe(NonZeroU16, Vec<(String, SubscriptionOptions)>),
    Unsubscribe(NonZeroU16, Vec<String>),
    Ping,
    Disconnect {
        publishes_will: bool,
        session_expiry: Option<Duration>,
    },
}

#[derive(Debug)]
pub(super) struct Connect {
    pub(super) request: ConnectRequest,
    pub(super) keep_alive: u16,
    pub(super) receive_max: Option<NonZeroU16>,
    pub(super) max_packet_size: Option<NonZeroU32>,
    pub(super) has_auth_method: bool,
    /// Whether the Session Expiry Interval is above 0.
    pub(super) wants_session: bool,
    pub(super) will_expiry: Option<Duration>,
}

/// A PUBLISH packet.
#[derive(Debug)]
pub(super) struct Inbound {
    /// The message. Its payload is omitted if it is too large.
    pub(super) publish: Publish,
    pub(super) payload_bytes: usize,
    pub(super) packet_id: Option<NonZeroU16>,
    pub(super) alias: Option<NonZeroU16>,
    pub(super) lifetime: Option<Duration>,
}

impl Codec {
    pub(super) fn new(version: Version) -> Self {
        let max_packet =
            (MAX_DROPPED_BYTES.max(MAX_CONFIGURABLE_MESSAGE_BYTES) + HEADER_BYTES) as u32;
        let inner = match version {
            Version::V3 { .. } => {
                let codec = v3::Codec::new();
                codec.set_max_size(max_packet);
                codec.set_min_chunk_size(CHUNK_BYTES);
                VersionedCodec::V3(codec)
            }
            Version::V5 => {
                let codec = v5::Codec::new();
                codec.set_max_inbound_size(max_packet);
                codec.set_min_chunk_size(CHUNK_BYTES);
                VersionedCodec::V5(codec)
            }
        };
        Self {
            inner,
            is_bridge: version == Version::V3 { is_bridge: true },
            max_message_bytes: Cell::new(0),
            partial: RefCell::new(None),
        }
    }

    pub(super) fn is_v5(&self) -> bool {
        matches!(self.inner, VersionedCodec::V5(_))
    }

    pub(super) fn max_message_bytes(&self) -> usize {
        self.max_message_bytes.get()
    }

    /// Sets the hub's size limit for incoming messages and the client's size limit for outgoing packets.
    pub(super) fn set_max_message_bytes(&self, inbound: usize, outbound: Option<NonZeroU32>) {
        self.max_message_bytes.set(inbound);
        if let (VersionedCodec::V5(codec), Some(bytes)) = (&self.inner, outbound) {
            codec.set_max_outbound_size(bytes.get());
        }
    }

    fn begin(&self, mut inbound: Box<Inbound>, chunk: Bytes) -> Incoming {
        if chunk.len() < inbound.payload_bytes {
            self.partial.replace(Some((inbound, Vec::new())));
            return self.append(&chunk, false);
        }
        // Shares a page of the read buffer until the hub has copied it into its record.
        inbound.publish.payload = bytes::Bytes::from_owner(chunk);
        Incoming::Publish(inbound)
    }

    fn append(&self, chunk: &[u8], is_last: bool) -> Incoming {
        let mut partial = self.partial.borrow_mut();
        if let Some((inbound, payload)) = &mut *partial
            && inbound.payload_bytes <= self.max_message_bytes()
        {
            payload.extend_from_slice(chunk);
        }
        let Some((mut inbound, payload)) = partial.take_if(|_| is_last) else {
            return Incoming::Progress;
        };
        inbound.publish.payload = payload.into();
        Incoming::Publish(inbound)
    }

    fn convert_v3(&self, decoded: v3::Decoded) -> Result<Incoming, Ending> {
        let packet = match decoded {
            v3::Decoded::Packet(packet, _) => packet,
            v3::Decoded::Publish(publish, chunk, _) => {
                return Ok(self.begin(inbound_v3(&publish), chunk));
            }
            v3::Decoded::PayloadChunk(chunk, is_last) => return Ok(self.append(&chunk, is_last)),
        };
        Ok(match packet {
            v3::Packet::Connect(connect) => Incoming::Connect(connect_v3(*connect)),
            v3::Packet::PublishAck { packet_id } | v3::Packet::PublishComplete { packet_id } => {
                Incoming::PublishAck(packet_id)
            }
            v3::Packet::PublishReceived { packet_id } => Incoming::PublishReceived(packet_id),
            v3::Packet::PublishRelease { packet_id } => Incoming::PublishRelease(packet_id),
            v3::Packet::Subscribe {
                packet_id,
                topic_filters,
            } => {
                let options = |qos| SubscriptionOptions {
                    qos: u8::from(qos),
                    no_local: self.is_bridge,
                    retain_as_published: self.is_bridge,
                    ..SubscriptionOptions::default()
                };
                let filters = topic_filters
                    .iter()
                    .map(|(filter, qos)| (text(filter), options(*qos)));
                Incoming::Subscribe(packet_id, filters.collect())
            }
            v3::Packet::Unsubscribe {
                packet_id,
                topic_filters,
            } => Incoming::Unsubscribe(packet_id, topic_filters.iter().map(text).collect()),
            v3::Packet::PingRequest => Incoming::Ping,
            v3::Packet::Disconnect => Incoming::Disconnect {
                publishes_will: false,
                session_expiry: None,
            },
            other => return Err(unexpected(other.packet_type())),
        })
    }

    fn convert_v5(&self, decoded: v5::Decoded) -> Result<Incoming, Ending> {
        let packet = match decoded {
            v5::Decoded::Packet(packet, _) => packet,
            v5::Decoded::Publish(publish, chunk, _) => {
                return Ok(self.begin(inbound_v5(&publish)?, chunk));
            }
            v5::Decoded::PayloadChunk(chunk, is_last) => return Ok(self.append(&chunk, is_last)),
        };
        Ok(match packet {
            v5::Packet::Connect(connect) => Incoming::Connect(connect_v5(*connect)?),
            v5::Packet::PublishAck(ack) => Incoming::PublishAck(ack.packet_id),
            v5::Packet::PublishReceived(ack) => match ack.reason_code {
                v5::PublishAckReason::Success | v5::PublishAckReason::NoMatchingSubscribers => {
                    Incoming::PublishReceived(ack.packet_id)
                }
                _ => Incoming::PublishAck(ack.packet_id),
            },
            v5::Packet::PublishComplete(ack) => Incoming::PublishAck(ack.packet_id),
            v5::Packet::PublishRelease(release) => Incoming::PublishRelease(release.packet_id),
            v5::Packet::Subscribe(subscribe) => subscribe_v5(&subscribe)?,
            v5::Packet::Unsubscribe(packet) => Incoming::Unsubscribe(
                packet.packet_id,
                packet.topic_filters.iter().map(text).collect(),
            ),
            v5::Packet::PingRequest => Incoming::Ping,
            v5::Packet::Disconnect(packet) => Incoming::Disconnect {
                publishes_will: packet.reason_code != v5::DisconnectReasonCode::NormalDisconnection,
                session_expiry: packet.session_expiry_interval_secs.map(seconds),
            },
            other => return Err(unexpected(other.packet_type())),
        })
    }
}

impl Decoder for Codec {
    type Item = Incoming;
    type Error = Ending;

    fn decode(&self, source: &mut BytesMut) -> Result<Option<Incoming>, Ending> {
        match &self.inner {
            VersionedCodec::V3(codec) => codec
                .decode(source)?
                .map(|decoded| self.convert_v3(decoded)),
            VersionedCodec::V5(codec) => codec
                .decode(source)?
                .map(|decoded| self.convert_v5(decoded)),
        }
        .transpose()
    }
}

fn unexpected(first_byte: u8) -> Ending {
    Ending::protocol_error(&format!("unexpected packet of type {}", first_byte >> 4))
}

fn seconds(seconds: u32) -> Duration {
    Duration::from_secs(seconds.into())
}

fn text(text: &ByteString) -> String {
    text.as_str().to_owned()
}

fn copy(bytes: &Bytes) -> bytes::Bytes {
    bytes::Bytes::copy_from_slice(bytes)
}

fn properties(properties: &v5::UserProperties) -> Vec<(String, String)> {
    properties
        .iter()
        .map(|(name, value)| (text(name), text(value)))
        .collect()
}

fn response_topic(topic: Option<&ByteString>) -> Result<Option<String>, Ending> {
    match topic.map(|topic| check_topic(topic)) {
        Some(Err(error)) => Err(Ending::protocol_error(&format!(
            "invalid response topic: {error}"
        ))),
        _ => Ok(topic.map(text)),
    }
}

fn inbound_v3(packet: &v3::Publish) -> Box<Inbound> {
    Box::new(Inbound {
        publish: Publish {
            topic: text(&packet.topic),
            qos: packet.qos.into(),
            retain: packet.retain,
            ..Publish::default()
        },
        payload_bytes: packet.payload_size as usize,
        packet_id: packet.packet_id,
        alias: None,
        lifetime: None,
    })
}

fn inbound_v5(packet: &v5::Publish) -> Result<Box<Inbound>, Ending> {
    let fields = &packet.properties;
    if !fields.subscription_ids.is_empty() {
        return Err(Ending::protocol_error(
            "a client's PUBLISH must have no subscription identifier",
        ));
    }
    Ok(Box::new(Inbound {
        publish: Publish {
            topic: text(&packet.topic),
            qos: packet.qos.into(),
            retain: packet.retain,
            is_utf8: fields.is_utf8_payload,
            content_type: fields.content_type.as_ref().map(text),
            response_topic: response_topic(fields.response_topic.as_ref())?,
            correlation_data: fields.correlation_data.as_ref().map(copy),
            user_properties: properties(&fields.user_properties),
            ..Publish::default()
        },
        payload_bytes: packet.payload_size as usize,
        packet_id: packet.packet_id,
        alias: fields.topic_alias,
        // As in Mosquitto, 0 means no expiry.
        lifetime: fields
            .message_expiry_interval
            .filter(|interval| *interval > 0)
            .map(seconds),
    }))
}

fn subscribe_v5(packet: &v5::Subscribe) -> Result<Incoming, Ending> {
    let convert = |(filter, options): &(ByteString, v5::SubscriptionOptions)| {
        if options.no_local && filter.starts_with("$share/") {
            return Err(Ending::protocol_error(
                "a shared subscription must not have the option No Local",
            ));
        }
        let options = SubscriptionOptions {
            qos: options.qos.into(),
            no_local: options.no_local,
            retain_as_published: options.retain_as_published,
            retain_handling: match options.retain_handling {
                v5::RetainHandling::AtSubscribe => RetainHandling::Always,
                v5::RetainHandling::AtSubscribeNew => RetainHandling::IfNew,
                v5::RetainHandling::NoAtSubscribe => RetainHandling::Never,
            },
            identifier: packet.id.map(NonZeroU32::get),
        };
        Ok((text(filter), options))
    };
    let filters = packet
        .topic_filters
        .iter()
        .map(convert)
        .collect::<Result<_, _>>()?;
    Ok(Incoming::Subscribe(packet.packet_id, filters))
}

pub(super) fn connect_v3(packet: v3::Connect) -> Box<Connect> {
    let will = packet.last_will.map(|will| Will {
        publish: Publish {
            topic: text(&will.topic),
            qos: will.qos.into(),
            retain: will.retain,
            payload: copy(&will.message),
            ..Publish::default()
        },
        delay: Duration::ZERO,
    });
    Box::new(Connect {
        request: ConnectRequest {
            username: packet.username.as_ref().map(text),
            password: packet.password.as_ref().map(copy),
            client_id: text(&packet.client_id),
            clean_start: packet.clean_session,
            session_expiry: if packet.clean_session {
                Duration::ZERO
            } else {
                Duration::MAX
            },
            will,
            ..ConnectRequest::default()
        },
        keep_alive: packet.keep_alive,
        receive_max: None,
        max_packet_size: None,
        has_auth_method: false,
        wants_session: !packet.clean_session,
        will_expiry: None,
    })
}

fn connect_v5(packet: v5::Connect) -> Result<Box<Connect>, Ending> {
    Ok(Box::new(Connect {
        request: ConnectRequest {
            username: packet.username.as_ref().map(text),
            password: packet.password.as_ref().map(copy),
            client_id: text(&packet.client_id),
            clean_start: packet.clean_start,
            session_expiry: seconds(packet.session_expiry_interval_secs),
            will: packet.last_will.as_ref().map(will_v5).transpose()?,
            ..ConnectRequest::default()
        },
        keep_alive: packet.keep_alive,
        receive_max: packet.receive_max,
        max_packet_size: packet.max_packet_size,
        has_auth_method: packet.auth_method.is_some(),
        wants_session: packet.session_expiry_interval_secs > 0,
        will_expiry: packet
            .last_will
            .as_ref()
            .and_then(|will| will.message_expiry_interval)
            .filter(|interval| *interval > 0)
            .map(seconds),
    }))
}

fn will_v5(will: &v5::LastWill) -> Result<Will, Ending> {
    Ok(Will {
        publish: Publish {
            topic: text(&will.topic),
            qos: will.qos.into(),
            retain: will.retain,
            payload: copy(&will.message),
            is_utf8: will.is_utf8_payload.unwrap_or_default(),
            content_type: will.content_type.as_ref().map(text),
            expires_at: None,
            response_topic: response_topic(will.response_topic.as_ref())?,
            correlation_data: will.correlation_data.as_ref().map(copy),
            user_properties: properties(&will.user_properties),
        },
        delay: seconds(will.will_delay_interval_sec.unwrap_or_default()),
    })
}
