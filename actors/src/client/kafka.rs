//! Kafka consumer groups. All calls fail with 503001 when a coordinating partition has no leader. Before the cluster's
//! upgrade is finished, lists are empty and the other calls fail with 409000.

use std::time::Duration;

use futures::future::try_join_all;
use roost_groups::{
    Client, GroupDescription, GroupError, GroupRequest, GroupResponse, GroupSummary, NewCommit,
};
use roost_model::kafka::GroupId;
use roost_model::{ErrorCode, Level, PartitionId};

use super::HubClient;
use crate::wire::error::{HubError, Refused};
use crate::wire::events::ReadFrom;
use crate::wire::kafka::{CoordinateGroup, ListKafkaGroups};

impl HubClient {
    /// Fails unless all nodes support groups.
    pub fn require_kafka_groups(&self) -> Result<(), HubError> {
        self.require_level(Level::V0_6, "Kafka consumer groups")
    }

    /// Sends a request to a group's coordinator. Its changes are durable when this returns.
    pub async fn coordinate_kafka_group(
        &self,
        id: &GroupId,
        request: GroupRequest,
    ) -> Result<Result<GroupResponse, GroupError>, HubError> {
        self.require_kafka_groups()?;
        let partition = self.partition_of_name(id.as_str());
        self.ask(partition, CoordinateGroup(id.clone(), request))
            .await
    }

    /// Returns the groups that a partition coordinates.
    pub async fn kafka_groups_in(
        &self,
        partition: PartitionId,
    ) -> Result<Vec<GroupSummary>, HubError> {
        if self.level() < Level::V0_6 {
            return Ok(Vec::new());
        }
        self.ask(partition, ListKafkaGroups).await
    }

    /// Returns all groups, by id.
    pub async fn kafka_groups(&self) -> Result<Vec<GroupSummary>, HubError> {
        let lists = self
            .all_partitions()
            .map(|partition| self.kafka_groups_in(partition));
        let mut groups = try_join_all(lists).await?.concat();
        groups.sort_by(|a, b| a.id.cmp(&b.id));
        Ok(groups)
    }

    /// Returns a group with its members.
    ///
    /// # Errors
    /// 404000 if there is no such group.
    pub async fn kafka_group(&self, id: &GroupId) -> Result<GroupDescription, HubError> {
        match self.administer_group(id, GroupRequest::Describe).await? {
            GroupResponse::Described(description) => Ok(description),
            _ => Err(Refused::Unknown.into()),
        }
    }

    /// Deletes a group's commits.
    ///
    /// # Errors
    /// 404000 if there is no such group, 409000 if it has members.
    pub async fn delete_kafka_group(&self, id: &GroupId) -> Result<(), HubError> {
        self.administer_group(id, GroupRequest::Delete)
            .await
            .map(drop)
    }

    /// Commits a position in every partition, and creates the group if it does not exist.
    ///
    /// # Errors
    /// 409000 if the group has members, 403002 at `kafka.max_groups`.
    pub async fn reset_kafka_group(&self, id: &GroupId, to: ReadFrom) -> Result<(), HubError> {
        let commits = self.all_partitions().map(|partition| async move {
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
        self.administer_group(id, request).await.map(drop)
    }

    async fn administer_group(
        &self,
        id: &GroupId,
        request: GroupRequest,
    ) -> Result<GroupResponse, HubError> {
        self.coordinate_kafka_group(id, request)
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
}
