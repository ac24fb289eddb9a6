//! Commits offsets, and reads them back.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::{join_all, try_join_all};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::offset_commit_response::{
    OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};
use kafka_protocol::messages::offset_fetch_response::{
    OffsetFetchResponseGroup, OffsetFetchResponsePartition, OffsetFetchResponsePartitions,
    OffsetFetchResponseTopic, OffsetFetchResponseTopics,
};
use kafka_protocol::messages::{
    OffsetCommitRequest, OffsetCommitResponse, OffsetFetchRequest, OffsetFetchResponse, TopicName,
};
use roost_actors::{HubError, PartitionInfo, ReadFrom};
use roost_groups::{GroupRequest, GroupResponse, NewCommit};
use roost_model::kafka::{Commit, Commits, MAX_COMMIT_METADATA_BYTES};
use roost_model::{Action, PartitionId};
use tokio::time::timeout;

use super::error::Failure;
use super::resume::{BOUNDS_TIMEOUT, Resume};
use super::{GroupCall, indexes};
use crate::topic::{check_not_superseded, offset_of};

const NO_OFFSET: i64 = -1;

impl GroupCall<'_> {
    pub(crate) async fn offset_commit(&self, request: OffsetCommitRequest) -> OffsetCommitResponse {
        let group = request.group_id.as_str();
        let refused = self
            .commit(&request)
            .await
            .map_err(|failure| self.report(group, &failure));
        let unknown = Failure::new(
            ResponseError::UnknownTopicOrPartition,
            "a commit names an unknown topic or partition",
        );
        let topics = request.topics.iter().map(|topic| {
            let partitions = topic.partitions.iter().map(|commit| {
                let code = match (
                    &refused,
                    self.session
                        .topic()
                        .partition(&topic.name, commit.partition_index),
                ) {
                    (Err(code), _) => *code,
                    (Ok(_), None) => self.report(group, &unknown),
                    (Ok(refused), Some(partition)) => refused.get(&partition).copied().unwrap_or(0),
                };
                OffsetCommitResponsePartition::default()
                    .with_partition_index(commit.partition_index)
                    .with_error_code(code)
            });
            OffsetCommitResponseTopic::default()
                .with_name(topic.name.clone())
                .with_partitions(partitions.collect())
        });
        OffsetCommitResponse::default().with_topics(topics.collect())
    }

    pub(crate) async fn offset_fetch(&self, request: OffsetFetchRequest) -> OffsetFetchResponse {
        let mut response = OffsetFetchResponse::default();
        if self.version < 8 {
            let topics = request.topics.map(|topics| {
                topics
                    .into_iter()
                    .map(|topic| (topic.name, topic.partition_indexes))
                    .collect()
            });
            let group = self.read_commits(&request.group_id, topics).await;
            return response
                .with_error_code(group.error_code)
                .with_topics(group.topics.into_iter().map(before_version_8).collect());
        }
        let mut seen = BTreeSet::new();
        for group in request.groups {
            if seen.insert(group.group_id.to_string()) {
                let topics = group.topics.map(|topics| {
                    topics
                        .into_iter()
                        .map(|topic| (topic.name, topic.partition_indexes))
                        .collect()
                });
                let commits = self.read_commits(&group.group_id, topics).await;
                response.groups.push(commits.with_group_id(group.group_id));
            }
        }
        response
    }

    /// Stores the valid commits together, and returns the error codes of the others.
    async fn commit(
        &self,
        request: &OffsetCommitRequest,
    ) -> Result<BTreeMap<PartitionId, i16>, Failure> {
        let group = request.group_id.as_str();
        let mut commits = BTreeMap::new();
        for topic in &request.topics {
            commits.extend(topic.partitions.iter().filter_map(|commit| {
                let partition = self
                    .session
                    .topic()
                    .partition(&topic.name, commit.partition_index)?;
                let metadata = commit
                    .committed_metadata
                    .as_deref()
                    .unwrap_or_default()
                    .to_owned();
                Some((
                    partition,
                    NewCommit {
                        offset: commit.committed_offset,
                        metadata,
                    },
                ))
            }));
        }
        let checks: Vec<_> = commits
            .iter()
            .map(|(partition, commit)| self.check_commit(*partition, commit))
            .collect();
        let mut refused = BTreeMap::new();
        for (partition, failure) in join_all(checks).await.into_iter().flatten() {
            commits.remove(&partition);
            refused.insert(partition, self.report(group, &failure));
        }
        let commit = GroupRequest::Commit {
            client: self.client(&request.member_id, &request.group_instance_id),
            epoch: request.generation_id_or_member_epoch,
            commits,
        };
        self.coordinate(Action::ConsumeEvents, group, commit)
            .await?;
        Ok(refused)
    }

    /// Returns the reason to refuse a commit, if there is one.
    async fn check_commit(
        &self,
        partition: PartitionId,
        commit: &NewCommit,
    ) -> Option<(PartitionId, Failure)> {
        let NewCommit { offset, metadata } = commit;
        let failure = if metadata.len() > MAX_COMMIT_METADATA_BYTES {
            let cause = format!("a commit's metadata may have {MAX_COMMIT_METADATA_BYTES} bytes");
            Failure::new(ResponseError::OffsetMetadataTooLarge, cause)
        } else {
            let end = timeout(BOUNDS_TIMEOUT, self.end_before(partition, *offset))
                .await
                .ok()??;
            let cause = format!("offset {offset} is past the end of partition {partition}");
            match check_not_superseded(self.session.hub(), *offset, end) {
                Ok(()) => Failure::new(ResponseError::OffsetOutOfRange, cause),
                Err(error) => Failure::new(ResponseError::CoordinatorNotAvailable, error),
            }
        };
        Some((partition, failure))
    }

    /// Returns the partition's end if the leader confirms that `offset` is past it. Any replica can rule that out.
    async fn end_before(&self, partition: PartitionId, offset: i64) -> Option<i64> {
        let end =
            |info: PartitionInfo| Some(offset_of(info.next_sequence)).filter(|end| *end < offset);
        end(self.replica_bounds(partition).await.ok()?)?;
        end(self.session.hub().partition_info(partition).await.ok()?)
    }

    async fn replica_bounds(&self, partition: PartitionId) -> Result<PartitionInfo, HubError> {
        let hub = self.session.hub();
        Ok(hub
            .follow_events(partition, ReadFrom::Earliest, 0, Duration::ZERO)
            .await?
            .info)
    }

    /// Moves a commit over a gap at the partition's beginning, or reports that events after it have been deleted.
    async fn check_beginning(
        &self,
        group: &str,
        partition: PartitionId,
        commit: &mut Commit,
    ) -> Result<(), Failure> {
        let (hub, offset) = (self.session.hub(), commit.offset);
        let bounds = Box::pin(self.replica_bounds(partition));
        match Resume::find(partition, offset, bounds, |range| {
            hub.is_gap(partition, range)
        })
        .await?
        {
            Resume::At(next) => commit.offset = next,
            Resume::Reset { begin } => {
                let cause = format!(
                    "group '{group}' has committed offset {offset} of partition {partition}, but the events before {begin} \
                     are gone: its clients reset their position, by default to the end"
                );
                self.session.warn("kafkaEventsDeleted", &cause);
            }
        }
        Ok(())
    }

    /// Leaves out the partitions that are not requested, because they may be unavailable.
    async fn load_commits(
        &self,
        group: &str,
        topics: Option<&[(TopicName, Vec<i32>)]>,
    ) -> Result<Commits, Failure> {
        let response = self.coordinate(Action::ReadEvents, group, GroupRequest::ReadCommits);
        let GroupResponse::Commits(mut commits) = response.await? else {
            return Err(Failure::unexpected_response());
        };
        if let Some(topics) = topics {
            // This node may not know an alias yet, and "no commit" would make the client jump to the end.
            let is_known = topics
                .iter()
                .all(|(name, _)| self.session.topic().has_name(name));
            if !is_known && let Err(error) = self.session.hub().cluster_hub().current_meta().await {
                return Err(Failure::new(
                    ResponseError::CoordinatorLoadInProgress,
                    error.to_string(),
                ));
            }
            let requested = BTreeSet::from_iter(topics.iter().flat_map(|(_, indexes)| indexes));
            commits
                .partitions
                .retain(|partition, _| requested.contains(&i32::from(partition.get())));
        }
        let partitions = commits.partitions.iter_mut();
        let checks: Vec<_> = partitions
            .map(|(partition, commit)| self.check_beginning(group, *partition, commit))
            .collect();
        try_join_all(checks).await?;
        Ok(commits)
    }

    /// Returns a group's commits in the given partitions, or all of them.
    async fn read_commits(
        &self,
        group: &str,
        topics: Option<Vec<(TopicName, Vec<i32>)>>,
    ) -> OffsetFetchResponseGroup {
        let (mut commits, code) = match self.load_commits(group, topics.as_deref()).await {
            Ok(commits) => (commits, 0),
            Err(mut failure) => {
                // In this call, librdkafka and aiokafka retry only the second error.
                if failure.error == ResponseError::CoordinatorNotAvailable {
                    failure.error = ResponseError::CoordinatorLoadInProgress;
                }
                (Commits::default(), self.report(group, &failure))
            }
        };
        let topic = self.session.topic();
        let topics = topics.unwrap_or_else(|| {
            let committed = indexes(&commits.partitions.keys().copied().collect());
            Vec::from_iter(committed.map(|indexes| (topic.name(), indexes)))
        });
        let topics = topics.into_iter().map(|(name, indexes)| {
            let partitions = indexes.into_iter().map(|index| {
                let commit = topic
                    .partition(&name, index)
                    .and_then(|partition| commits.partitions.get_mut(&partition));
                // The metadata is sent once, so that repeating a partition does not inflate the response.
                let (offset, metadata) = commit.map_or((NO_OFFSET, String::new()), |commit| {
                    (commit.offset, std::mem::take(&mut commit.metadata))
                });
                OffsetFetchResponsePartitions::default()
                    .with_partition_index(index)
                    .with_committed_offset(offset)
                    .with_metadata(Some(metadata.into()))
                    // Version 1 has no error code for the group. A client must not mistake a failure for "no commit".
                    .with_error_code(code)
            });
            OffsetFetchResponseTopics::default()
                .with_partitions(partitions.collect())
                .with_name(name)
        });
        OffsetFetchResponseGroup::default()
            .with_error_code(code)
            .with_topics(topics.collect())
    }
}

fn before_version_8(topic: OffsetFetchResponseTopics) -> OffsetFetchResponseTopic {
    let partitions = topic.partitions.into_iter().map(|partition| {
        OffsetFetchResponsePartition::default()
            .with_partition_index(partition.partition_index)
            .with_committed_offset(partition.committed_offset)
            .with_metadata(partition.metadata)
            .with_error_code(partition.error_code)
    });
    OffsetFetchResponseTopic::default()
        .with_name(topic.name)
        .with_partitions(partitions.collect())
}
