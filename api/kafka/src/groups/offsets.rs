//! Commits offsets, and reads them back.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::try_join_all;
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
use roost_model::kafka::{Commits, MAX_COMMIT_METADATA_BYTES};
use roost_model::{Action, PartitionId};

use super::error::Failure;
use super::{GroupCall, indexes};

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
        for (partition, failure) in try_join_all(checks).await?.into_iter().flatten() {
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
    ) -> Result<Option<(PartitionId, Failure)>, HubError> {
        if commit.metadata.len() > MAX_COMMIT_METADATA_BYTES {
            let cause = format!("a commit's metadata may have {MAX_COMMIT_METADATA_BYTES} bytes");
            return Ok(Some((
                partition,
                Failure::new(ResponseError::OffsetMetadataTooLarge, cause),
            )));
        }
        let hub = self.session.hub();
        let is_past_end =
            |info: PartitionInfo| commit.offset > info.next_sequence.get().cast_signed();
        // Any replica can show that an offset exists, but only the leader that it does not.
        let replica = hub
            .follow_events(partition, ReadFrom::Earliest, 0, Duration::ZERO)
            .await?;
        if is_past_end(replica.info) && is_past_end(hub.partition_info(partition).await?) {
            let cause = format!(
                "offset {} is past the end of partition {partition}",
                commit.offset
            );
            return Ok(Some((
                partition,
                Failure::new(ResponseError::OffsetOutOfRange, cause),
            )));
        }
        Ok(None)
    }

    /// Returns a group's commits in the given partitions, or all of them.
    async fn read_commits(
        &self,
        group: &str,
        topics: Option<Vec<(TopicName, Vec<i32>)>>,
    ) -> OffsetFetchResponseGroup {
        let (mut commits, code) = match self
            .coordinate(Action::ReadEvents, group, GroupRequest::ReadCommits)
            .await
        {
            Ok(GroupResponse::Commits(commits)) => (commits, 0),
            Ok(_) => (
                Commits::default(),
                self.report(group, &Failure::unexpected_response()),
            ),
            Err(failure) => (Commits::default(), self.report(group, &failure)),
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
