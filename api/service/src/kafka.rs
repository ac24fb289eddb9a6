//! Kafka consumer groups. All calls fail with 503001 when a coordinating partition has no leader.

use std::time::Duration;

use easy_ext::ext;
use futures::future::try_join_all;
use roost_actors::wire::error::Refused;
use roost_actors::wire::kafka::{CoordinateGroup, ListKafkaGroups};
use roost_actors::{HubClient, HubError, ReadFrom};
use roost_groups::{
    Client, GroupDescription, GroupError, GroupRequest, GroupResponse, GroupSummary, NewCommit,
};
use roost_model::kafka::GroupId;
use roost_model::{ErrorCode, PartitionId};

/// Requests to the coordinators of Kafka groups.
#[ext(KafkaGroupsExt)]
pub impl HubClient {
    /// Sends a request to a group's coordinator. Its changes are durable when this returns.
    async fn coordinate_kafka_group(
        &self,
        id: &GroupId,
        request: GroupRequest,
    ) -> Result<Result<GroupResponse, GroupError>, HubError> {
        let partition = self.partition_of_name(id.as_str());
        self.ask(partition, CoordinateGroup(id.clone(), request))
            .await
    }

    /// Returns the groups that a partition coordinates.
    async fn kafka_groups_in(&self, partition: PartitionId) -> Result<Vec<GroupSummary>, HubError> {
        self.ask(partition, ListKafkaGroups).await
    }

    /// Returns all groups, by id.
    async fn kafka_groups(&self) -> Result<Vec<GroupSummary>, HubError> {
        let lists = self
            .partitions()
            .map(|partition| self.kafka_groups_in(partition));
        let mut groups = try_join_all(lists).await?.concat();
        groups.sort_by(|a, b| a.id.cmp(&b.id));
        Ok(groups)
    }

    /// Returns a group with its members.
    ///
    /// # Errors
    /// 404000 if there is no such group.
    async fn kafka_group(&self, id: &GroupId) -> Result<GroupDescription, HubError> {
        match administer_group(self, id, GroupRequest::Describe).await? {
            GroupResponse::Described(description) => Ok(description),
            _ => Err(Refused::Unknown.into()),
        }
    }

    /// Deletes a group's commits.
    ///
    /// # Errors
    /// 404000 if there is no such group, 409000 if it has members.
    async fn delete_kafka_group(&self, id: &GroupId) -> Result<(), HubError> {
        administer_group(self, id, GroupRequest::Delete)
            .await
            .map(drop)
    }

    /// Commits a position in every partition, and creates the group if it does not exist.
    ///
    /// # Errors
    /// 409000 if the group has members, 403002 at `kafka.max_groups`.
    async fn reset_kafka_group(&self, id: &GroupId, to: ReadFrom) -> Result<(), HubError> {
        let commits = self.partitions().map(|partition| async move {
            let page = self.read_events(partition, to, 0, Duration::ZERO).await?;
            let commit = NewCommit {
                offset: page.next.get().cast_signed(),
                metadata: String::new(),
            };
            Ok::<_, HubError>((partition, commit))
        });
        let commits = try_join_all(commits).await?.into_iter().collect();
        let request = GroupRequest::Commit {
            client: Client::default(),
            epoch: -1,
            commits,
        };
        administer_group(self, id, request).await.map(drop)
    }
}

async fn administer_group(
    hub: &HubClient,
    id: &GroupId,
    request: GroupRequest,
) -> Result<GroupResponse, HubError> {
    hub.coordinate_kafka_group(id, request)
        .await?
        .map_err(|error| {
            let (code, error) = match error {
                GroupError::NotFound => (ErrorCode::GenericNotFound, error),
                GroupError::TooManyGroups(_) => (ErrorCode::IotHubQuotaExceeded, error),
                // Only a group with members refuses the commit of a client that is none of them.
                GroupError::UnknownMember => (ErrorCode::GenericConflict, GroupError::NotEmpty),
                _ => (ErrorCode::GenericConflict, error),
            };
            HubError::new(code, format!("Kafka group {:?}: {error}", id.as_str()))
        })
}
