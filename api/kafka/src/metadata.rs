//! Metadata: one broker, which leads every partition of one topic.

use std::collections::BTreeSet;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use kafka_protocol::messages::{MetadataRequest, MetadataResponse, TopicName};
use kafka_protocol::protocol::StrBytes;
use uuid::Uuid;

use crate::session::Session;
use crate::topic::{BROKER, Topic};

/// How many names of the topic one response describes. Names ignore case, so a small request can list very many.
const MAX_NAMES: usize = 8;

pub(crate) fn respond(
    session: &Session,
    version: i16,
    request: MetadataRequest,
) -> MetadataResponse {
    let topic = session.topic();
    // Version 0 has no null, and asks for all topics with an empty list.
    let topics = match request
        .topics
        .filter(|topics| version > 0 || !topics.is_empty())
    {
        Some(requested) => describe_requested(session, version, requested),
        None => vec![describe(topic.name(), topic.id(), topic.partition_count())],
    };
    cluster(session.broker(), topic.id()).with_topics(topics)
}

fn cluster((host, port): (StrBytes, i32), id: Uuid) -> MetadataResponse {
    let broker = MetadataResponseBroker::default()
        .with_node_id(BROKER)
        .with_host(host)
        .with_port(port);
    MetadataResponse::default()
        .with_brokers(vec![broker])
        .with_cluster_id(Some(StrBytes::from_string(id.simple().to_string())))
        .with_controller_id(BROKER)
}

fn describe_requested(
    session: &Session,
    version: i16,
    mut requested: Vec<MetadataRequestTopic>,
) -> Vec<MetadataResponseTopic> {
    let mut seen = BTreeSet::new();
    requested.retain(|entry| seen.insert((entry.name.clone(), entry.topic_id)));
    let topic = session.topic();
    let mut described = 0;
    let mut topics = Vec::new();
    for entry in requested {
        let (error, cause) = match resolve(topic, &entry) {
            Ok(name) if described < MAX_NAMES => {
                described += 1;
                topics.push(describe(name, topic.id(), topic.partition_count()));
                continue;
            }
            Ok(_) => (
                ResponseError::InvalidRequest,
                format!("the request has more than {MAX_NAMES} names for the topic"),
            ),
            Err(refusal) => refusal,
        };
        session.report(error, &cause);
        topics.push(refuse(entry, version, error));
    }
    topics
}

/// Returns the name under which to describe the topic, or an error and its cause.
fn resolve(
    topic: &Topic,
    entry: &MetadataRequestTopic,
) -> Result<TopicName, (ResponseError, String)> {
    let (name, id) = (entry.name.clone().unwrap_or_default(), entry.topic_id);
    if topic.has_name(name.as_str()) {
        Ok(name)
    } else if id == topic.id() {
        Ok(topic.name())
    } else if id.is_nil() {
        let cause = topic.unknown_name(&name);
        Err((ResponseError::UnknownTopicOrPartition, cause))
    } else {
        Err((
            ResponseError::UnknownTopicId,
            format!("there is no topic with the id {id}"),
        ))
    }
}

fn describe(name: TopicName, id: Uuid, partitions: u16) -> MetadataResponseTopic {
    let partitions = (0..i32::from(partitions)).map(|index| {
        MetadataResponsePartition::default()
            .with_partition_index(index)
            .with_leader_id(BROKER)
            .with_replica_nodes(vec![BROKER])
            .with_isr_nodes(vec![BROKER])
    });
    MetadataResponseTopic::default()
        .with_name(Some(name))
        .with_topic_id(id)
        .with_partitions(partitions.collect())
}

fn refuse(
    entry: MetadataRequestTopic,
    version: i16,
    error: ResponseError,
) -> MetadataResponseTopic {
    // The name may be null from version 12 on.
    let name = entry
        .name
        .or_else(|| (version < 12).then(TopicName::default));
    MetadataResponseTopic::default()
        .with_error_code(error.code())
        .with_name(name)
        .with_topic_id(entry.topic_id)
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::ApiKey;

    use super::*;
    use crate::request::tests::headers;
    use crate::response::encode;

    #[test]
    fn metadata_encodes_in_every_offered_version() {
        let id = Uuid::from_u128(9);
        for header in headers(ApiKey::Metadata) {
            let unknown = MetadataRequestTopic::default()
                .with_name(None)
                .with_topic_id(id);
            let body = cluster(("hub.example".into(), 9093), id).with_topics(vec![
                describe(TopicName("hub".into()), id, 2),
                refuse(unknown, header.version, ResponseError::UnknownTopicId),
            ]);
            assert!(encode(&header, &body).is_ok(), "{header:?}");
        }
    }
}
