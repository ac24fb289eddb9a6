//! The requests that the producer and its test need, and their responses.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{self, RequestHeader, ResponseHeader, TopicName};
use kafka_protocol::protocol::{
    self, Decodable as _, Encodable as _, HeaderVersion as _, StrBytes,
};

use super::error::Code;
use super::topic::{Partition, Topic, TopicIdentity};
use crate::dial::Server;

/// How long a leader waits for its in-sync replicas. It is shorter than the sink's timeout, so that the leader's more
/// specific error is reported.
const REPLICATION_TIMEOUT: Duration = Duration::from_secs(25);
const ALL_REPLICAS: i16 = -1;
const TOPIC_RESOURCE: i8 = 2;
const MIN_IN_SYNC_REPLICAS: &str = "min.insync.replicas";
/// The bit of the operation Write among a topic's authorized operations.
const WRITE: i32 = 1 << 4;

type ResponseMessage<R> = <<R as Request>::Message as protocol::Request>::Response;

pub(super) trait Request: Sync {
    const NAME: &'static str;
    const KEY: i16 = <Self::Message as protocol::Request>::KEY;
    const VERSIONS: RangeInclusive<i16>;
    type Message: protocol::Request;
    type Response;

    fn message(&self, version: i16) -> Self::Message;

    /// Returns `None` if the message lacks what was requested.
    fn response(message: ResponseMessage<Self>) -> Option<Self::Response>;

    /// Corrects a response, with its header, in which a broker is known to deviate from the protocol.
    fn repair(_frame: &mut [u8]) {}

    /// Returns the request with its length and header, or `None` if a field does not fit its type.
    fn encode(&self, version: i16, correlation_id: i32, client_id: &str) -> Option<Vec<u8>> {
        let header = RequestHeader::default()
            .with_request_api_key(Self::KEY)
            .with_request_api_version(version)
            .with_correlation_id(correlation_id)
            .with_client_id(Some(text(client_id)));
        let mut frame = vec![0; 4];
        let header_version = Self::Message::header_version(version);
        header.encode(&mut frame, header_version).ok()?;
        self.message(version).encode(&mut frame, version).ok()?;
        let length = i32::try_from(frame.len() - 4).ok()?;
        frame[..4].copy_from_slice(&length.to_be_bytes());
        Some(frame)
    }

    /// Returns `None` if the response is malformed, or belongs to another request.
    fn decode(version: i16, correlation_id: i32, mut frame: Vec<u8>) -> Option<Self::Response> {
        Self::repair(&mut frame);
        let mut frame = Bytes::from(frame);
        let header_version = ResponseMessage::<Self>::header_version(version);
        let header = ResponseHeader::decode(&mut frame, header_version).ok()?;
        let message = ResponseMessage::<Self>::decode(&mut frame, version).ok()?;
        Self::response(message).filter(|_| header.correlation_id == correlation_id)
    }
}

fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

fn or_empty(text: Option<StrBytes>) -> String {
    text.unwrap_or_default().to_string()
}

fn milliseconds(count: impl Into<i64>) -> Duration {
    Duration::from_millis(u64::try_from(count.into()).unwrap_or(0))
}

/// Asks for the versions that the broker supports, by request key.
pub(super) struct ApiVersions;

impl Request for ApiVersions {
    const NAME: &'static str = "ApiVersions";
    const VERSIONS: RangeInclusive<i16> = 0..=0;
    type Message = messages::ApiVersionsRequest;
    type Response = BTreeMap<i16, RangeInclusive<i16>>;

    fn message(&self, _: i16) -> Self::Message {
        Self::Message::default()
    }

    fn response(message: messages::ApiVersionsResponse) -> Option<Self::Response> {
        let apis = message.api_keys.iter();
        let versions = apis.map(|api| (api.api_key, api.min_version..=api.max_version));
        Some(versions.collect())
    }
}

/// Selects a SASL mechanism. The response lists those that the listener offers.
pub(super) struct SaslHandshake(pub(super) &'static str);

impl Request for SaslHandshake {
    const NAME: &'static str = "SaslHandshake";
    const VERSIONS: RangeInclusive<i16> = 1..=1;
    type Message = messages::SaslHandshakeRequest;
    type Response = (Code, Vec<String>);

    fn message(&self, _: i16) -> Self::Message {
        Self::Message::default().with_mechanism(self.0.into())
    }

    fn response(message: messages::SaslHandshakeResponse) -> Option<Self::Response> {
        let mechanisms = message.mechanisms.iter().map(ToString::to_string);
        Some((Code(message.error_code), mechanisms.collect()))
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
    const VERSIONS: RangeInclusive<i16> = 0..=1;
    type Message = messages::SaslAuthenticateRequest;
    type Response = SaslResponse;

    fn message(&self, _: i16) -> Self::Message {
        Self::Message::default().with_auth_bytes(self.0.clone().into())
    }

    /// Event Hubs refuses a login with null `auth_bytes`, which the codec rejects. They follow the correlation id, the
    /// error code and the error message.
    fn repair(frame: &mut [u8]) {
        if let [_, _, _, _, _, _, high, low, rest @ ..] = frame {
            let start = usize::try_from(i16::from_be_bytes([*high, *low])).unwrap_or(0);
            if let Some(length @ [0xFF, 0xFF, 0xFF, 0xFF]) = rest.get_mut(start..start + 4) {
                length.fill(0);
            }
        }
    }

    fn response(message: messages::SaslAuthenticateResponse) -> Option<SaslResponse> {
        let lifetime = milliseconds(message.session_lifetime_ms);
        Some(SaslResponse {
            code: Code(message.error_code),
            error: or_empty(message.error_message),
            challenge: String::from_utf8_lossy(&message.auth_bytes).into_owned(),
            lifetime: (!lifetime.is_zero()).then_some(lifetime),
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
    const VERSIONS: RangeInclusive<i16> = 1..=10;
    type Message = messages::MetadataRequest;
    type Response = Topic;

    fn message(&self, version: i16) -> Self::Message {
        let topic = MetadataRequestTopic::default().with_name(Some(TopicName(text(self.topic))));
        // A field must have its default in the versions that lack it.
        Self::Message::default()
            .with_topics(Some(vec![topic]))
            .with_allow_auto_topic_creation(version < 4)
            .with_include_topic_authorized_operations(self.includes_rights && version >= 8)
    }

    fn response(message: messages::MetadataResponse) -> Option<Topic> {
        let brokers = message.brokers.iter().map(|broker| {
            let host = broker.host.trim_matches(['[', ']']).to_owned();
            let port = u16::try_from(broker.port).unwrap_or(0);
            (broker.node_id.0, Server { host, port })
        });
        let topic = message.topics.first()?;
        let partitions = topic.partitions.iter().map(|entry| {
            let partition = Partition {
                leader: entry.leader_id.0,
                leader_epoch: entry.leader_epoch,
                replicas: entry.replica_nodes.len(),
                in_sync_replicas: entry.isr_nodes.len(),
            };
            (entry.partition_index, partition)
        });
        let rights = topic.topic_authorized_operations;
        Some(Topic {
            code: Code(topic.error_code),
            identity: TopicIdentity {
                cluster: or_empty(message.cluster_id),
                topic: topic.topic_id.into_bytes(),
            },
            brokers: brokers.collect(),
            partitions: partitions.collect(),
            may_write: (rights > 0).then_some(rights & WRITE != 0),
        })
    }
}

/// Reads a topic's `min.insync.replicas`. The response is `None` if the user lacks the right DescribeConfigs.
pub(super) struct MinInSyncReplicas<'a>(pub(super) &'a str);

impl Request for MinInSyncReplicas<'_> {
    const NAME: &'static str = "DescribeConfigs";
    const VERSIONS: RangeInclusive<i16> = 1..=2;
    type Message = messages::DescribeConfigsRequest;
    type Response = Option<usize>;

    fn message(&self, _: i16) -> Self::Message {
        let resource = DescribeConfigsResource::default()
            .with_resource_type(TOPIC_RESOURCE)
            .with_resource_name(text(self.0))
            .with_configuration_keys(Some(vec![MIN_IN_SYNC_REPLICAS.into()]));
        Self::Message::default().with_resources(vec![resource])
    }

    fn response(message: messages::DescribeConfigsResponse) -> Option<Option<usize>> {
        let mut configs = message.results.first()?.configs.iter();
        let config = configs.find(|config| config.name.as_str() == MIN_IN_SYNC_REPLICAS);
        Some(config.and_then(|config| config.value.as_ref()?.parse().ok()))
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
    const VERSIONS: RangeInclusive<i16> = 0..=1;
    type Message = messages::InitProducerIdRequest;
    type Response = (Code, ProducerId);

    fn message(&self, _: i16) -> Self::Message {
        // Without a transactional id, the timeout is not used.
        Self::Message::default()
            .with_transactional_id(None)
            .with_transaction_timeout_ms(i32::MAX)
    }

    fn response(message: messages::InitProducerIdResponse) -> Option<Self::Response> {
        let (id, epoch) = (message.producer_id.0, message.producer_epoch);
        Some((Code(message.error_code), ProducerId { id, epoch }))
    }
}

/// Appends an encoded record batch to each of some partitions.
pub(super) struct Produce {
    pub(super) topic: String,
    pub(super) batches: Vec<(i32, Bytes)>,
}

pub(super) struct ProduceResponse {
    /// The result of each partition, with the broker's explanation if there is one.
    pub(super) results: BTreeMap<i32, (Code, String)>,
    /// How long the broker ignores the connection because a quota is exceeded.
    pub(super) throttle_time: Duration,
}

impl Request for Produce {
    const NAME: &'static str = "Produce";
    const VERSIONS: RangeInclusive<i16> = 3..=8;
    type Message = messages::ProduceRequest;
    type Response = ProduceResponse;

    fn message(&self, _: i16) -> Self::Message {
        let partitions = self.batches.iter().map(|(partition, batch)| {
            PartitionProduceData::default()
                .with_index(*partition)
                .with_records(Some(batch.clone()))
        });
        let topic = TopicProduceData::default()
            .with_name(TopicName(text(&self.topic)))
            .with_partition_data(partitions.collect());
        Self::Message::default()
            .with_acks(ALL_REPLICAS)
            .with_timeout_ms(REPLICATION_TIMEOUT.as_millis() as i32)
            .with_topic_data(vec![topic])
    }

    fn response(message: messages::ProduceResponse) -> Option<ProduceResponse> {
        let topics = message.responses.into_iter();
        let partitions = topics.flat_map(|topic| topic.partition_responses);
        let results = partitions.map(|partition| {
            let record = partition.record_errors.into_iter().next();
            let explanation = record.map_or(partition.error_message, |record| {
                record.batch_index_error_message
            });
            let code = Code(partition.error_code);
            (partition.index, (code, or_empty(explanation)))
        });
        Some(ProduceResponse {
            results: results.collect(),
            throttle_time: milliseconds(message.throttle_time_ms),
        })
    }
}

#[cfg(test)]
mod tests {
    use bytes::BufMut as _;
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    fn decode<R: Request>(version: i16, body: &[u8]) -> Option<R::Response> {
        R::decode(version, 7, [&[0, 0, 0, 7], body].concat())
    }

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
            &[0, 0, 0, 16, 0],
        ]
        .concat();
        [
            &[0; 5][..],
            &broker,
            &[2, b'c', 0, 0, 0, 1],
            &topic,
            &[0; 5],
        ]
        .concat()
    }

    #[test]
    fn a_topic_that_was_created_again_is_recognized_by_its_id() {
        let [first, again, unknown] =
            [1, 2, 0].map(|id| decode::<Metadata<'_>>(10, &metadata(id)).unwrap());
        assert_eq!(
            (first.brokers[&1].port, first.partitions[&0].leader),
            (9, 1)
        );
        assert_eq!(first.may_write, Some(true));
        assert!(first.identity.contradicts(&again.identity));
        assert!(!first.identity.contradicts(&first.identity));
        assert!(!first.identity.contradicts(&unknown.identity));
    }

    #[test]
    fn metadata_is_requested_in_every_version() {
        let request = Metadata {
            topic: "t",
            includes_rights: true,
        };
        for version in Metadata::VERSIONS {
            assert!(request.encode(version, 7, "c").is_some(), "{version}");
        }
    }

    /// Checks in each version that a response is refused up to some length, and accepted from there on.
    fn check_prefixes<R: Request>(response: &[u8]) {
        for version in R::VERSIONS {
            let decodes = |end: usize| decode::<R>(version, &response[..end]).is_some();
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
            prop_assert!(decode::<Metadata<'_>>(10, &response[..index]).is_none());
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
            let decode = |end: usize| decode::<Produce>(8, &response[..end]);
            prop_assert!((0..response.len()).all(|end| decode(end).is_none()));
            let results = decode(response.len()).unwrap().results;
            prop_assert_eq!(Vec::from_iter(results.values().map(|(code, _)| code.0)), codes);
        }
    }
}
