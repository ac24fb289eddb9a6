//! Lists, describes and deletes groups.

use std::collections::BTreeSet;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::delete_groups_response::DeletableGroupResult;
use kafka_protocol::messages::list_groups_response::ListedGroup;
use kafka_protocol::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse, DeleteGroupsRequest,
    DeleteGroupsResponse, DescribeGroupsRequest, DescribeGroupsResponse, GroupId,
    ListGroupsRequest, ListGroupsResponse, consumer_group_describe_response as consumer,
    describe_groups_response as classic,
};
use roost_groups::{
    GroupDescription, GroupError, GroupProtocol, GroupRequest, GroupResponse, GroupSummary,
    Partitions,
};
use roost_model::Action;
use roost_service::prelude::*;

use super::error::Failure;
use super::{GroupCall, indexes};

impl GroupCall<'_> {
    pub(crate) async fn list_groups(&self, request: ListGroupsRequest) -> ListGroupsResponse {
        let response = ListGroupsResponse::default();
        let groups = match self.session.hub().kafka_groups().await {
            Ok(groups) => groups,
            Err(error) => return response.with_error_code(self.report("*", &error.into())),
        };
        let [states, types] = [request.states_filter, request.types_filter]
            .map(|filter| BTreeSet::from_iter(filter.iter().map(|name| name.to_ascii_lowercase())));
        let passes = |filter: &BTreeSet<String>, value: &str| {
            filter.is_empty() || filter.contains(&value.to_ascii_lowercase())
        };
        let groups = groups.into_iter().map(|group| {
            ListedGroup::default()
                .with_group_id(GroupId(group.id.to_string().into()))
                .with_group_state(group.state.as_str().into())
                .with_group_type(protocol(&group).as_str().into())
                .with_protocol_type(group.protocol_type.into())
        });
        let groups = groups.filter(|group| {
            passes(&states, &group.group_state) && passes(&types, &group.group_type)
        });
        response.with_groups(groups.collect())
    }

    pub(crate) async fn describe_groups(
        &self,
        request: DescribeGroupsRequest,
    ) -> DescribeGroupsResponse {
        let mut response = DescribeGroupsResponse::default();
        for id in distinct(request.groups) {
            let empty = classic::DescribedGroup::default();
            let group = match self.describe(&id, GroupProtocol::Classic).await {
                Ok(description) => classic_group(description),
                Err(failure) if failure.error == ResponseError::GroupIdNotFound => {
                    empty.with_group_state("Dead".into())
                }
                Err(failure) => empty.with_error_code(self.report(&id, &failure)),
            };
            response.groups.push(group.with_group_id(id));
        }
        response
    }

    pub(crate) async fn consumer_group_describe(
        &self,
        request: ConsumerGroupDescribeRequest,
    ) -> ConsumerGroupDescribeResponse {
        let mut response = ConsumerGroupDescribeResponse::default();
        for id in distinct(request.group_ids) {
            let group = match self.describe(&id, GroupProtocol::Consumer).await {
                Ok(description) => self.consumer_group(description),
                Err(failure) => consumer::DescribedGroup::default()
                    .with_error_code(self.report(&id, &failure))
                    .with_error_message(Some(failure.cause.into())),
            };
            response.groups.push(group.with_group_id(id));
        }
        response
    }

    pub(crate) async fn delete_groups(&self, request: DeleteGroupsRequest) -> DeleteGroupsResponse {
        let mut response = DeleteGroupsResponse::default();
        for id in distinct(request.groups_names) {
            let result = self
                .coordinate(Action::WriteConsumerGroups, &id, GroupRequest::Delete)
                .await;
            response.results.push(
                DeletableGroupResult::default()
                    .with_error_code(self.error_code(&id, result))
                    .with_group_id(id),
            );
        }
        response
    }

    /// Describes a group. One of the other protocol is not found, after which clients try the other call.
    async fn describe(
        &self,
        group: &str,
        expected: GroupProtocol,
    ) -> Result<GroupDescription, Failure> {
        match self
            .coordinate(Action::ReadEvents, group, GroupRequest::Describe)
            .await?
        {
            GroupResponse::Described(description) if protocol(&description.summary) == expected => {
                Ok(description)
            }
            _ => Err(GroupError::NotFound.into()),
        }
    }

    fn consumer_group(&self, description: GroupDescription) -> consumer::DescribedGroup {
        let topic = self.session.topic();
        let assignment = |partitions: &Partitions| {
            let named = consumer::TopicPartitions::default()
                .with_topic_id(topic.id())
                .with_topic_name(topic.name());
            let assigned = indexes(partitions).map(|indexes| named.with_partitions(indexes));
            consumer::Assignment::default().with_topic_partitions(Vec::from_iter(assigned))
        };
        let members = description.members.into_iter().map(|member| {
            consumer::Member::default()
                .with_member_id(member.client.member_id.into())
                .with_instance_id(member.client.instance_id.map(Into::into))
                .with_member_epoch(member.epoch)
                .with_client_id(member.client.client_id.into())
                .with_client_host(member.client.host.into())
                .with_subscribed_topic_names(vec![topic.name()])
                .with_assignment(assignment(&member.partitions))
                .with_target_assignment(assignment(&member.target))
        });
        consumer::DescribedGroup::default()
            .with_group_state(description.summary.state.as_str().into())
            .with_group_epoch(description.epoch)
            .with_assignment_epoch(description.epoch)
            .with_assignor_name(description.assignor.into())
            .with_members(members.collect())
    }
}

fn classic_group(description: GroupDescription) -> classic::DescribedGroup {
    let members = description.members.into_iter().map(|member| {
        classic::DescribedGroupMember::default()
            .with_member_id(member.client.member_id.into())
            .with_group_instance_id(member.client.instance_id.map(Into::into))
            .with_client_id(member.client.client_id.into())
            .with_client_host(member.client.host.into())
            .with_member_metadata(member.metadata.into())
            .with_member_assignment(member.assignment.into())
    });
    classic::DescribedGroup::default()
        .with_group_state(description.summary.state.as_str().into())
        .with_protocol_type(description.summary.protocol_type.into())
        .with_protocol_data(description.assignor.into())
        .with_members(members.collect())
}

/// A group without members is reported as `classic`, which every client can describe.
fn protocol(group: &GroupSummary) -> GroupProtocol {
    group.protocol.unwrap_or(GroupProtocol::Classic)
}

/// Removes repeated ids, which would inflate the response, and keeps the order.
fn distinct(mut ids: Vec<GroupId>) -> Vec<GroupId> {
    let mut seen = BTreeSet::new();
    ids.retain(|id| seen.insert(id.to_string()));
    ids
}
