//! Describes the topic's settings, and refuses to create topics. Frameworks make these calls before they read.

use kafka_protocol::ResponseError;
use kafka_protocol::messages::create_topics_response::CreatableTopicResult;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsResult,
};
use kafka_protocol::messages::{
    CreateTopicsRequest, CreateTopicsResponse, DescribeConfigsRequest, DescribeConfigsResponse,
};

use crate::session::Session;

const TOPIC_RESOURCE: i8 = 2;
/// The source of a setting that the topic has of its own.
const TOPIC_SOURCE: i8 = 1;

pub(crate) fn describe_configs(
    session: &Session,
    request: DescribeConfigsRequest,
) -> DescribeConfigsResponse {
    let results = request
        .resources
        .into_iter()
        .map(|resource| describe(session, resource));
    DescribeConfigsResponse::default().with_results(results.collect())
}

/// Other resources than topics, such as the broker, have no settings.
fn describe(session: &Session, resource: DescribeConfigsResource) -> DescribeConfigsResult {
    let (topic, name) = (session.topic(), resource.resource_name);
    let result = DescribeConfigsResult::default()
        .with_error_message(None)
        .with_resource_type(resource.resource_type)
        .with_resource_name(name.clone());
    if resource.resource_type != TOPIC_RESOURCE {
        return result;
    }
    let Some(retention) = topic.retention().filter(|_| topic.has_name(&name)) else {
        let (error, cause) = (
            ResponseError::UnknownTopicOrPartition,
            topic.unknown_name(&name),
        );
        session.report(error, &cause);
        return result.with_error_code(error.code());
    };
    let number = |value: u128| i64::try_from(value).unwrap_or(i64::MAX).to_string();
    let mut settings = vec![
        ("cleanup.policy", "delete".to_owned()),
        ("message.timestamp.type", "LogAppendTime".to_owned()),
        (
            "retention.bytes",
            match retention.partition_size.bytes() {
                0 => "-1".to_owned(),
                bytes => number(bytes.into()),
            },
        ),
        ("retention.ms", number(retention.age.as_millis())),
    ];
    if let Some(keys) = resource.configuration_keys.filter(|keys| !keys.is_empty()) {
        settings.retain(|(name, _)| keys.iter().any(|key| key.as_str() == *name));
    }
    let configs = settings.into_iter().map(|(name, value)| {
        DescribeConfigsResourceResult::default()
            .with_name(name.into())
            .with_value(Some(value.into()))
            .with_read_only(true)
            .with_config_source(TOPIC_SOURCE)
    });
    result.with_configs(configs.collect())
}

pub(crate) fn refuse_creation(
    session: &Session,
    request: CreateTopicsRequest,
) -> CreateTopicsResponse {
    let topics = request.topics.into_iter().map(|topic| {
        let (error, cause) = if session.topic().has_name(&topic.name) {
            (
                ResponseError::TopicAlreadyExists,
                "the topic already exists",
            )
        } else {
            let (error, cause) = (
                ResponseError::TopicAuthorizationFailed,
                "topics cannot be created",
            );
            session.report(
                error,
                &format!("{cause}: {}", session.topic().unknown_name(&topic.name)),
            );
            (error, cause)
        };
        CreatableTopicResult::default()
            .with_name(topic.name)
            .with_error_code(error.code())
            .with_error_message(Some(cause.into()))
    });
    CreateTopicsResponse::default().with_topics(topics.collect())
}
