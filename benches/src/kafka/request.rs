//! Encodes requests, in versions that Kafka 4 accepts.

use bytes::Bytes;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{
    ListOffsetsRequest, MetadataRequest, ProduceRequest, RequestHeader, TopicName,
};
use kafka_protocol::protocol::{Encodable as _, Request};
use roost_model::kafka::batch::{BatchHeader, HEADER_BYTES, put_field, put_varint};

/// The version of every request. It has no tagged fields.
pub(super) const VERSION: i16 = 4;

const ACKS_ALL: i16 = -1;
const PRODUCE_TIMEOUT_MS: i32 = 30_000;
const LATEST_TIMESTAMP: i64 = -1;

/// Asks for the brokers and the topic's partitions, without creating the topic.
pub(super) fn metadata(topic: &str) -> anyhow::Result<Vec<u8>> {
    let topic = MetadataRequestTopic::default().with_name(Some(name(topic)));
    let request = MetadataRequest::default().with_allow_auto_topic_creation(false);
    frame(&request.with_topics(Some(vec![topic])))
}

/// Asks a partition's leader for its high watermark.
pub(super) fn latest_offset(topic: &str, partition: i32) -> anyhow::Result<Vec<u8>> {
    let partition = ListOffsetsPartition::default()
        .with_partition_index(partition)
        .with_timestamp(LATEST_TIMESTAMP);
    let topic = ListOffsetsTopic::default()
        .with_name(name(topic))
        .with_partitions(vec![partition]);
    let request = ListOffsetsRequest::default().with_replica_id((-1).into());
    frame(&request.with_topics(vec![topic]))
}

/// Appends a [`record_batch`] to a partition, with `acks=all`.
pub(super) fn produce(topic: &str, partition: i32, batch: Bytes) -> anyhow::Result<Vec<u8>> {
    let partition = PartitionProduceData::default()
        .with_index(partition)
        .with_records(Some(batch));
    let topic = TopicProduceData::default()
        .with_name(name(topic))
        .with_partition_data(vec![partition]);
    let request = ProduceRequest::default()
        .with_acks(ACKS_ALL)
        .with_timeout_ms(PRODUCE_TIMEOUT_MS);
    frame(&request.with_topic_data(vec![topic]))
}

/// Encodes `count` equal records without compression. The batch has no producer id, so it can be sent repeatedly.
pub(super) fn record_batch(key: &[u8], value: &[u8], count: usize, time: i64) -> Bytes {
    let mut batch = vec![0; HEADER_BYTES];
    for offset in 0..count {
        let mut record = vec![0, 0]; // attributes, timestampDelta
        put_varint(&mut record, offset);
        put_field(&mut record, key);
        put_field(&mut record, value);
        put_varint(&mut record, 0); // headers
        put_field(&mut batch, &record);
    }
    let header = BatchHeader {
        base_offset: 0,
        time,
        count,
        producer: Some((-1, -1, -1)),
    };
    header.write(&mut batch);
    batch.into()
}

fn name(topic: &str) -> TopicName {
    TopicName(topic.to_owned().into())
}

fn frame<R: Request>(request: &R) -> anyhow::Result<Vec<u8>> {
    let mut body = Vec::new();
    RequestHeader::default()
        .with_request_api_key(R::KEY)
        .with_request_api_version(VERSION)
        .with_client_id(Some("roost-load".into()))
        .encode(&mut body, R::header_version(VERSION))?;
    request.encode(&mut body, VERSION)?;
    Ok([&u32::try_from(body.len())?.to_be_bytes()[..], &body].concat())
}

#[cfg(test)]
mod tests {
    use kafka_protocol::records::RecordBatchDecoder;

    use super::*;

    #[test]
    fn a_batch_has_its_length_checksum_and_numbered_records() {
        let batch = RecordBatchDecoder::decode(&mut record_batch(b"k", &[7; 64], 2, 0)).unwrap();
        let records = batch.records.iter();
        let records = records.map(|record| (record.offset, record.value.as_deref()));
        let value = Some(&[7; 64][..]);
        assert_eq!(Vec::from_iter(records), [(0, value), (1, value)]);
    }
}
