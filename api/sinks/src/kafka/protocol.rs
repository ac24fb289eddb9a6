//! The requests that the producer and its test need, and their responses.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use bytes::BufMut as _;

use super::error::Code;
use super::topic::{Partition, Topic, TopicIdentity};
use super::wire::{Reader, Truncated, put_compact_string, put_sized, put_string};
use crate::dial::Server;

/// How long a leader waits for its in-sync replicas. It is shorter than the sink's timeout, so that the leader's more
/// specific error is reported.
const REPLICATION_TIMEOUT: Duration = Duration::from_secs(25);
const ALL_REPLICAS: i16 = -1;
const NULL: i16 = -1;
const FIRST_FLEXIBLE_METADATA: i16 = 9;
const NO_TAGS: u8 = 0;
const TOPIC_RESOURCE: u8 = 2;
const MIN_IN_SYNC_REPLICAS: &str = "min.insync.replicas";
/// The bit of the operation Write among a topic's authorized operations.
const WRITE: i32 = 1 << 4;

pub(super) trait Request: Sync {
    const NAME: &'static str;
    const KEY: i16;
    const VERSIONS: RangeInclusive<i16>;
    type Response;

    fn encode(&self, version: i16, out: &mut Vec<u8>);
    fn decode(version: i16, reader: &mut Reader<'_>) -> Result<Self::Response, Truncated>;
}

fn milliseconds(count: impl Into<i64>) -> Duration {
    Duration::from_millis(u64::try_from(count.into()).unwrap_or(0))
}

/// Asks for the versions that the broker supports, by request key.
pub(super) struct ApiVersions;

impl Request for ApiVersions {
    const NAME: &'static str = "ApiVersions";
    const KEY: i16 = 18;
    const VERSIONS: RangeInclusive<i16> = 0..=0;
    type Response = BTreeMap<i16, RangeInclusive<i16>>;

    fn encode(&self, _: i16, _: &mut Vec<u8>) {}

    fn decode(_: i16, reader: &mut Reader<'_>) -> Result<Self::Response, Truncated> {
        let _code = reader.i16()?;
        let versions = reader.array(|reader| Ok((reader.i16()?, reader.i16()?..=reader.i16()?)))?;
        Ok(BTreeMap::from_iter(versions))
    }
}

/// Selects a SASL mechanism. The response lists those that the listener offers.
pub(super) struct SaslHandshake(pub(super) &'static str);

impl Request for SaslHandshake {
    const NAME: &'static str = "SaslHandshake";
    const KEY: i16 = 17;
    const VERSIONS: RangeInclusive<i16> = 1..=1;
    type Response = (Code, Vec<String>);

    fn encode(&self, _: i16, out: &mut Vec<u8>) {
        put_string(out, self.0);
    }

    fn decode(_: i16, reader: &mut Reader<'_>) -> Result<Self::Response, Truncated> {
        Ok((Code(reader.i16()?), reader.array(Reader::string)?))
    }
}

/// Carries one message of a SASL exchange.
pub(super) struct SaslAuthenticate(pub(super) String);

pub(super) struct SaslResponse {
    pub(super) code: Code,
    pub(super) error: String,
    pub(super) challenge: String,
    /// How long the broker accepts requests under this login, if that is limited.
    pub(super) lifetime: Option<Duration>,
}

impl Request for SaslAuthenticate {
    const NAME: &'static str = "SaslAuthenticate";
    const KEY: i16 = 36;
    const VERSIONS: RangeInclusive<i16> = 0..=1;
    type Response = SaslResponse;

    fn encode(&self, _: i16, out: &mut Vec<u8>) {
        put_sized(out, |out| out.extend_from_slice(self.0.as_bytes()));
    }

    fn decode(version: i16, reader: &mut Reader<'_>) -> Result<SaslResponse, Truncated> {
        Ok(SaslResponse {
            code: Code(reader.i16()?),
            error: reader.string()?,
            challenge: String::from_utf8_lossy(reader.bytes()?).into_owned(),
            lifetime: match version {
                0 => None,
                _ => Some(milliseconds(reader.i64()?)).filter(|lifetime| !lifetime.is_zero()),
            },
        })
    }
}

/// Describes one topic, without creating it.
pub(super) struct Metadata<'a> {
    pub(super) topic: &'a str,
    pub(super) includes_rights: bool,
}

impl Request for Metadata<'_> {
    const NAME: &'static str = "Metadata";
    const KEY: i16 = 3;
    const VERSIONS: RangeInclusive<i16> = 1..=10;
    type Response = Topic;

    fn encode(&self, version: i16, out: &mut Vec<u8>) {
        if version >= FIRST_FLEXIBLE_METADATA {
            out.extend([NO_TAGS, 2]); // The end of the header, and an array of one topic.
            if version >= 10 {
                out.extend([0; 16]); // The topic is given by its name, not its id.
            }
            put_compact_string(out, self.topic);
            out.push(NO_TAGS);
        } else {
            out.put_i32(1);
            put_string(out, self.topic);
        }
        if version >= 4 {
            out.push(0); // Do not create the topic.
        }
        if version >= 8 {
            out.extend([0, u8::from(self.includes_rights)]); // Rights on the cluster, and on the topic.
        }
        if version >= FIRST_FLEXIBLE_METADATA {
            out.push(NO_TAGS);
        }
    }

    fn decode(version: i16, reader: &mut Reader<'_>) -> Result<Topic, Truncated> {
        reader.is_flexible = version >= FIRST_FLEXIBLE_METADATA;
        reader.skip_tags()?; // The end of the header.
        if version >= 3 {
            let _throttle_time = reader.i32()?;
        }
        let brokers = reader.array(|reader| {
            let id = reader.i32()?;
            let host = reader.string()?.trim_matches(['[', ']']).to_owned();
            let port = u16::try_from(reader.i32()?).unwrap_or(0);
            let _rack = reader.string()?;
            reader.skip_tags()?;
            Ok((id, Server { host, port }))
        })?;
        let cluster = match version {
            1 => String::new(),
            _ => reader.string()?,
        };
        let _controller = reader.i32()?;
        if reader.count()? < 1 {
            return Err(Truncated);
        }
        let code = Code(reader.i16()?);
        let _name = reader.string()?;
        let topic = if version >= 10 {
            reader.chunk()?
        } else {
            [0; 16]
        };
        reader.skip(1)?; // Whether the topic is internal.
        let partitions = reader.array(|reader| {
            let (_code, index) = (reader.i16()?, reader.i32()?);
            let partition = Partition {
                leader: reader.i32()?,
                leader_epoch: if version >= 7 { reader.i32()? } else { -1 },
                replicas: reader.array(|reader| reader.skip(4))?.len(),
                in_sync_replicas: reader.array(|reader| reader.skip(4))?.len(),
            };
            if version >= 5 {
                reader.array(|reader| reader.skip(4))?; // The offline replicas.
            }
            reader.skip_tags()?;
            Ok((index, partition))
        })?;
        let rights = if version >= 8 { reader.i32()? } else { 0 };
        Ok(Topic {
            code,
            identity: TopicIdentity { cluster, topic },
            brokers: BTreeMap::from_iter(brokers),
            partitions: BTreeMap::from_iter(partitions),
            may_write: (rights > 0).then_some(rights & WRITE != 0),
        })
    }
}

/// Reads a topic's `min.insync.replicas`. The response is `None` if the user lacks the right DescribeConfigs.
pub(super) struct MinInSyncReplicas<'a>(pub(super) &'a str);

impl Request for MinInSyncReplicas<'_> {
    const NAME: &'static str = "DescribeConfigs";
    const KEY: i16 = 32;
    const VERSIONS: RangeInclusive<i16> = 1..=2;
    type Response = Option<usize>;

    fn encode(&self, _: i16, out: &mut Vec<u8>) {
        out.put_i32(1);
        out.push(TOPIC_RESOURCE);
        put_string(out, self.0);
        out.put_i32(1);
        put_string(out, MIN_IN_SYNC_REPLICAS);
        out.push(0); // No synonyms.
    }

    fn decode(_: i16, reader: &mut Reader<'_>) -> Result<Option<usize>, Truncated> {
        reader.skip(10)?; // The throttle time, the number of resources, and the error code.
        let _error = reader.string()?;
        reader.skip(1)?; // The type of the resource.
        let _topic = reader.string()?;
        if reader.count()? < 1 || reader.string()? != MIN_IN_SYNC_REPLICAS {
            return Ok(None);
        }
        Ok(reader.string()?.parse().ok())
    }
}

/// Allocates an id for an idempotent producer.
pub(super) struct InitProducerId;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ProducerId {
    pub(super) id: i64,
    pub(super) epoch: i16,
}

impl Request for InitProducerId {
    const NAME: &'static str = "InitProducerId";
    const KEY: i16 = 22;
    const VERSIONS: RangeInclusive<i16> = 0..=1;
    type Response = (Code, ProducerId);

    fn encode(&self, _: i16, out: &mut Vec<u8>) {
        out.put_i16(NULL); // No transactional id, so the timeout that follows is not used.
        out.put_i32(i32::MAX);
    }

    fn decode(_: i16, reader: &mut Reader<'_>) -> Result<Self::Response, Truncated> {
        let _throttle_time = reader.i32()?;
        let code = Code(reader.i16()?);
        let (id, epoch) = (reader.i64()?, reader.i16()?);
        Ok((code, ProducerId { id, epoch }))
    }
}

/// Appends an encoded record batch to each of some partitions.
pub(super) struct Produce {
    pub(super) topic: String,
    pub(super) batches: Vec<(i32, Vec<u8>)>,
}

pub(super) struct ProduceResponse {
    /// The result of each partition, with the broker's explanation if there is one.
    pub(super) results: BTreeMap<i32, (Code, String)>,
    /// How long the broker ignores the connection because a quota is exceeded.
    pub(super) throttle_time: Duration,
}

impl Request for Produce {
    const NAME: &'static str = "Produce";
    const KEY: i16 = 0;
    const VERSIONS: RangeInclusive<i16> = 3..=8;
    type Response = ProduceResponse;

    fn encode(&self, _: i16, out: &mut Vec<u8>) {
        out.put_i16(NULL); // No transactional id.
        out.put_i16(ALL_REPLICAS);
        out.put_i32(REPLICATION_TIMEOUT.as_millis() as i32);
        out.put_i32(1);
        put_string(out, &self.topic);
        out.put_i32(self.batches.len() as i32);
        for (partition, batch) in &self.batches {
            out.put_i32(*partition);
            put_sized(out, |out| out.extend_from_slice(batch));
        }
    }

    fn decode(version: i16, reader: &mut Reader<'_>) -> Result<ProduceResponse, Truncated> {
        let topics = reader.array(|reader| {
            let _name = reader.string()?;
            reader.array(|reader| {
                let (partition, code) = (reader.i32()?, Code(reader.i16()?));
                // The base offset, the append time, and the log's start offset.
                reader.skip(if version >= 5 { 24 } else { 16 })?;
                let mut explanation = String::new();
                if version >= 8 {
                    let records = reader.array(|reader| reader.skip(4).and(reader.string()))?;
                    let summary = reader.string()?;
                    explanation = records.into_iter().next().unwrap_or(summary);
                }
                Ok((partition, (code, explanation)))
            })
        })?;
        Ok(ProduceResponse {
            results: topics.into_iter().flatten().collect(),
            throttle_time: milliseconds(reader.i32()?),
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    /// Returns a flexible response with one broker and one partition, and a tagged field after the broker.
    fn metadata(topic_id: u8) -> Vec<u8> {
        let broker = [
            &[2, 0, 0, 0, 1, 2, b'h', 0, 0, 0, 9, 0][..],
            &[1, 0, 2, 7, 7],
        ]
        .concat();
        let partition = [
            &[2, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1][..],
            &[0; 4],
            &[1, 1, 1, 0],
        ]
        .concat();
        let topic = [
            &[2, 0, 0, 2, b't'][..],
            &[topic_id; 16],
            &[0],
            &partition,
            &[0, 0, 0, 16],
        ]
        .concat();
        [&[0; 5][..], &broker, &[2, b'c', 0, 0, 0, 1], &topic].concat()
    }

    #[test]
    fn a_topic_that_was_created_again_is_recognized_by_its_id() {
        let [first, again, unknown] =
            [1, 2, 0].map(|id| Metadata::decode(10, &mut Reader::new(&metadata(id))).unwrap());
        assert_eq!(
            (first.brokers[&1].port, first.partitions[&0].leader),
            (9, 1)
        );
        assert_eq!(first.may_write, Some(true));
        assert!(first.identity.contradicts(&again.identity));
        assert!(!first.identity.contradicts(&first.identity));
        assert!(!first.identity.contradicts(&unknown.identity));
    }

    /// Checks in each version that a response is refused up to some length, and accepted from there on.
    fn check_prefixes<R: Request>(response: &[u8]) {
        for version in R::VERSIONS {
            let decodes =
                |end: usize| R::decode(version, &mut Reader::new(&response[..end])).is_ok();
            assert!(!decodes(0), "{} {version}", R::NAME);
            assert!(
                (0..=response.len()).map(decodes).is_sorted(),
                "{} {version}",
                R::NAME
            );
        }
    }

    proptest! {
        // Most bytes are small, so that lengths often fit and decoding reaches the later fields.
        #[test]
        fn arbitrary_responses_are_decoded_or_refused(
            response in vec(prop_oneof![8 => Just(0_u8), 3 => 1..3_u8, 1 => any::<u8>()], 0..80),
        ) {
            check_prefixes::<ApiVersions>(&response);
            check_prefixes::<SaslHandshake>(&response);
            check_prefixes::<SaslAuthenticate>(&response);
            check_prefixes::<Metadata<'_>>(&response);
            check_prefixes::<MinInSyncReplicas<'_>>(&response);
            check_prefixes::<InitProducerId>(&response);
            check_prefixes::<Produce>(&response);
        }

        #[test]
        fn truncated_metadata_is_refused_and_damage_causes_no_panic(
            index in 0..metadata(1).len(),
            byte in any::<u8>(),
        ) {
            let mut response = metadata(1);
            prop_assert!(Metadata::decode(10, &mut Reader::new(&response[..index])).is_err());
            response[index] = byte;
            check_prefixes::<Metadata<'_>>(&response);
        }

        #[test]
        fn only_a_complete_produce_response_confirms_a_batch(codes in vec(any::<i16>(), 1..4)) {
            let mut response = vec![0, 0, 0, 1, 0, 1, b't', 0, 0, 0, codes.len() as u8];
            for (partition, code) in (0..).zip(&codes) {
                response.put_i32(partition);
                response.put_i16(*code);
                response.put_bytes(0, 30);
            }
            response.put_i32(0);
            let decode = |end: usize| Produce::decode(8, &mut Reader::new(&response[..end]));
            prop_assert!((0..response.len()).all(|end| decode(end).is_err()));
            let results = decode(response.len()).unwrap().results;
            prop_assert_eq!(Vec::from_iter(results.values().map(|(code, _)| code.0)), codes);
        }
    }
}
