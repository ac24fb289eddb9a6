//! Checks record batches against an independent decoder.

use bytes::Bytes;
use kafka_protocol::records::{RecordBatchDecoder, TimestampType};
use roost_model::headers::RecordFields;
use roost_model::kafka::batch::BatchWriter;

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
