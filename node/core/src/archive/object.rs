//! The layout of an archive object, which is a base (a full backup), a range of events or a log segment.
//!
//! ```text
//! object = body, footer (JSON), u32 LE length of the footer, SHA-256 of the footer, "roost-archive", u8 format
//! body   = the frames of a backup, compressed with LZ4 (format 1) or zstd (2 and 3), then optionally encrypted with age
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read, Write};
use std::path::Path;

use anyhow::{Context as _, ensure};
use bytes::Bytes;
use lz4_flex::frame::FrameDecoder;
use ring::digest::{Context, SHA256, digest};
use roost_model::lineage::HubLineage;
use roost_partition::EntryDigest;
use serde::{Deserialize, Serialize};

use super::event_range::EventRange;
use super::read_ahead::ReadAhead;
use super::store::{Archive, MAX_READ_BYTES};
use crate::backup::page::Fingerprint;
use crate::backup::{Frame, FrameWriter, Kind, Recipient, decrypt, encrypt};
use crate::files::{FileError, is_standard};

const MAGIC: &[u8] = b"roost-archive";
const FORMAT: u8 = 1;
/// The format in which a base keeps its events in ranges. Format 1 is only read.
const INCREMENTAL_FORMAT: u8 = 2;
/// Like format 2, for a range that has packs.
const PACKED_FORMAT: u8 = 3;
/// The size of what follows the footer.
const TRAILER_BYTES: usize = 4 + 32 + MAGIC.len() + 1;
/// A footer with a greater length is taken for damage.
const MAX_FOOTER_BYTES: u64 = 256 << 20;
/// How much of an object's end is read to find its footer.
const TAIL_BYTES: u64 = 64 << 10;

pub(super) const ZSTD_LEVEL: i32 = zstd::DEFAULT_COMPRESSION_LEVEL;

pub(super) const BASE: &str = "base";
pub(super) const LOG: &str = "log";
/// Marks the last segment of a writer that was stopped.
pub(super) const END: &str = "end";

/// The plaintext description of an object.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Footer {
    pub(super) key: String,
    pub(super) hub: String,
    /// The hub's id and ancestry.
    pub(super) lineage: Option<HubLineage>,
    /// The hub's number of devices at about the end of a segment.
    pub(super) devices: Option<u64>,
    /// In Unix milliseconds: for a base, when it was finished; for a segment, the time up to which the log is complete.
    pub(super) time: u64,
    pub(super) encrypted: bool,
    /// Identifies the public keys of an encrypted body.
    pub(super) recipients_sha256: Option<String>,
    pub(super) body_sha256: String,
    /// The number of the first segment in this segment's chain. A chain is a run of segments without a gap.
    pub(super) chain_start: u64,
    /// The SHA-256 of the previous segment's footer, unless this segment starts a chain.
    pub(super) previous: Option<String>,
    /// Each partition's last index before the segment.
    pub(super) after: Vec<u64>,
    /// Each partition's last index at the end of the segment.
    pub(super) through: Vec<u64>,
    /// Each partition's last command at the end of the segment. Empty before release 0.7.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) last_commands: BTreeMap<u16, EntryDigest>,
    /// Whether the object has format 2 or 3, which the following fields need.
    #[serde(skip)]
    pub(super) is_incremental: bool,
    /// Whether the object has format 3. Unlike the format byte, this is covered by a checksum.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) has_packs: bool,
    /// The number of the newest base when the object was stored.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) newest_base: Option<u64>,
    /// For a segment, the epoch in which the site was the hub's primary.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) site_epoch: Option<u64>,
    /// The objects with a base's events, in order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) ranges: Vec<EventRange>,
    /// Identifies the history of a range.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) last_page: Option<Fingerprint>,
}

/// A stored object whose footer has been checked.
#[derive(Debug, Clone)]
pub(super) struct Object {
    archive: Archive,
    pub(super) footer: Footer,
    /// The SHA-256 of the footer, which includes the body's hash.
    pub(super) digest: String,
    pub(super) size: u64,
    /// The number of bytes that precede `body_tail`.
    unread_bytes: u64,
    /// The end of the body, which was read with the footer.
    body_tail: Bytes,
}

/// The error for an object that is readable but corrupt.
#[derive(Debug, thiserror::Error)]
#[error("{key} {reason}")]
pub(super) struct Damaged {
    key: String,
    reason: &'static str,
}

/// The error for an object whose format byte is unknown.
#[derive(Debug, thiserror::Error)]
#[error("{0} has an unknown format: it is from a later release, or damaged")]
pub(super) struct UnknownFormat(String);

/// Reads a body, and fails instead of returning the last part if the checksum is wrong.
struct BodyReader {
    parts: ReadAhead<Bytes, io::Error>,
    /// The last part, until it is read.
    tail: Option<Bytes>,
    sha256: String,
    buffer: Bytes,
    hash: Context,
}

struct HashingWriter<'a> {
    out: &'a mut dyn Write,
    hash: Context,
}

pub(super) fn key(timeline: &str, kind: &str, number: u64) -> String {
    format!("{timeline}/{kind}-{number:010}")
}

/// Returns the SHA-256 of the sorted public keys, or `None` if there are none.
pub(super) fn hash_recipients(recipients: &[Recipient]) -> Option<String> {
    let keys: BTreeSet<String> = recipients.iter().map(Recipient::encode).collect();
    let text: String = keys.into_iter().collect();
    (!text.is_empty()).then(|| hex::encode(digest(&SHA256, text.as_bytes())))
}

/// Writes frames up to the end marker, and returns the body's SHA-256. Fails with `UnexpectedEof` without that marker.
pub(super) fn write_body(
    out: &mut dyn Write,
    recipients: &[Recipient],
    frames: impl Iterator<Item = Frame>,
    zstd_level: i32,
) -> io::Result<String> {
    let mut hashing = HashingWriter {
        out,
        hash: Context::new(&SHA256),
    };
    encrypt(&mut hashing, recipients, |out| {
        let mut compressed = zstd::Encoder::new(out, zstd_level)?;
        write_frames(&mut compressed, frames)?;
        compressed.finish().map(drop)
    })?;
    Ok(hex::encode(hashing.hash.finish()))
}

fn write_frames(out: &mut dyn Write, frames: impl Iterator<Item = Frame>) -> io::Result<()> {
    let mut writer = FrameWriter::new(out)?;
    for frame in frames {
        writer.write(&frame)?;
        if frame.kind == Kind::End {
            return Ok(());
        }
    }
    Err(io::ErrorKind::UnexpectedEof.into())
}

impl Footer {
    /// Returns whether the segment ends at or after each partition's position.
    pub(super) fn reaches(&self, positions: &[u64]) -> bool {
        let mut pairs = positions.iter().zip(&self.through);
        positions.len() == self.through.len() && pairs.all(|(slot, stored)| slot <= stored)
    }

    /// Writes the footer and trailer, and returns the footer's digest.
    pub(super) fn write(&self, out: &mut dyn Write) -> io::Result<String> {
        let json = serde_json::to_vec(self)?;
        let hash = digest(&SHA256, &json);
        let length = (json.len() as u32).to_le_bytes();
        let format = if self.has_packs {
            PACKED_FORMAT
        } else if self.is_incremental {
            INCREMENTAL_FORMAT
        } else {
            FORMAT
        };
        out.write_all(&[&json[..], &length[..], hash.as_ref(), MAGIC, &[format][..]].concat())?;
        Ok(hex::encode(hash))
    }
}

impl Object {
    /// Reads the footer. The error is [`Damaged`] unless the read itself failed or the object has a newer format.
    pub(super) fn open(archive: &Archive, key: &str, size: u64) -> anyhow::Result<Self> {
        Self::open_with_tail(archive, key, size, TAIL_BYTES)
    }

    /// Like [`Object::open`], for an object that was not listed. A missing one counts as [`Damaged`].
    pub(super) fn find(archive: &Archive, key: &str) -> anyhow::Result<Self> {
        match archive.size(key) {
            Ok(size) => Self::open(archive, key, size),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Err(Damaged {
                key: key.to_owned(),
                reason: "is missing",
            }
            .into()),
            Err(error) => Err(error).with_context(|| format!("cannot read {key}")),
        }
    }

    /// Verifies the checksum of the body.
    pub(super) fn check(&self) -> anyhow::Result<()> {
        io::copy(&mut self.body(), &mut io::sink()).with_context(|| self.footer.key.clone())?;
        Ok(())
    }

    /// Opens segments, given by number and size, ahead of their use. One of up to 2 MiB takes a single request.
    pub(super) fn read_ahead(
        archive: &Archive,
        timeline: &str,
        segments: impl IntoIterator<Item = (u64, u64)>,
    ) -> ReadAhead<Self, anyhow::Error> {
        let (archive, timeline) = (archive.clone(), timeline.to_owned());
        let segments = Vec::from_iter(segments);
        ReadAhead::new(segments.into_iter().map(move |(number, size)| {
            let (archive, name) = (archive.clone(), key(&timeline, LOG, number));
            let open = move || Self::open_with_tail(&archive, &name, size, MAX_READ_BYTES);
            (size.min(MAX_READ_BYTES), open)
        }))
    }

    fn open_with_tail(
        archive: &Archive,
        key: &str,
        size: u64,
        tail_bytes: u64,
    ) -> anyhow::Result<Self> {
        let start = size.saturating_sub(tail_bytes);
        let mut tail = Vec::new();
        for from in (start..size).step_by(MAX_READ_BYTES as usize) {
            let part = archive.read(key, from..size);
            tail.extend_from_slice(&part.with_context(|| format!("cannot read {key}"))?);
        }
        let tail = Bytes::from(tail);
        // The footer of a base grows with the number of its ranges.
        if let Some(needed) = footer_bytes(&tail)
            && needed > tail_bytes
            && needed <= size.min(MAX_FOOTER_BYTES)
        {
            return Self::open_with_tail(archive, key, size, needed);
        }
        let damaged = |reason| Damaged {
            key: key.to_owned(),
            reason,
        };
        let (body, json) = split_tail(&tail).ok_or_else(|| damaged("is damaged or cut off"))?;
        let is_incremental = matches!(tail.last(), Some(&(INCREMENTAL_FORMAT | PACKED_FORMAT)));
        ensure!(
            is_incremental || tail.last() == Some(&FORMAT),
            UnknownFormat(key.to_owned())
        );
        let footer: Footer =
            serde_json::from_slice(json).map_err(|_| damaged("has a malformed footer"))?;
        if footer.has_packs != (tail.last() == Some(&PACKED_FORMAT)) {
            return Err(damaged("has a damaged format byte").into());
        }
        if footer.key != key {
            return Err(damaged("was written under another name or for another timeline").into());
        }
        Ok(Self {
            archive: archive.clone(),
            footer: Footer {
                is_incremental,
                ..footer
            },
            digest: hex::encode(digest(&SHA256, json)),
            size,
            unread_bytes: start,
            body_tail: tail.slice(..body.len()),
        })
    }

    /// Checks that this segment continues `previous`.
    pub(super) fn require_follows(&self, previous: &Object) -> anyhow::Result<()> {
        ensure!(
            self.footer.previous.as_ref() == Some(&previous.digest)
                && self.footer.after == previous.footer.through,
            "it does not continue {}: one of them is from another archive",
            previous.footer.key
        );
        Ok(())
    }

    /// Returns the body as it is stored.
    pub(super) fn body(&self) -> Box<dyn Read> {
        let (archive, name) = (self.archive.clone(), self.footer.key.clone());
        let end = self.unread_bytes;
        let reads = (0..end).step_by(MAX_READ_BYTES as usize).map(move |start| {
            let (archive, name) = (archive.clone(), name.clone());
            (MAX_READ_BYTES, move || archive.read(&name, start..end))
        });
        Box::new(BodyReader {
            parts: ReadAhead::new(reads),
            tail: Some(self.body_tail.clone()),
            sha256: self.footer.body_sha256.clone(),
            buffer: Bytes::new(),
            hash: Context::new(&SHA256),
        })
    }
}

/// Decrypts and decompresses the body of `object`.
pub(super) fn decode(object: &Object, key: Option<&Path>) -> anyhow::Result<Box<dyn Read>> {
    decode_body(object.body(), &object.footer, key)
}

/// Like [`decode`], for a caller that wraps the body.
pub(super) fn decode_body(
    body: impl Read + 'static,
    footer: &Footer,
    key: Option<&Path>,
) -> anyhow::Result<Box<dyn Read>> {
    key.map_or(Ok(()), check_key_file)?;
    let body = decrypt(body, key)?;
    if footer.is_incremental {
        return Ok(Box::new(zstd::Decoder::new(body)?));
    }
    Ok(Box::new(FrameDecoder::new(body)))
}

/// Checks that the file with the secret key exists, and can be read more than once.
pub(super) fn check_key_file(key: &Path) -> anyhow::Result<()> {
    if !is_standard(key) {
        key.metadata()
            .map_err(|error| FileError::new("read", key, error))?;
    }
    ensure!(
        key.is_file(),
        "--key must name a regular file, because it is read for each object"
    );
    Ok(())
}

/// Returns the size of the footer and the trailer, as the end of an object states it.
fn footer_bytes(tail: &[u8]) -> Option<u64> {
    let length = tail.last_chunk::<TRAILER_BYTES>()?.first_chunk::<4>()?;
    Some(u64::from(u32::from_le_bytes(*length)) + TRAILER_BYTES as u64)
}

/// Splits the end of an object into the end of its body and its verified footer.
fn split_tail(tail: &[u8]) -> Option<(&[u8], &[u8])> {
    let (_format, rest) = tail.split_last()?;
    let (rest, hash) = rest.strip_suffix(MAGIC)?.split_last_chunk::<32>()?;
    let (rest, length) = rest.split_last_chunk::<4>()?;
    let (body, json) = rest.split_at(
        rest.len()
            .checked_sub(u32::from_le_bytes(*length) as usize)?,
    );
    (digest(&SHA256, json).as_ref() == hash.as_slice()).then_some((body, json))
}

impl Read for BodyReader {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        if self.buffer.is_empty() {
            let part = match self.parts.next() {
                Some(part) => part?,
                None => self.tail.take().unwrap_or_default(),
            };
            self.hash.update(&part);
            if self.tail.is_none() && hex::encode(self.hash.clone().finish()) != self.sha256 {
                let reason = "it is damaged: its SHA-256 has changed";
                return Err(io::Error::new(io::ErrorKind::InvalidData, reason));
            }
            self.buffer = part;
        }
        let length = out.len().min(self.buffer.len());
        out[..length].copy_from_slice(&self.buffer.split_to(length));
        Ok(length)
    }
}

impl Write for HashingWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let length = self.out.write(bytes)?;
        self.hash.update(&bytes[..length]);
        Ok(length)
    }

    /// Does nothing: the store syncs the object once it is complete.
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
