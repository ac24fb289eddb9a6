//! The documents of `/decoders`.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use roost_model::body::{self, BodyFormat};
use roost_model::telemetry;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::non_empty;

/// Says which messages are in a binary format. The first decoder by name that matches a message decodes it.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Decoder {
    /// A request may omit it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub name: Option<String>,
    pub format: DecoderFormat,
    /// An MQTT filter, which may have `{deviceId}`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub topic: Option<String>,
    /// The content type that messages must have.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub content_type: Option<String>,
    /// The start of the senders' ids.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub device_prefix: Option<String>,
    /// With `protobuf`: the full name of the message type.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub message: Option<String>,
    /// With `protobuf`: a `FileDescriptorSet` with its imports, in base64.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub descriptors: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum DecoderFormat {
    Cbor,
    Msgpack,
    Protobuf,
}

/// What a decoder reads in the last messages of a sample of the devices.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct DecoderPreview {
    /// The number of sampled messages that it matches.
    pub messages: u64,
    pub decoded: u64,
    /// The start of one decoded body, in JSON.
    pub example: Option<String>,
    /// The device and the cause of one failure.
    pub failure: Option<String>,
}

impl Decoder {
    pub fn new(name: &str, stored: body::Decoder) -> Self {
        let (format, message, descriptors) = match stored.format {
            BodyFormat::Cbor => (DecoderFormat::Cbor, None, None),
            BodyFormat::MessagePack => (DecoderFormat::Msgpack, None, None),
            BodyFormat::Protobuf {
                descriptors,
                message,
            } => (
                DecoderFormat::Protobuf,
                Some(message),
                Some(STANDARD.encode(descriptors)),
            ),
        };
        Self {
            name: Some(name.to_owned()),
            format,
            topic: non_empty(stored.topic),
            content_type: non_empty(stored.content_type),
            device_prefix: non_empty(stored.device_prefix),
            message,
            descriptors,
        }
    }
}

impl TryFrom<Decoder> for body::Decoder {
    type Error = &'static str;

    fn try_from(document: Decoder) -> Result<Self, Self::Error> {
        let format = match (document.format, document.message, document.descriptors) {
            (DecoderFormat::Cbor, None, None) => BodyFormat::Cbor,
            (DecoderFormat::Msgpack, None, None) => BodyFormat::MessagePack,
            (DecoderFormat::Protobuf, Some(message), Some(descriptors)) => BodyFormat::Protobuf {
                descriptors: STANDARD
                    .decode(descriptors)
                    .map_err(|_| "descriptors must be base64")?,
                message,
            },
            _ => {
                return Err(
                    "the format protobuf needs message and descriptors, and the others take neither",
                );
            }
        };
        Ok(Self {
            topic: document.topic.unwrap_or_default(),
            content_type: document.content_type.unwrap_or_default(),
            device_prefix: document.device_prefix.unwrap_or_default(),
            format,
        })
    }
}

impl From<telemetry::DecoderPreview> for DecoderPreview {
    fn from(
        telemetry::DecoderPreview {
            messages,
            decoded,
            example,
            failure,
            changed: _,
        }: telemetry::DecoderPreview,
    ) -> Self {
        Self {
            messages,
            decoded,
            example,
            failure,
        }
    }
}
