//! The layout of a backup.
//!
//! ```text
//! backup = "roost-backup\n", u8 format (1 to 3), frames
//! frame  = u8 kind, u16 LE partition, u32 LE length, payload, u32 LE CRC-32C
//! ```
//!
//! Each checksum covers the header and payload of its frame and of all earlier ones, so a missing or reordered frame is
//! detected like a flipped bit. The last frame has the kind [`Kind::End`].
//!
//! In format 2, which is only read, each payload that is not empty is a zstd frame. Format 3 is the same, but its
//! events may be in packs, and its checksums start from 3 instead of 0.

use std::io::{self, ErrorKind, Read, Write};

use bytes::Bytes;
use crc32c::crc32c_append;
use roost_cluster::rpc::MAX_PAYLOAD;
use roost_model::PartitionId;
use roost_partition::compression::{compress, decompress};

pub(super) const MAGIC: &[u8; 13] = b"roost-backup\n";
const FORMAT: u8 = 1;
const PACKED_FORMAT: u8 = 3;

/// The type of a frame's payload. Numbers are never reused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// The hub's record.
    Hub = 1,
    /// A chunk of a partition's rows.
    Rows = 2,
    /// No payload. Discards the partition's rows so far, because the connection broke while they were read.
    Discard = 3,
    /// A page of a partition's events.
    Events = 4,
    /// End marker, without payload.
    End = 5,
    /// A [piece](roost_model::file::FilePiece) of one of a partition's files.
    Files = 6,
    /// A [page](roost_partition::LogPage) of a partition's log. Occurs only in the segments of an archive.
    Log = 7,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Frame {
    pub kind: Kind,
    /// Zero for kinds that do not belong to a partition.
    pub partition: PartitionId,
    pub payload: Bytes,
}

/// Why the input is not a complete backup.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FrameError {
    #[error(
        "it is not a Roost backup; unpack it if it is compressed, and give a file of `roost export` to `roost import`"
    )]
    Foreign,
    /// May also indicate damage, because no checksum covers the format byte.
    #[error(
        "it has the unknown format {0}: it is from a later release, or damaged; use that release, or take another backup"
    )]
    UnknownFormat(u8),
    #[error("it is cut off after byte {0}; take another backup")]
    CutOff(u64),
    #[error("it is damaged after byte {0}; take another backup")]
    Damaged(u64),
    #[error(transparent)]
    Io(io::Error),
}

#[derive(Debug)]
pub(crate) struct FrameWriter<W> {
    out: W,
    is_compressed: bool,
    checksum: u32,
}

#[derive(Debug)]
pub(crate) struct FrameReader<R> {
    input: R,
    is_compressed: bool,
    checksum: u32,
    /// The number of bytes verified so far.
    verified_bytes: u64,
}

impl Frame {
    pub(crate) const fn end() -> Self {
        Self {
            kind: Kind::End,
            partition: PartitionId(0),
            payload: Bytes::new(),
        }
    }
}

/// Makes a flipped bit that turns one compressed format into the other count as damage.
fn first_checksum(format: u8) -> u32 {
    if format == PACKED_FORMAT {
        format.into()
    } else {
        0
    }
}

// === impl FrameWriter ===

impl<W: Write> FrameWriter<W> {
    /// Starts a backup without compression.
    pub(crate) fn new(out: W) -> io::Result<Self> {
        Self::with_format(out, FORMAT)
    }

    pub(crate) fn compressed(out: W) -> io::Result<Self> {
        Self::with_format(out, PACKED_FORMAT)
    }

    fn with_format(mut out: W, format: u8) -> io::Result<Self> {
        out.write_all(MAGIC)?;
        out.write_all(&[format])?;
        Ok(Self {
            out,
            is_compressed: format != FORMAT,
            checksum: first_checksum(format),
        })
    }

    pub(crate) fn write(&mut self, frame: &Frame) -> io::Result<()> {
        let payload = if self.is_compressed && !frame.payload.is_empty() {
            compress(&frame.payload)?
        } else {
            frame.payload.clone()
        };
        let length = u32::try_from(payload.len()).map_err(io::Error::other)?;
        let header = [
            &[frame.kind as u8][..],
            &frame.partition.get().to_le_bytes(),
            &length.to_le_bytes(),
        ]
        .concat();
        self.checksum = crc32c_append(crc32c_append(self.checksum, &header), &payload);
        self.out.write_all(&header)?;
        self.out.write_all(&payload)?;
        self.out.write_all(&self.checksum.to_le_bytes())
    }
}

// === impl FrameReader ===

impl<R: Read> FrameReader<R> {
    pub(crate) fn new(input: R) -> Result<Self, FrameError> {
        let mut reader = Self {
            input,
            is_compressed: false,
            checksum: 0,
            verified_bytes: 0,
        };
        let [magic @ .., format] = reader.read_array::<{ MAGIC.len() + 1 }>()?;
        if magic != *MAGIC {
            return Err(FrameError::Foreign);
        }
        reader.is_compressed = format != FORMAT;
        reader.checksum = first_checksum(format);
        if !(FORMAT..=PACKED_FORMAT).contains(&format) {
            return Err(FrameError::UnknownFormat(format));
        }
        reader.verified_bytes = MAGIC.len() as u64 + 1;
        Ok(reader)
    }

    /// Returns the number of bytes verified so far.
    pub(crate) fn position(&self) -> u64 {
        self.verified_bytes
    }

    /// Returns the next frame, or `None` at the end marker.
    pub(crate) fn next(&mut self) -> Result<Option<Frame>, FrameError> {
        let header = self.read_array::<7>()?;
        let [kind, low, high, length @ ..] = header;
        let length = u32::from_le_bytes(length) as usize;
        let kinds = [
            Kind::Hub,
            Kind::Rows,
            Kind::Discard,
            Kind::Events,
            Kind::End,
            Kind::Files,
            Kind::Log,
        ];
        let kind = kinds.into_iter().find(|known| *known as u8 == kind);
        let kind = kind
            .filter(|_| length <= MAX_PAYLOAD)
            .ok_or(FrameError::Damaged(self.verified_bytes))?;
        let mut payload = vec![0; length];
        self.fill(&mut payload)?;
        self.checksum = crc32c_append(crc32c_append(self.checksum, &header), &payload);
        let checksum = self.read_array()?;
        if u32::from_le_bytes(checksum) != self.checksum {
            return Err(FrameError::Damaged(self.verified_bytes));
        }
        let mut payload = Bytes::from(payload);
        if self.is_compressed && length > 0 {
            payload = decompress(&payload)
                .ok()
                .filter(|payload| payload.len() <= MAX_PAYLOAD)
                .ok_or(FrameError::Damaged(self.verified_bytes))?;
        }
        self.verified_bytes += (header.len() + length + checksum.len()) as u64;
        if kind == Kind::End {
            return match self.input.read(&mut [0]) {
                Ok(0) => Ok(None),
                _ => Err(FrameError::Damaged(self.verified_bytes)),
            };
        }
        Ok(Some(Frame {
            kind,
            partition: PartitionId(u16::from_le_bytes([low, high])),
            payload,
        }))
    }

    fn read_array<const N: usize>(&mut self) -> Result<[u8; N], FrameError> {
        let mut bytes = [0; N];
        self.fill(&mut bytes).map(|()| bytes)
    }

    fn fill(&mut self, bytes: &mut [u8]) -> Result<(), FrameError> {
        self.input
            .read_exact(bytes)
            .map_err(|error| match error.kind() {
                ErrorKind::UnexpectedEof => FrameError::CutOff(self.verified_bytes),
                // Decryption cannot tell a block that is cut off from one that was changed.
                ErrorKind::InvalidData => FrameError::Io(io::Error::other(format!(
                    "it is damaged or cut off after byte {}; take another backup",
                    self.verified_bytes
                ))),
                _ => FrameError::Io(error),
            })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame(kind: Kind, payload: &'static [u8]) -> Frame {
        Frame {
            kind,
            partition: PartitionId(3),
            payload: Bytes::from_static(payload),
        }
    }

    fn sample_backup() -> Vec<u8> {
        let mut bytes = Vec::new();
        let mut writer = FrameWriter::new(&mut bytes).unwrap();
        for frame in [
            frame(Kind::Rows, b"one"),
            frame(Kind::Events, b"two"),
            frame(Kind::End, b""),
        ] {
            writer.write(&frame).unwrap();
        }
        bytes
    }

    fn read(bytes: &[u8]) -> Result<Vec<Frame>, FrameError> {
        let mut reader = FrameReader::new(bytes)?;
        std::iter::from_fn(|| reader.next().transpose()).collect()
    }

    #[test]
    fn frames_round_trip() {
        assert!(sample_backup().starts_with(b"roost-backup\n\x01\x02\x03\0\x03\0\0\0one"));
        assert_eq!(
            read(&sample_backup()).unwrap(),
            [frame(Kind::Rows, b"one"), frame(Kind::Events, b"two")]
        );
    }

    #[test]
    fn compressed_frames_round_trip_and_every_bit_flip_is_detected() {
        let frames = [frame(Kind::Events, &[7; 9000]), frame(Kind::Discard, b"")];
        for format in [2, 3] {
            let mut bytes = Vec::new();
            let mut writer = FrameWriter::with_format(&mut bytes, format).unwrap();
            for frame in &frames {
                writer.write(frame).unwrap();
            }
            writer.write(&Frame::end()).unwrap();
            assert!(bytes[MAGIC.len()] == format && bytes.len() < 200);
            assert_eq!(read(&bytes).unwrap(), frames);
            for bit in 0..bytes.len() * 8 {
                let mut changed = bytes.clone();
                changed[bit / 8] ^= 1 << (bit % 8);
                assert!(read(&changed).is_err(), "bit {bit}");
            }
        }
    }

    #[test]
    fn every_truncation_and_bit_flip_is_detected() {
        let intact = sample_backup();
        for length in 0..intact.len() {
            assert!(
                matches!(read(&intact[..length]), Err(FrameError::CutOff(_))),
                "{length}"
            );
        }
        for bit in 0..intact.len() * 8 {
            let mut changed = intact.clone();
            changed[bit / 8] ^= 1 << (bit % 8);
            assert!(read(&changed).is_err(), "bit {bit}");
        }
    }

    #[test]
    fn missing_swapped_or_trailing_frames_are_reported_as_damage() {
        let intact = sample_backup();
        let prefix = &intact[..14];
        let one = &intact[14..28];
        let two = &intact[28..42];
        let end = &intact[42..];
        for parts in [
            &[prefix, two, end][..],
            &[prefix, two, one, end],
            &[prefix, one, end],
            &[&intact, one],
        ] {
            assert!(matches!(read(&parts.concat()), Err(FrameError::Damaged(_))));
        }
    }

    #[test]
    fn an_unknown_format_is_distinguished_from_a_foreign_file() {
        for format in [0, 4, 129] {
            let mut changed = sample_backup();
            changed[MAGIC.len()] = format;
            let message = read(&changed).unwrap_err().to_string();
            assert!(
                message.contains("from a later release, or damaged"),
                "{message}"
            );
        }
        assert!(matches!(
            read(br#"{"id":"thermostat-1"}"#),
            Err(FrameError::Foreign)
        ));
    }
}
