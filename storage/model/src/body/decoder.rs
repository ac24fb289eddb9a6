//! A hub's decoders, which say which messages are in which binary format.

use std::collections::BTreeMap;
use std::sync::Arc;

use bincode::{Decode, Encode};
use prost_reflect::{DescriptorPool, MessageDescriptor};

use super::payload::Payload;
use super::text::media_type;
use crate::etag::ETag;
use crate::id::with_device;
use crate::plain::{check_filter, topic_matches};

const MAX_DECODERS: usize = 32;
const MAX_DESCRIPTOR_BYTES: usize = 256 << 10;
const MAX_TEXT_BYTES: usize = 512;

/// Selects messages, and names their format. An empty string selects all.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Decoder {
    /// An MQTT filter, which may have `{deviceId}`.
    pub topic: String,
    pub content_type: String,
    pub device_prefix: String,
    pub format: BodyFormat,
}

/// Variants are encoded by position: append only.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum BodyFormat {
    Cbor,
    MessagePack,
    Protobuf {
        /// An encoded `FileDescriptorSet`, with its imports.
        descriptors: Vec<u8>,
        /// The full name of the message type.
        message: String,
    },
}

/// The compiled decoders of a hub, ordered by name. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct Decoders(Option<Arc<Compiled>>);

#[derive(Debug)]
struct Compiled {
    version: ETag,
    all: Vec<(Decoder, Codec)>,
}

#[derive(Debug)]
pub(super) enum Codec {
    Cbor,
    MessagePack,
    Protobuf(MessageDescriptor),
}

impl Decoder {
    /// Returns an entity tag that changes with the decoder.
    pub fn etag(&self) -> ETag {
        ETag::of_content(self)
    }

    fn matches(&self, payload: &Payload<'_>) -> bool {
        let has_topic = |topic| topic_matches(&with_device(&self.topic, payload.device), topic);
        let has_type =
            |given| media_type(given).eq_ignore_ascii_case(media_type(&self.content_type));
        payload.device.starts_with(&self.device_prefix)
            && (self.topic.is_empty() || payload.topic.is_some_and(has_topic))
            && (self.content_type.is_empty() || payload.content_type.is_some_and(has_type))
    }

    fn compile(&self) -> Result<Codec, String> {
        let texts = [&self.topic, &self.content_type, &self.device_prefix];
        if texts.iter().any(|text| text.len() > MAX_TEXT_BYTES) {
            return Err(format!(
                "topic, contentType and devicePrefix have at most {MAX_TEXT_BYTES} bytes"
            ));
        }
        check_filter(&self.topic)?;
        if with_device(&self.topic, "").contains(['{', '}']) {
            return Err("topic has an unknown placeholder: there is only {deviceId}".to_owned());
        }
        let (descriptors, message) = match &self.format {
            BodyFormat::Cbor => return Ok(Codec::Cbor),
            BodyFormat::MessagePack => return Ok(Codec::MessagePack),
            BodyFormat::Protobuf {
                descriptors,
                message,
            } => (descriptors, message),
        };
        let pool = DescriptorPool::decode(descriptors.as_slice()).map_err(|error| {
            format!(
                "descriptors is not a complete descriptor set: {:.256}",
                error.to_string()
            )
        })?;
        pool.get_message_by_name(message)
            .map(Codec::Protobuf)
            .ok_or_else(|| {
                let own = pool
                    .all_messages()
                    .filter(|it| !it.is_map_entry() && it.package_name() != "google.protobuf");
                let names = Vec::from_iter(own.take(16).map(|it| it.full_name().to_owned()));
                format!(
                    "there is no message type {message:.128?}, only {:.512}",
                    names.join(", ")
                )
            })
    }
}

impl Decoders {
    /// # Errors
    /// Returns what is wrong with a decoder, or the limit that they exceed together.
    pub fn compile(by_name: &BTreeMap<String, Decoder>) -> Result<Self, String> {
        let sizes = by_name.values().map(|decoder| match &decoder.format {
            BodyFormat::Protobuf { descriptors, .. } => descriptors.len(),
            _ => 0,
        });
        if by_name.len() > MAX_DECODERS || sizes.sum::<usize>() > MAX_DESCRIPTOR_BYTES {
            return Err(format!(
                "a hub has at most {MAX_DECODERS} decoders, with {} KiB of descriptors together",
                MAX_DESCRIPTOR_BYTES >> 10
            ));
        }
        let all = by_name.values().map(|it| Ok((it.clone(), it.compile()?)));
        let compiled = Compiled {
            version: ETag::of_content(by_name),
            all: all.collect::<Result<_, String>>()?,
        };
        Ok(Self((!by_name.is_empty()).then(|| Arc::new(compiled))))
    }

    /// Returns a digest by which nodes can tell that they have the same decoders, or `None` without any.
    pub fn version(&self) -> Option<ETag> {
        self.0.as_ref().map(|compiled| compiled.version)
    }

    /// Returns whether a decoder selects a message, whichever is the first.
    pub(crate) fn selects(&self, payload: &Payload<'_>) -> bool {
        let mut all = self.0.iter().flat_map(|compiled| &compiled.all);
        !payload.is_notice() && all.any(|(decoder, _)| decoder.matches(payload))
    }

    pub(super) fn codec_for(&self, payload: &Payload<'_>) -> Option<&Codec> {
        if payload.is_notice() || payload.is_deletion() {
            return None;
        }
        let mut all = self.0.iter().flat_map(|compiled| &compiled.all);
        if let Some((_, codec)) = all.find(|(decoder, _)| decoder.matches(payload)) {
            return Some(codec);
        }
        let subtype = media_type(payload.content_type?)
            .rsplit(['/', '+', '.', '-'])
            .next()?;
        let known = [("cbor", &Codec::Cbor), ("msgpack", &Codec::MessagePack)];
        let found = known
            .into_iter()
            .find(|(name, _)| name.eq_ignore_ascii_case(subtype));
        found.map(|(_, codec)| codec)
    }
}
