//! Refuses Produce.

use kafka_protocol::ResponseError;
use kafka_protocol::messages::produce_request::TopicProduceData;
use kafka_protocol::messages::produce_response::{PartitionProduceResponse, TopicProduceResponse};
use kafka_protocol::messages::{
    InitProducerIdRequest, InitProducerIdResponse, ProduceRequest, ProduceResponse,
};

use crate::error::ConnectionError;
use crate::session::Session;

const ERROR: ResponseError = ResponseError::TopicAuthorizationFailed;
const CAUSE: &str = "Produce is not supported: Kafka clients can only read the event stream";

pub(crate) fn refuse(
    session: &Session,
    request: ProduceRequest,
) -> Result<ProduceResponse, ConnectionError> {
    // The client expects no response, so only closing the connection tells it of the failure.
    if request.acks == 0 {
        return Err(ConnectionError::Refused(ERROR, CAUSE.to_owned()));
    }
    session.report(ERROR, CAUSE);
    let topics = request.topic_data.iter().map(refuse_topic);
    Ok(ProduceResponse::default().with_responses(topics.collect()))
}

/// Gives an id to a producer without transactions. Some readers start such a producer, and never use it.
pub(crate) fn init_producer_id(
    session: &Session,
    request: &InitProducerIdRequest,
) -> InitProducerIdResponse {
    if request.transactional_id.is_none() {
        return InitProducerIdResponse::default().with_producer_id(0.into());
    }
    let error = ResponseError::TransactionalIdAuthorizationFailed;
    session.report(error, "the hub has no transactions");
    InitProducerIdResponse::default().with_error_code(error.code())
}

fn refuse_topic(topic: &TopicProduceData) -> TopicProduceResponse {
    let partitions = topic.partition_data.iter().map(|partition| {
        PartitionProduceResponse::default()
            .with_index(partition.index)
            .with_error_code(ERROR.code())
            .with_base_offset(-1)
    });
    TopicProduceResponse::default()
        .with_name(topic.name.clone())
        .with_partition_responses(partitions.collect())
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::ApiKey;

    use super::*;
    use crate::request::tests::headers;
    use crate::response::encode;

    #[test]
    fn a_refusal_encodes_in_every_offered_version() {
        let topic = TopicProduceData::default().with_partition_data(vec![Default::default()]);
        for header in headers(ApiKey::Produce) {
            assert!(encode(&header, &refuse_topic(&topic)).is_ok(), "{header:?}");
        }
    }
}
