//! Rows of cloud-to-device messages.
//!
//! A row's *key suffix* is its key without the replica's prefix.
//!
//! ```text
//! identity key, 1                     QueueHeader: how many messages and dead letters there are
//! identity key, 2, sequence u64 BE    QueuedMessage: everything that changes
//! identity key, 3, sequence u64 BE    Event: the content, written once
//! identity key, 4, sequence u64 BE    DeadLetter; its content stays where it is
//! ```
//!
//! No id has a byte below 32, so the tags keep identities apart.

use bytes::Bytes;
use roost_model::{CodecError, DeadLetter, Event, QueuedMessage, codec};

use crate::error::PartitionError;

const VERSION: u8 = 1;

const HEADER: u8 = 1;
const MESSAGE: u8 = 2;
const CONTENT: u8 = 3;
const DEAD_LETTER: u8 = 4;

/// A message's sequence number: assigned in log order and never reused in its partition.
pub(crate) type Sequence = u64;

/// The counters of a queue. A queue without messages and dead letters has no row.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, bincode::Encode, bincode::Decode)]
pub(crate) struct QueueHeader {
    /// A lower bound on the sequence numbers of the queued messages.
    pub(crate) first: Sequence,
    /// The number of messages, including locked ones.
    pub(crate) depth: u32,
    /// A lower bound on the sequence numbers of the dead letters.
    pub(crate) first_dead: Sequence,
    pub(crate) dead: u32,
}

impl QueueHeader {
    pub(crate) fn is_empty(&self) -> bool {
        self.depth == 0 && self.dead == 0
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        codec::encode(VERSION, self)
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, PartitionError> {
        into_row(codec::decode(VERSION, bytes))
    }
}

pub(crate) fn header_suffix(identity_key: &[u8]) -> Vec<u8> {
    tagged_key(identity_key, HEADER)
}

pub(crate) fn message_suffix(identity_key: &[u8], sequence: Sequence) -> Vec<u8> {
    numbered_key(identity_key, MESSAGE, sequence)
}

pub(crate) fn content_suffix(identity_key: &[u8], sequence: Sequence) -> Vec<u8> {
    numbered_key(identity_key, CONTENT, sequence)
}

pub(crate) fn dead_letter_suffix(identity_key: &[u8], sequence: Sequence) -> Vec<u8> {
    numbered_key(identity_key, DEAD_LETTER, sequence)
}

/// Returns the range of key suffixes for an identity's messages, starting at sequence number `first`.
pub(crate) fn messages_from(identity_key: &[u8], first: Sequence) -> (Vec<u8>, Vec<u8>) {
    let to = tagged_key(identity_key, MESSAGE + 1);
    (message_suffix(identity_key, first), to)
}

/// Returns the range of key suffixes for an identity's dead letters, starting at sequence number `first`.
pub(crate) fn dead_letters_from(identity_key: &[u8], first: Sequence) -> (Vec<u8>, Vec<u8>) {
    let to = tagged_key(identity_key, DEAD_LETTER + 1);
    (dead_letter_suffix(identity_key, first), to)
}

/// Returns the number at the end of a key suffix.
pub(crate) fn sequence_of(suffix: &[u8]) -> Result<Sequence, PartitionError> {
    suffix
        .last_chunk()
        .map(|bytes| u64::from_be_bytes(*bytes))
        .ok_or_else(|| PartitionError::row("queue", "a key is missing its number"))
}

/// Splits a key suffix into the identity's key and the row's kind. Used by code that scans the whole table.
pub(crate) fn split_suffix(suffix: &[u8]) -> Option<(&[u8], RowKind)> {
    let at = suffix
        .iter()
        .position(|byte| (HEADER..=DEAD_LETTER).contains(byte))?;
    let (identity, rest) = suffix.split_at(at);
    let (tag, number) = rest.split_first()?;
    let number = || Some(u64::from_be_bytes(number.try_into().ok()?));
    let kind = match *tag {
        HEADER => RowKind::Header,
        MESSAGE => RowKind::Message(number()?),
        CONTENT => RowKind::Content(number()?),
        _ => RowKind::DeadLetter(number()?),
    };
    Some((identity, kind))
}

/// The kinds of rows in the table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RowKind {
    Header,
    Message(Sequence),
    Content(Sequence),
    DeadLetter(Sequence),
}

pub(crate) fn encode_message(message: &QueuedMessage) -> Vec<u8> {
    codec::encode(VERSION, message)
}

pub(crate) fn decode_message(bytes: &[u8]) -> Result<QueuedMessage, PartitionError> {
    into_row(codec::decode(VERSION, bytes))
}

/// Encodes content for both the operation and the stored row.
pub(crate) fn encode_content(content: &Event) -> Vec<u8> {
    codec::encode(VERSION, content)
}

pub(crate) fn decode_content(bytes: &Bytes) -> Result<Event, PartitionError> {
    into_row(codec::decode(VERSION, bytes))
}

pub(crate) fn encode_dead_letter(letter: &DeadLetter) -> Vec<u8> {
    codec::encode(VERSION, letter)
}

pub(crate) fn decode_dead_letter(bytes: &[u8]) -> Result<DeadLetter, PartitionError> {
    into_row(codec::decode(VERSION, bytes))
}

fn tagged_key(identity_key: &[u8], tag: u8) -> Vec<u8> {
    let mut suffix = Vec::with_capacity(identity_key.len() + 9);
    suffix.extend_from_slice(identity_key);
    suffix.push(tag);
    suffix
}

fn numbered_key(identity_key: &[u8], tag: u8, sequence: Sequence) -> Vec<u8> {
    let mut suffix = tagged_key(identity_key, tag);
    suffix.extend_from_slice(&sequence.to_be_bytes());
    suffix
}

fn into_row<T>(result: Result<(u8, T), CodecError>) -> Result<T, PartitionError> {
    result
        .map(|(_, value)| value)
        .map_err(|error| PartitionError::row("queue", error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_range_covers_only_one_identitys_messages() {
        let key = b"dev".as_slice();
        let (from, to) = messages_from(key, 3);
        for (suffix, inside) in [
            (message_suffix(key, 2), false),
            (message_suffix(key, 3), true),
            (message_suffix(key, 256), true),
            (message_suffix(b"dev\0m", 3), false),
            (message_suffix(b"dev1", 3), false),
            (content_suffix(key, 3), false),
            (dead_letter_suffix(key, 3), false),
            (header_suffix(key), false),
        ] {
            assert_eq!((&from..&to).contains(&&suffix), inside, "{suffix:?}");
        }
        assert_eq!(sequence_of(&message_suffix(key, 256)).unwrap(), 256);
        assert!(sequence_of(b"short").is_err());
    }

    #[test]
    fn a_key_suffix_splits_into_identity_and_kind() {
        let key = b"dev\0mod".as_slice();
        let table = [
            (header_suffix(key), RowKind::Header),
            (message_suffix(key, 1), RowKind::Message(1)),
            (content_suffix(key, 2), RowKind::Content(2)),
            (dead_letter_suffix(key, 3), RowKind::DeadLetter(3)),
        ];
        for (suffix, kind) in table {
            assert_eq!(split_suffix(&suffix), Some((key, kind)));
        }
        assert_eq!(split_suffix(b"dev"), None);
        assert_eq!(split_suffix(b"dev\x02"), None);
    }
}
