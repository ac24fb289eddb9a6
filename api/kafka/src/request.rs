//! The offered APIs, and the decoding of their requests.
//!
//! The fuzz target includes this file, so it must import nothing from Roost's crates.

use std::fmt::Display;
use std::ops::RangeInclusive;

use bytes::{Buf as _, Bytes};
use kafka_protocol::messages::{self, ApiKey, RequestHeader};
use kafka_protocol::protocol::{Decodable as _, StrBytes};
use thiserror::Error;

/// The maximum number of topics in a request to read.
const MAX_TOPICS: usize = 1024;

macro_rules! apis {
    ($($api:ident($request:ident) $versions:expr,)*) => {
        /// The APIs and versions that the hub offers.
        pub(crate) const OFFERED: &[(ApiKey, RangeInclusive<i16>)] =
            &[(ApiKey::ApiVersions, 0..=3), $((ApiKey::$api, $versions),)*];

        /// The body of a request. It has no `Debug`, because it may hold a password.
        pub(crate) enum Request {
            ApiVersions,
            $($api(messages::$request),)*
        }

        fn decode_body(header: &Header, body: &mut Bytes) -> Result<Request, InvalidRequest> {
            match header.api {
                $(ApiKey::$api => messages::$request::decode(body, header.version)
                    .map(Request::$api)
                    .map_err(|error| malformed(format!("{:?} {}: {error}", header.api, header.version))),)*
                _ => Ok(Request::ApiVersions),
            }
        }
    };
}

apis! {
    // It is always refused, but librdkafka does not fetch from a broker that lacks it.
    Produce(ProduceRequest) 3..=7,
    Fetch(FetchRequest) 4..=11,
    ListOffsets(ListOffsetsRequest) 1..=5,
    Metadata(MetadataRequest) 0..=12,
    OffsetCommit(OffsetCommitRequest) 1..=9,
    OffsetFetch(OffsetFetchRequest) 1..=9,
    FindCoordinator(FindCoordinatorRequest) 0..=2,
    JoinGroup(JoinGroupRequest) 0..=5,
    Heartbeat(HeartbeatRequest) 0..=3,
    LeaveGroup(LeaveGroupRequest) 0..=3,
    SyncGroup(SyncGroupRequest) 0..=3,
    DescribeGroups(DescribeGroupsRequest) 0..=4,
    ListGroups(ListGroupsRequest) 0..=5,
    SaslHandshake(SaslHandshakeRequest) 0..=1,
    SaslAuthenticate(SaslAuthenticateRequest) 0..=1,
    CreateTopics(CreateTopicsRequest) 2..=4,
    InitProducerId(InitProducerIdRequest) 0..=1,
    DescribeConfigs(DescribeConfigsRequest) 1..=3,
    DeleteGroups(DeleteGroupsRequest) 0..=1,
    ConsumerGroupHeartbeat(ConsumerGroupHeartbeatRequest) 0..=1,
    ConsumerGroupDescribe(ConsumerGroupDescribeRequest) 0..=0,
}

/// The header of a request.
#[derive(Debug, Clone)]
pub(crate) struct Header {
    pub(crate) api: ApiKey,
    pub(crate) version: i16,
    pub(crate) correlation_id: i32,
    pub(crate) client_id: StrBytes,
}

/// Why a frame is not a request that the hub can respond to.
#[derive(Debug, PartialEq, Eq, Error)]
pub(crate) enum InvalidRequest {
    #[error("version {version} of {} is not offered; the client's id is {client_id:?}", api_name(*key))]
    NotOffered {
        key: i16,
        version: i16,
        client_id: String,
    },
    #[error("a request is malformed: {0}")]
    Malformed(String),
    #[error("a request names {0} topics; at most {limit} are allowed", limit = MAX_TOPICS)]
    TooManyTopics(usize),
}

pub(crate) fn is_offered(api: ApiKey, version: i16) -> bool {
    OFFERED
        .iter()
        .any(|(offered, versions)| *offered == api && versions.contains(&version))
}

/// Decodes a frame without its length. ApiVersions is accepted in any version, because clients negotiate with it.
/// Trailing bytes are ignored, as Kafka does.
pub(crate) fn decode(mut frame: Bytes) -> Result<(Header, Request), InvalidRequest> {
    // Later versions of the header only append to version 1.
    let common = RequestHeader::decode(&mut frame.clone(), 1).map_err(malformed)?;
    let (key, version) = (common.request_api_key, common.request_api_version);
    let api = match ApiKey::try_from(key) {
        Ok(ApiKey::ApiVersions) => ApiKey::ApiVersions,
        Ok(api) if is_offered(api, version) => {
            RequestHeader::decode(&mut frame, api.request_header_version(version))
                .map_err(malformed)?;
            api
        }
        _ => {
            let client_id = common
                .client_id
                .unwrap_or_default()
                .chars()
                .take(128)
                .collect();
            return Err(InvalidRequest::NotOffered {
                key,
                version,
                client_id,
            });
        }
    };
    let mut header = Header {
        api,
        version,
        correlation_id: common.correlation_id,
        client_id: common.client_id.unwrap_or_default(),
    };
    if (api, version) == (ApiKey::OffsetCommit, 1) {
        frame =
            upgrade_offset_commit(frame).ok_or_else(|| malformed("OffsetCommit 1 is truncated"))?;
        header.version = 2;
    }
    let request = decode_body(&header, &mut frame)?;
    let topics = match &request {
        Request::Fetch(body) => body.topics.len(),
        Request::ListOffsets(body) => body.topics.len(),
        Request::Metadata(body) => body.topics.as_ref().map_or(0, Vec::len),
        Request::CreateTopics(body) => body.topics.len(),
        Request::DescribeConfigs(body) => body.resources.len(),
        _ => 0,
    };
    if topics > MAX_TOPICS {
        return Err(InvalidRequest::TooManyTopics(topics));
    }
    Ok((header, request))
}

/// Converts the body of OffsetCommit 1, which Sarama sends before 1.41 and the codec lacks, to version 2. That has a retention
/// time for the request instead of a timestamp for each partition, and the same response.
fn upgrade_offset_commit(mut body: Bytes) -> Option<Bytes> {
    fn copy(body: &mut Bytes, out: &mut Vec<u8>, length: usize) -> Option<Bytes> {
        out.extend_from_slice(body.get(..length)?);
        Some(body.split_to(length))
    }
    fn copy_string(body: &mut Bytes, out: &mut Vec<u8>) -> Option<Bytes> {
        let length = copy(body, out, 2)?.get_i16();
        copy(body, out, length.try_into().unwrap_or(0))
    }
    let (body, mut out) = (&mut body, Vec::new());
    // The group, the generation and the member.
    copy_string(body, &mut out)?;
    copy(body, &mut out, 4)?;
    copy_string(body, &mut out)?;
    out.extend((-1_i64).to_be_bytes());
    for _topic in 0..copy(body, &mut out, 4)?.get_i32() {
        copy_string(body, &mut out)?;
        for _partition in 0..copy(body, &mut out, 4)?.get_i32() {
            // The index and the offset, the timestamp, and the metadata.
            copy(body, &mut out, 12)?;
            body.try_get_i64().ok()?;
            copy_string(body, &mut out)?;
        }
    }
    Some(out.into())
}

fn api_name(key: i16) -> String {
    ApiKey::try_from(key).map_or_else(
        |_| format!("the API with key {key}"),
        |api| format!("{api:?}"),
    )
}

fn malformed(error: impl Display) -> InvalidRequest {
    InvalidRequest::Malformed(error.to_string())
}

#[cfg(test)]
pub(crate) mod tests {
    use bytes::BufMut as _;
    use proptest::prelude::*;

    use super::*;

    /// Returns a header for each offered version of `api`.
    pub(crate) fn headers(api: ApiKey) -> impl Iterator<Item = Header> {
        let (_, versions) = OFFERED.iter().find(|(offered, _)| *offered == api).unwrap();
        versions.clone().map(move |version| Header {
            api,
            version,
            correlation_id: 7,
            client_id: StrBytes::new(),
        })
    }

    fn frame(key: i16, version: i16, rest: &[u8]) -> Bytes {
        let mut frame = Vec::<u8>::new();
        frame.put_i16(key);
        frame.put_i16(version);
        frame.put_i32(7);
        frame.put_slice(b"\0\x01c");
        frame.put_slice(rest);
        frame.into()
    }

    #[test]
    fn the_codec_has_every_offered_version() {
        for (api, versions) in OFFERED {
            let known = api.valid_versions();
            assert!(
                known.min - i16::from(*api == ApiKey::OffsetCommit) <= *versions.start()
                    && *versions.end() <= known.max,
                "{api:?}"
            );
        }
    }

    #[test]
    fn only_api_versions_is_accepted_in_a_version_that_is_not_offered() {
        assert!(matches!(
            decode(frame(18, 99, &[])),
            Ok((_, Request::ApiVersions))
        ));
        for (key, version) in [(1, 3), (1, 12), (20, 2), (-1, 0)] {
            let error = decode(frame(key, version, &[0; 64])).err();
            assert_eq!(
                error,
                Some(InvalidRequest::NotOffered {
                    key,
                    version,
                    client_id: "c".into()
                })
            );
        }
    }

    #[test]
    fn the_number_of_topics_is_limited() {
        let error = |topics: i32| {
            let mut body = topics.to_be_bytes().to_vec();
            body.resize(4096, 0);
            decode(frame(3, 1, &body)).err()
        };
        assert_eq!(error(1024), None);
        assert_eq!(error(1025), Some(InvalidRequest::TooManyTopics(1025)));
        assert!(matches!(
            error(i32::MAX),
            Some(InvalidRequest::Malformed(_))
        ));
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_are_decoded_or_refused(
            // Small numbers make plausible lengths.
            rest in prop::collection::vec(prop_oneof![6 => Just(0_u8), 3 => 1_u8..4, 1 => any::<u8>()], 0..96),
        ) {
            for sent in OFFERED.iter().flat_map(|(api, _)| headers(*api)) {
                match decode(frame(sent.api as i16, sent.version, &rest)) {
                    Ok((header, _)) => assert_eq!((header.api, header.correlation_id), (sent.api, 7)),
                    Err(error) => assert!(matches!(error, InvalidRequest::Malformed(_))),
                }
            }
        }
    }
}
