//! A group: its members in one of the two protocols, and its commits.

use std::collections::BTreeMap;
use std::time::Duration;

use bincode::{Decode, Encode};
use roost_model::codec::{self, CodecError};
use roost_model::kafka::{Commit, Commits, GroupId};
use roost_model::{PartitionId, SequenceNumber, Timestamp};

use crate::classic::ClassicGroup;
use crate::consumer::ConsumerGroup;
use crate::description::{Client, GroupDescription, GroupProtocol, GroupState, GroupSummary};
use crate::error::GroupError;
use crate::request::{GroupRequest, GroupResponse, NewCommit};
use crate::timers::Timers;

/// The least time for which commits are kept after the last member and the last commit.
const MIN_RETENTION: Duration = Duration::from_secs(7 * 24 * 60 * 60);
/// How often activity that changes nothing is stored.
const ACTIVITY_INTERVAL: Duration = Duration::from_secs(60 * 60);

/// The stored state of a group. A group exists while it has members or commits.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Group {
    pub id: GroupId,
    pub members: Option<Membership>,
    pub commits: Commits,
}

/// The value of a group's entry in [`KafkaMembers`](roost_model::kv::Keyspace::KafkaMembers).
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum Membership {
    Classic(ClassicGroup),
    Consumer(ConsumerGroup),
}

/// The time and the hub's settings.
#[derive(Debug, Clone, Copy)]
pub struct Environment {
    pub now: Timestamp,
    /// Whether the clock may be trusted to delete commits.
    pub may_expire: bool,
    /// The hub's `retention.age`. A group that expired sooner would skip stored events when it returns.
    pub event_retention: Duration,
    pub partition_count: u16,
    pub max_members: u32,
}

impl Group {
    /// Applies timeouts, and then the request. The group may change even if the request is refused.
    pub fn handle(
        &mut self,
        request: GroupRequest,
        environment: Environment,
        timers: &mut Timers,
    ) -> Result<GroupResponse, GroupError> {
        if self.has_expired(environment) {
            self.commits = Commits::default();
        }
        match &mut self.members {
            Some(Membership::Classic(group)) => group.expire(timers),
            Some(Membership::Consumer(group)) => group.expire(timers),
            None => {}
        }
        self.track_members(environment.now);
        let had_members = self.members.is_some();
        let response = self.apply(request, environment, timers);
        if response.is_err() && !had_members {
            self.members = None;
        }
        self.track_members(environment.now);
        response
    }

    /// Returns whether the next request deletes the commits.
    pub fn has_expired(&self, environment: Environment) -> bool {
        let expires_at = self.expires_at(environment.event_retention);
        environment.may_expire && expires_at.is_some_and(|at| at <= environment.now)
    }

    pub fn exists(&self) -> bool {
        self.members.is_some() || !self.commits.partitions.is_empty()
    }

    pub fn state(&self) -> GroupState {
        match &self.members {
            Some(Membership::Classic(group)) => group.state(),
            Some(Membership::Consumer(group)) => group.state(),
            None => GroupState::Empty,
        }
    }

    pub fn member_count(&self) -> usize {
        match &self.members {
            Some(Membership::Classic(group)) => group.member_count(),
            Some(Membership::Consumer(group)) => group.member_count(),
            None => 0,
        }
    }

    pub fn summary(&self, event_retention: Duration) -> GroupSummary {
        let (protocol, protocol_type) = match &self.members {
            Some(Membership::Classic(group)) => {
                (Some(GroupProtocol::Classic), group.protocol_type.as_str())
            }
            Some(Membership::Consumer(_)) => (Some(GroupProtocol::Consumer), "consumer"),
            None => (None, "consumer"),
        };
        let offsets = self
            .commits
            .partitions
            .iter()
            .filter_map(|(partition, commit)| {
                let offset = SequenceNumber(commit.offset.try_into().ok()?);
                Some((*partition, (offset, commit.committed_at)))
            });
        GroupSummary {
            id: self.id.clone(),
            protocol,
            protocol_type: protocol_type.to_owned(),
            state: self.state(),
            member_count: self.member_count() as u32,
            offsets: offsets.collect(),
            expires_at: self.expires_at(event_retention),
        }
    }

    fn apply(
        &mut self,
        request: GroupRequest,
        environment: Environment,
        timers: &mut Timers,
    ) -> Result<GroupResponse, GroupError> {
        let Environment {
            now,
            partition_count,
            max_members,
            ..
        } = environment;
        match request {
            GroupRequest::Join(join) => {
                let empty = Membership::Classic(ClassicGroup::default());
                return match self.members.get_or_insert(empty) {
                    Membership::Classic(group) => group.join(join, max_members, timers),
                    Membership::Consumer(_) => Err(GroupError::NotClassic),
                };
            }
            GroupRequest::ConsumerHeartbeat(heartbeat) => {
                let empty = Membership::Consumer(ConsumerGroup::new(partition_count));
                return match self.members.get_or_insert(empty) {
                    Membership::Consumer(group) => group.heartbeat(&heartbeat, max_members, timers),
                    Membership::Classic(_) => Err(GroupError::NotConsumer),
                };
            }
            GroupRequest::Sync {
                client,
                generation,
                assignments,
            } => {
                return self
                    .classic()?
                    .sync(&client, generation, assignments, timers);
            }
            GroupRequest::Heartbeat { client, generation } => {
                self.classic()?.heartbeat(&client, generation, timers)?
            }
            GroupRequest::Leave(client) => self.classic()?.leave(&client, timers)?,
            GroupRequest::Commit {
                client,
                epoch,
                commits,
            } => self.commit(&client, epoch, commits, now, timers)?,
            GroupRequest::ReadCommits => return Ok(GroupResponse::Commits(self.commits.clone())),
            GroupRequest::Describe | GroupRequest::Delete if !self.exists() => {
                return Err(GroupError::NotFound);
            }
            GroupRequest::Describe => {
                return Ok(GroupResponse::Described(
                    self.describe(environment.event_retention),
                ));
            }
            GroupRequest::Delete if self.members.is_some() => return Err(GroupError::NotEmpty),
            GroupRequest::Delete => self.commits = Commits::default(),
        }
        Ok(GroupResponse::Done)
    }

    fn classic(&mut self) -> Result<&mut ClassicGroup, GroupError> {
        match &mut self.members {
            Some(Membership::Classic(group)) => Ok(group),
            _ => Err(GroupError::UnknownMember),
        }
    }

    fn commit(
        &mut self,
        client: &Client,
        epoch: i32,
        commits: BTreeMap<PartitionId, NewCommit>,
        now: Timestamp,
        timers: &mut Timers,
    ) -> Result<(), GroupError> {
        match &mut self.members {
            None if epoch < 0 => {}
            None => return Err(GroupError::UnknownMember),
            Some(Membership::Classic(group)) => group.check_commit(client, epoch, timers)?,
            Some(Membership::Consumer(group)) => {
                group.check_commit(client, epoch, commits.keys())?
            }
        }
        for (partition, NewCommit { offset, metadata }) in commits {
            let stored = self.commits.partitions.get(&partition);
            if stored.is_none_or(|stored| stored.offset != offset || stored.metadata != metadata) {
                self.commits.partitions.insert(
                    partition,
                    Commit {
                        offset,
                        metadata,
                        committed_at: now,
                    },
                );
                self.record_activity(now, Duration::ZERO);
            }
        }
        self.record_activity(now, ACTIVITY_INTERVAL);
        Ok(())
    }

    /// Postpones the expiry of a group with members, and frees it for either protocol once the last has left.
    fn track_members(&mut self, now: Timestamp) {
        if self.member_count() > 0 {
            self.record_activity(now, ACTIVITY_INTERVAL);
        } else if self.members.take().is_some() {
            self.record_activity(now, Duration::ZERO);
        }
    }

    fn record_activity(&mut self, now: Timestamp, tolerance: Duration) {
        if now.since(self.commits.active_at) > tolerance {
            self.commits.active_at = now;
        }
    }

    fn expires_at(&self, event_retention: Duration) -> Option<Timestamp> {
        self.members.is_none().then(|| {
            self.commits
                .active_at
                .saturating_add(event_retention.max(MIN_RETENTION))
        })
    }

    fn describe(&self, event_retention: Duration) -> GroupDescription {
        let (epoch, assignor, members) = match &self.members {
            Some(Membership::Classic(group)) => (
                group.generation,
                group.assignor.as_str(),
                group.describe_members(),
            ),
            Some(Membership::Consumer(group)) => (group.epoch, "uniform", group.describe_members()),
            None => (0, "", Vec::new()),
        };
        GroupDescription {
            summary: self.summary(event_retention),
            epoch,
            assignor: assignor.to_owned(),
            members,
        }
    }
}

impl Membership {
    const VERSION: u8 = 1;

    pub fn from_bytes(bytes: &[u8]) -> Result<Self, CodecError> {
        codec::decode(Self::VERSION, bytes).map(|(_, members)| members)
    }

    pub fn to_bytes(&self) -> Vec<u8> {
        codec::encode(Self::VERSION, self)
    }
}
