//! Encodes files deterministically, regardless of paging, so that a new leader recognizes its predecessor's file.

use ring::digest::{Context, Digest, SHA256};
use roost_model::routing::{Encoding, RoutedMessage};

use super::avro::Container;
use crate::forms::{JsonRecord, write_json};

/// The number of digest bytes in a file name.
const NAME_DIGEST_BYTES: usize = 8;

pub(super) struct Encoder {
    /// The Avro encoder, or `None` if the file is written as JSON lines.
    avro: Option<Container>,
    digest: Context,
    bytes: u64,
}

/// The size and digest of the encoded bytes.
#[derive(Debug, Clone, Copy)]
pub(super) struct Content {
    pub(super) bytes: u64,
    digest: Digest,
}

impl Encoder {
    pub(super) fn new(encoding: Encoding, name: &str) -> Self {
        Self {
            avro: (encoding != Encoding::Json)
                .then(|| Container::new(name, encoding == Encoding::AvroDeflate)),
            digest: Context::new(&SHA256),
            bytes: 0,
        }
    }

    /// Returns the next bytes of the file. Avro records are buffered until they fill a block.
    pub(super) fn encode(&mut self, messages: &[RoutedMessage]) -> Vec<u8> {
        let mut out = Vec::new();
        for message in messages {
            match &mut self.avro {
                Some(avro) => avro.push(message, &mut out),
                None => {
                    write_json(&mut out, &JsonRecord::of(message));
                    out.push(b'\n');
                }
            }
        }
        self.update_digest(out)
    }

    /// Returns the last bytes of the file.
    pub(super) fn flush(&mut self) -> Vec<u8> {
        let mut out = Vec::new();
        if let Some(avro) = &mut self.avro {
            avro.end_block(&mut out);
        }
        self.update_digest(out)
    }

    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(super) fn content(&self) -> Content {
        Content {
            bytes: self.bytes,
            digest: self.digest.clone().finish(),
        }
    }

    fn update_digest(&mut self, out: Vec<u8>) -> Vec<u8> {
        self.digest.update(&out);
        self.bytes += out.len() as u64;
        out
    }
}

impl Content {
    /// Returns `true` if `hasher` has the digest of this content.
    pub(super) fn matches(&self, hasher: Context) -> bool {
        hasher.finish().as_ref() == self.digest.as_ref()
    }
}

/// Removes any digest from a file name, then inserts that of `content`, if given, before the extension.
pub(super) fn name_with_digest(name: &str, content: Option<&Content>) -> String {
    let (stem, extension) = name.rsplit_once('.').unwrap_or((name, ""));
    // A stem without a digest ends with a dash and a sequence number, so a dash rules out a digest.
    let is_digest = |end: &str| end.len() == 2 * NAME_DIGEST_BYTES && !end.contains('-');
    let plain = stem.rsplit_once('_').filter(|(_, end)| is_digest(end));
    let mut stem = plain.map_or(stem, |(plain, _)| plain).to_owned();
    if let Some(content) = content {
        stem.push('_');
        stem.push_str(&hex::encode(&content.digest.as_ref()[..NAME_DIGEST_BYTES]));
    }
    format!("{stem}.{extension}")
}
