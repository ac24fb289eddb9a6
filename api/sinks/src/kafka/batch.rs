//! Record batches in Kafka's format 2, and the partition of a key.

use bytes::Bytes;
use roost_model::headers::headers;
use roost_model::kafka::batch::{BatchHeader, HEADER_BYTES, put_field, put_varint, varint_len};
use roost_model::routing::RoutedMessage;
use roost_model::{HubName, SequenceNumber, Timestamp};

use super::protocol::ProducerId;

/// The most that [`Batch::push`] adds to the bytes of a record's fields.
pub(super) const MAX_RECORD_PREFIX_BYTES: usize = 10;

/// Records for one partition, which the leader stores or refuses as a whole.
#[derive(Debug, Default)]
pub(super) struct Batch {
    pub(super) messages: Vec<SequenceNumber>,
    records: Vec<u8>,
    /// Whether a leader may have stored the batch. If so, it is only ever sent again unchanged.
    pub(super) is_in_doubt: bool,
    /// How many requests with this batch have ended without a response.
    pub(super) unanswered: usize,
}

/// Replaces the content of `out` with a record's key, value and headers.
pub(super) fn encode_fields(out: &mut Vec<u8>, hub: &HubName, message: &RoutedMessage) {
    out.clear();
    put_field(out, message.sender.device.as_str().as_bytes());
    put_field(out, &message.event.body);
    let headers = headers(hub, message);
    put_varint(out, headers.len());
    for (name, value) in &headers {
        put_field(out, name.as_bytes());
        put_field(out, value.as_bytes());
    }
}

impl Batch {
    /// Returns whether the batch needs a request of its own, because a broker closes the connection if a request is too
    /// large. One closed connection is routine.
    pub(super) fn needs_own_request(&self) -> bool {
        self.unanswered >= 2
    }

    /// Returns the size that counts toward the topic's `max.message.bytes`.
    pub(super) fn size(&self) -> usize {
        HEADER_BYTES + self.records.len()
    }

    /// Adds a record whose `fields` come from [`encode_fields`]. A batch has fewer than a million records.
    pub(super) fn push(&mut self, message: SequenceNumber, fields: &[u8]) {
        let index = self.messages.len();
        put_varint(&mut self.records, 2 + varint_len(index) + fields.len());
        self.records.extend_from_slice(&[0, 0]); // No attributes, and the batch's timestamp.
        put_varint(&mut self.records, index);
        self.records.extend_from_slice(fields);
        self.messages.push(message);
    }

    /// Encodes the batch. The leader recognizes a duplicate by `producer`, `sequence` and the number of records.
    pub(super) fn encode(&self, producer: ProducerId, sequence: i32, now: Timestamp) -> Bytes {
        let header = BatchHeader {
            // The leader assigns the offsets.
            base_offset: 0,
            time: now.0.cast_signed(),
            count: self.messages.len(),
            producer: Some((producer.id, producer.epoch, sequence)),
        };
        let mut out = [&[0; HEADER_BYTES][..], &self.records].concat();
        header.write(&mut out);
        out.into()
    }
}

/// Returns the partition that Kafka's Java producer chooses for `key`.
pub(super) fn partition_of(key: &[u8], partitions: i32) -> i32 {
    (murmur2(key) as i32 & i32::MAX) % partitions
}

/// MurmurHash2 with Kafka's seed.
fn murmur2(bytes: &[u8]) -> u32 {
    const SEED: u32 = 0x9747_b28c;
    const MULTIPLIER: u32 = 0x5bd1_e995;
    let (words, tail) = bytes.as_chunks::<4>();
    let mut hash = SEED ^ bytes.len() as u32;
    for word in words {
        let word = u32::from_le_bytes(*word).wrapping_mul(MULTIPLIER);
        hash = hash.wrapping_mul(MULTIPLIER) ^ (word ^ (word >> 24)).wrapping_mul(MULTIPLIER);
    }
    if !tail.is_empty() {
        let mut word = [0; 4];
        word[..tail.len()].copy_from_slice(tail);
        hash = (hash ^ u32::from_le_bytes(word)).wrapping_mul(MULTIPLIER);
    }
    hash = (hash ^ (hash >> 13)).wrapping_mul(MULTIPLIER);
    hash ^ (hash >> 15)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_have_the_hashes_of_the_java_producer() {
        let keys = ["pump", "pump-", "pump-1", "pump-12"];
        let hashes = keys.map(|key| murmur2(key.as_bytes()) as i32);
        assert_eq!(hashes, [-936791951, -647299194, 1499559775, 1232952422]);
    }

    #[test]
    fn each_record_states_its_own_length() {
        let mut batch = Batch::default();
        for index in 0..9000 {
            let start = batch.records.len();
            batch.push(SequenceNumber(index), b"fields");
            let length = batch.records.len() - start - 1;
            assert_eq!(usize::from(batch.records[start]), length << 1);
        }
        let producer = ProducerId { id: 1, epoch: 0 };
        assert_eq!(batch.encode(producer, 0, Timestamp(1)).len(), batch.size());
    }
}
