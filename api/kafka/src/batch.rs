//! Writes record batches: uncompressed, with magic 2. The encoder of kafka-protocol cannot set the timestamp type.
//!
//! Source: Apache Kafka's documentation, "Message Format".

use bytes::{BufMut as _, Bytes};
use roost_model::headers::RecordFields;

const HEADER_BYTES: usize = 61;
/// The batch's length counts the bytes from here on.
const LENGTH_END: usize = 12;
/// The checksum covers the bytes from here on.
const CRC_END: usize = 21;
const MAGIC: i8 = 2;
/// The attribute for timestamps that the broker assigned.
const LOG_APPEND_TIME: i16 = 1 << 3;

/// Writes one batch for each run of consecutive events with the same enqueued time.
pub(crate) struct BatchWriter {
    out: Vec<u8>,
    limit: usize,
    open: Option<Batch>,
}

/// A batch whose header is not written yet.
#[derive(Clone, Copy)]
struct Batch {
    /// Its position in the output.
    start: usize,
    base_offset: i64,
    time: i64,
    count: usize,
}

impl BatchWriter {
    /// Creates a writer of up to `limit` bytes. Only the first record may exceed that.
    pub(crate) fn new(limit: usize, expected_bytes: usize) -> Self {
        Self {
            out: Vec::with_capacity(expected_bytes.min(limit)),
            limit,
            open: None,
        }
    }

    /// Appends a record, or returns `false` if it does not fit.
    pub(crate) fn push(&mut self, offset: i64, time: i64, record: &RecordFields<'_>) -> bool {
        let delta = match &self.open {
            Some(batch)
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
            Some(batch) if delta > 0 => batch.count += 1,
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
    pub(crate) fn push_empty(&mut self, offset: i64) {
        self.begin_batch(offset, -1, 0);
    }

    pub(crate) fn finish(mut self) -> Bytes {
        self.end_batch();
        // Shrinking may copy, so a little spare capacity stays.
        self.out.shrink_to(self.out.len() + self.out.len() / 8);
        self.out.into()
    }

    fn begin_batch(&mut self, base_offset: i64, time: i64, count: usize) {
        self.end_batch();
        let start = self.out.len();
        self.out.extend_from_slice(&[0; HEADER_BYTES]);
        self.open = Some(Batch {
            start,
            base_offset,
            time,
            count,
        });
    }

    fn end_batch(&mut self) {
        let Some(batch) = self.open.take() else {
            return;
        };
        let length = self.out.len() - batch.start - LENGTH_END;
        let (mut front, checked) = self.out[batch.start..].split_at_mut(CRC_END);
        let mut header = &mut *checked;
        header.put_i16(LOG_APPEND_TIME);
        // The last offset's delta, and the first and the greatest timestamp.
        header.put_i32(batch.count.saturating_sub(1) as i32);
        header.put_i64(batch.time);
        header.put_i64(batch.time);
        // No producer id, producer epoch or base sequence.
        header.put_i64(-1);
        header.put_i16(-1);
        header.put_i32(-1);
        header.put_i32(batch.count as i32);

        front.put_i64(batch.base_offset);
        front.put_i32(length as i32);
        // No leader epoch.
        front.put_i32(-1);
        front.put_i8(MAGIC);
        front.put_u32(crc32c::crc32c(checked));
    }
}

/// Appends a zigzag varint.
fn put_varint(out: &mut Vec<u8>, value: usize) {
    let mut rest = value << 1;
    while rest >= 0x80 {
        out.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    out.push(rest as u8);
}

fn put_field(out: &mut Vec<u8>, bytes: &[u8]) {
    put_varint(out, bytes.len());
    out.extend_from_slice(bytes);
}

fn varint_len(value: usize) -> usize {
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
    use kafka_protocol::records::{RecordBatchDecoder, TimestampType};

    use super::*;

    fn record(body: &[u8]) -> RecordFields<'_> {
        RecordFields {
            device: "pump",
            body,
            headers: vec![("unit", "°C")],
        }
    }

    #[test]
    fn records_of_every_size_are_decoded_by_another_codec() {
        let sizes = (0..70).chain([8191, 8192, 1 << 20]);
        let bodies: Vec<Vec<u8>> = sizes.map(|size| vec![1; size]).collect();
        let mut writer = BatchWriter::new(usize::MAX, 0);
        for (offset, body) in (5..).zip(&bodies) {
            assert!(writer.push(offset, 1000, &record(body)));
        }
        let records = RecordBatchDecoder::decode(&mut writer.finish())
            .unwrap()
            .records;
        assert_eq!(records.len(), bodies.len());
        for ((offset, body), decoded) in (5_i64..).zip(bodies).zip(records) {
            assert_eq!((decoded.offset, decoded.timestamp), (offset, 1000));
            assert_eq!(decoded.timestamp_type, TimestampType::LogAppend);
            assert_eq!(decoded.key.unwrap(), "pump");
            assert_eq!(decoded.value.unwrap(), body);
            let (name, value) = decoded.headers.into_iter().next().unwrap();
            assert_eq!((name.as_str(), value), ("unit", Some(Bytes::from("°C"))));
        }
    }

    #[test]
    fn a_batch_ends_at_a_gap_or_another_time() {
        let mut writer = BatchWriter::new(usize::MAX, 0);
        for (offset, time) in [(0, 1), (1, 1), (2, 2), (1 << 40, 2)] {
            assert!(writer.push(offset, time, &record(b"")));
        }
        writer.push_empty(1 << 41);
        let batches = RecordBatchDecoder::decode_batch_info(&mut writer.finish()).unwrap();
        let batches: Vec<_> = batches
            .iter()
            .map(|batch| (batch.min_offset, batch.record_count))
            .collect();
        assert_eq!(batches, [(0, 2), (2, 1), (1 << 40, 1), (1 << 41, 0)]);
    }

    #[test]
    fn only_the_first_record_may_exceed_the_limit() {
        let write = |limit: usize| {
            let mut writer = BatchWriter::new(limit, 0);
            let count = (0..3)
                .take_while(|&offset| writer.push(offset, offset / 2, &record(b"1")))
                .count();
            (count, writer.finish().len())
        };
        let (_, all) = write(usize::MAX);
        assert_eq!([0, all - 1, all].map(|limit| write(limit).0), [1, 2, 3]);
    }
}
