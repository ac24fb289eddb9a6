//! The heartbeat of the `consumer` protocol, which also joins and leaves.

use kafka_protocol::ResponseError;
use kafka_protocol::messages::consumer_group_heartbeat_response::{Assignment, TopicPartitions};
use kafka_protocol::messages::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse};
use regex_lite::RegexBuilder;
use roost_groups::{ConsumerHeartbeat, GroupRequest, GroupResponse};
use roost_model::{Action, PartitionId};
use uuid::Uuid;

use super::error::Failure;
use super::{GroupCall, duration, indexes};

const HEARTBEAT_INTERVAL_MS: i32 = 3000;
/// The most memory that a compiled pattern may use.
const MAX_PATTERN_BYTES: usize = 64 * 1024;

impl GroupCall<'_> {
    pub(crate) async fn consumer_group_heartbeat(
        &self,
        request: ConsumerGroupHeartbeatRequest,
    ) -> ConsumerGroupHeartbeatResponse {
        self.try_heartbeat(&request)
            .await
            .unwrap_or_else(|failure| {
                ConsumerGroupHeartbeatResponse::default()
                    .with_error_code(self.report(&request.group_id, &failure))
                    .with_error_message(Some(failure.cause.into()))
            })
    }

    async fn try_heartbeat(
        &self,
        request: &ConsumerGroupHeartbeatRequest,
    ) -> Result<ConsumerGroupHeartbeatResponse, Failure> {
        let heartbeat = self.parse_heartbeat(request)?;
        let response = ConsumerGroupHeartbeatResponse::default()
            .with_member_id(Some(heartbeat.client.member_id.clone().into()))
            .with_heartbeat_interval_ms(HEARTBEAT_INTERVAL_MS);
        let heartbeat = GroupRequest::ConsumerHeartbeat(heartbeat);
        match self
            .coordinate(Action::ConsumeEvents, &request.group_id, heartbeat)
            .await?
        {
            // Every response has the assignment, because an earlier one may have been lost.
            GroupResponse::Assigned(epoch, partitions) => {
                let topic = TopicPartitions::default().with_topic_id(self.session.topic().id());
                let topic = indexes(&partitions).map(|indexes| topic.with_partitions(indexes));
                let assignment = Assignment::default().with_topic_partitions(Vec::from_iter(topic));
                Ok(response
                    .with_member_epoch(epoch)
                    .with_assignment(Some(assignment)))
            }
            GroupResponse::Done => Ok(response.with_member_epoch(request.member_epoch)),
            _ => Err(Failure::unexpected_response()),
        }
    }

    fn parse_heartbeat(
        &self,
        request: &ConsumerGroupHeartbeatRequest,
    ) -> Result<ConsumerHeartbeat, Failure> {
        if !matches!(
            request.server_assignor.as_deref(),
            None | Some("uniform" | "range")
        ) {
            let cause = "group.remote.assignor must be uniform or range";
            return Err(Failure::new(ResponseError::UnsupportedAssignor, cause));
        }
        let rebalance_timeout = duration(request.rebalance_timeout_ms);
        if request.member_epoch == 0 && rebalance_timeout.is_none() {
            let cause = "the first heartbeat must have a rebalance timeout";
            return Err(Failure::new(ResponseError::InvalidRequest, cause));
        }
        let mut client = self.client(&request.member_id, &request.instance_id);
        if client.member_id.is_empty() {
            client.member_id = Uuid::new_v4().to_string();
        }
        let topic = self.session.topic();
        let names = request.subscribed_topic_names.as_ref();
        // Some clients never ask for the metadata of a topic in which they have no partitions, and so notice no mistake.
        if let Some(unknown) = names
            .into_iter()
            .flatten()
            .find(|name| !topic.has_name(name))
        {
            self.session.report(
                ResponseError::UnknownTopicOrPartition,
                &topic.unknown_name(unknown),
            );
        }
        let pattern = request.subscribed_topic_regex.as_deref();
        let owned = request.topic_partitions.as_ref().map(|topics| {
            let topics = topics.iter().filter(|owned| owned.topic_id == topic.id());
            let indexes = topics.flat_map(|owned| &owned.partitions);
            indexes
                .filter_map(|&index| index.try_into().ok().map(PartitionId))
                .collect()
        });
        Ok(ConsumerHeartbeat {
            client,
            epoch: request.member_epoch,
            rebalance_timeout,
            subscribes_by_name: names.map(|names| names.iter().any(|name| topic.has_name(name))),
            subscribes_by_pattern: pattern
                .map(|pattern| matches_whole(pattern, &topic.name()))
                .transpose()?,
            owned,
        })
    }
}

fn matches_whole(pattern: &str, name: &str) -> Result<bool, Failure> {
    let compile = |pattern: &str| {
        let compiled = RegexBuilder::new(pattern)
            .size_limit(MAX_PATTERN_BYTES)
            .build();
        compiled.map_err(|error| {
            Failure::new(
                ResponseError::InvalidRegularExpression,
                format!("invalid topic pattern: {error}"),
            )
        })
    };
    // Parentheses would make a pattern such as `a)(b` valid.
    compile(pattern)?;
    Ok(compile(&format!("^(?:{pattern})$"))?.is_match(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_must_be_valid_and_match_the_whole_name() {
        let matches = |pattern| matches_whole(pattern, "plant").ok();
        assert_eq!(
            [".*", "(^pl.*)|(^x)", "p|plant"].map(matches),
            [Some(true); 3]
        );
        assert_eq!(["", "plan", "x|ant"].map(matches), [Some(false); 3]);
        assert_eq!(["(", "pl)(ant", "(a{999}){999}"].map(matches), [None; 3]);
    }
}
