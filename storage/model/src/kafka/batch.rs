//! Writes Kafka's record batches, for routes and for readers: uncompressed, with magic 2.
//!
//! Source: Apache Kafka's documentation, "Message Format".

use bytes::{BufMut as _, Bytes};

use crate::headers::RecordFields;

/// The size of a batch without records.
pub const HEADER_BYTES: usize = 61;
/// The batch's length counts the bytes from here on.
const LENGTH_END: usize = 12;
/// The checksum covers the bytes from here on.
const CRC_END: usize = 21;
const MAGIC: i8 = 2;
/// The attribute for timestamps that the broker assigned.
const LOG_APPEND_TIME: i16 = 1 << 3;

/// The header of a batch whose records are consecutive, and have the same time.
#[derive(Debug, Clone, Copy)]
pub struct BatchHeader {
    pub base_offset: i64,
    pub time: i64,
    pub count: usize,
    /// The id, epoch and sequence number of the producer. Without one, the time counts as assigned by the broker.
    pub producer: Option<(i64, i16, i32)>,
}

/// Writes one batch for each run of consecutive events with the same enqueued time.
#[derive(Debug)]
pub struct BatchWriter {
    out: Vec<u8>,
    limit: usize,
    /// The last batch and its position in the output. Its header is not written yet.
    open: Option<(BatchHeader, usize)>,
}

impl BatchHeader {
    /// Overwrites the first [`HEADER_BYTES`] of `batch`, which its records must already follow.
    pub fn write(self, batch: &mut [u8]) {
        let length = batch.len() - LENGTH_END;
        let (mut front, checked) = batch.split_at_mut(CRC_END);
        let mut header = &mut *checked;
        header.put_i16(self.producer.map_or(LOG_APPEND_TIME, |_| 0));
        // The last offset's delta, and the first and the greatest timestamp.
        header.put_i32(self.count.saturating_sub(1) as i32);
        header.put_i64(self.time);
        header.put_i64(self.time);
        let (id, epoch, sequence) = self.producer.unwrap_or((-1, -1, -1));
        header.put_i64(id);
        header.put_i16(epoch);
        header.put_i32(sequence);
        header.put_i32(self.count as i32);

        front.put_i64(self.base_offset);
        front.put_i32(length as i32);
        // No leader epoch.
        front.put_i32(-1);
        front.put_i8(MAGIC);
        front.put_u32(crc32c::crc32c(checked));
    }
}

impl BatchWriter {
    /// Creates a writer of up to `limit` bytes. Only the first record may exceed that.
    pub fn new(limit: usize, expected_bytes: usize) -> Self {
        Self {
            out: Vec::with_capacity(expected_bytes.min(limit)),
            limit,
            open: None,
        }
    }

    /// Appends a record, or returns `false` if it does not fit.
    pub fn push(&mut self, offset: i64, time: i64, record: &RecordFields<'_>) -> bool {
        let delta = match &self.open {
            Some((batch, _))
                if batch.time == time && batch.base_offset + batch.count as i64 == offset =>
            {
                batch.count
            }
            _ => 0,
        };
        let mut length = 2 + varint_len(delta) + varint_len(record.headers.len());
        length += field_len(record.device.len()) + field_len(record.body.len());
        for (name, value) in &record.headers {
            length += field_len(name.len()) + field_len(value.len());
        }
        let header = if delta == 0 { HEADER_BYTES } else { 0 };
        if !self.out.is_empty() && self.out.len() + header + field_len(length) > self.limit {
            return false;
        }
        self.out.reserve(header + field_len(length));
        match &mut self.open {
            Some((batch, _)) if delta > 0 => batch.count += 1,
            _ => self.begin_batch(offset, time, 1),
        }
        let out = &mut self.out;
        put_varint(out, length);
        // The attributes and the timestamp's delta.
        out.extend_from_slice(&[0, 0]);
        put_varint(out, delta);
        put_field(out, record.device.as_bytes());
        put_field(out, record.body);
        put_varint(out, record.headers.len());
        for (name, value) in &record.headers {
            put_field(out, name.as_bytes());
            put_field(out, value.as_bytes());
        }
        true
    }

    /// Appends a batch without records, which moves a client past `offset`.
    pub fn push_empty(&mut self, offset: i64) {
        self.begin_batch(offset, -1, 0);
    }

    pub fn finish(mut self) -> Bytes {
        self.end_batch();
        // Shrinking may copy, so a little spare capacity stays.
        self.out.shrink_to(self.out.len() + self.out.len() / 8);
        self.out.into()
    }

    fn begin_batch(&mut self, base_offset: i64, time: i64, count: usize) {
        self.end_batch();
        let start = self.out.len();
        self.out.extend_from_slice(&[0; HEADER_BYTES]);
        let header = BatchHeader {
            base_offset,
            time,
            count,
            producer: None,
        };
        self.open = Some((header, start));
    }

    fn end_batch(&mut self) {
        if let Some((header, start)) = self.open.take() {
            header.write(&mut self.out[start..]);
        }
    }
}

/// Appends a zigzag varint.
pub fn put_varint(out: &mut Vec<u8>, value: usize) {
    let mut rest = value << 1;
    while rest >= 0x80 {
        out.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    out.push(rest as u8);
}

/// Appends `bytes`, preceded by their length.
pub fn put_field(out: &mut Vec<u8>, bytes: &[u8]) {
    put_varint(out, bytes.len());
    out.extend_from_slice(bytes);
}

/// Returns how many bytes [`put_varint`] appends.
pub fn varint_len(value: usize) -> usize {
    if value < 0x40 {
        1
    } else {
        (value << 1).ilog2() as usize / 7 + 1
    }
}

fn field_len(length: usize) -> usize {
    varint_len(length) + length
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn varints_are_zigzag_encoded() {
        let mut out = Vec::new();
        for value in [0, 1, 63, 64, 8192] {
            put_varint(&mut out, value);
        }
        assert_eq!(out, [0, 2, 0x7e, 0x80, 1, 0x80, 0x80, 1]);
    }
}
