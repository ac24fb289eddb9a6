//! Encodes a Fetch response of versions 4 to 11. The encoder of kafka-protocol would copy the record batches.

use bytes::{BufMut as _, Bytes, BytesMut};
use kafka_protocol::messages::fetch_request::FetchTopic;

use super::draft::Slot;
use crate::request::Header;
use crate::response::Response;

/// `slots` has one element for each partition of `topics`.
pub(super) fn encode(header: &Header, topics: &[FetchTopic], slots: Vec<Slot>) -> Response {
    let mut parts = Response::new();
    let mut out = BytesMut::new();
    out.put_i32(header.correlation_id);
    // No throttling.
    out.put_i32(0);
    if header.version >= 7 {
        // No error, and no fetch session.
        out.put_i16(0);
        out.put_i32(0);
    }
    out.put_i32(topics.len() as i32);
    let mut slots = slots.into_iter();
    for topic in topics {
        out.put_i16(topic.topic.len() as i16);
        out.put_slice(topic.topic.as_bytes());
        out.put_i32(topic.partitions.len() as i32);
        for (entry, slot) in topic.partitions.iter().zip(&mut slots) {
            out.put_i32(entry.partition);
            out.put_i16(slot.error.map_or(0, |error| error.kind().code()));
            out.put_i64(slot.high_watermark);
            // The last stable offset.
            out.put_i64(slot.high_watermark);
            if header.version >= 5 {
                out.put_i64(slot.log_start);
            }
            // No aborted transactions.
            out.put_i32(0);
            if header.version >= 11 {
                // No preferred replica.
                out.put_i32(-1);
            }
            out.put_i32(slot.batches.iter().map(Bytes::len).sum::<usize>() as i32);
            if !slot.batches.is_empty() {
                parts.push(out.split().freeze());
                parts.extend(slot.batches);
            }
        }
    }
    parts.push(out.freeze());
    parts
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::fetch_request::FetchPartition;
    use kafka_protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
    use kafka_protocol::messages::{ApiKey, FetchResponse, TopicName};

    use super::*;
    use crate::error::PartitionError;
    use crate::request::tests::headers;
    use crate::response;

    #[test]
    fn every_offered_version_matches_another_codec() {
        let name = TopicName("hub".into());
        let entry = FetchPartition::default().with_partition(2);
        let topic = FetchTopic::default()
            .with_topic(name.clone())
            .with_partitions(vec![entry]);
        let topics = [topic.clone(), topic];
        let slot = || Slot {
            batches: vec![Bytes::from("ab"), Bytes::from("c")],
            error: Some(PartitionError::Unknown),
            log_start: 4,
            high_watermark: 9,
            ..Slot::default()
        };
        let partition = PartitionData::default()
            .with_partition_index(2)
            .with_error_code(3)
            .with_log_start_offset(4)
            .with_high_watermark(9)
            .with_last_stable_offset(9)
            .with_records(Some(Bytes::from("abc")));
        let topic = FetchableTopicResponse::default()
            .with_topic(name)
            .with_partitions(vec![partition]);
        let body = FetchResponse::default().with_responses(vec![topic; 2]);
        for header in headers(ApiKey::Fetch) {
            let parts = encode(&header, &topics, vec![slot(), slot()]);
            let actual: Bytes = parts.into_iter().flatten().collect();
            assert_eq!(
                actual,
                response::encode(&header, &body).unwrap()[0],
                "{header:?}"
            );
        }
    }
}
