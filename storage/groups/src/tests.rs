//! A coordinator without storage, for the tests of both protocols.

mod classic;
mod commits;
mod consumer;
mod simulation;

use std::time::Duration;

use roost_model::kafka::{Commits, GroupId};
use roost_model::{PartitionId, Timestamp};

use crate::*;

const PARTITIONS: u16 = 8;
const MAX_MEMBERS: u32 = 12;
const SESSION_SECONDS: u64 = 45;
const REBALANCE_SECONDS: u64 = 60;

type Response = Result<GroupResponse, GroupError>;

struct Coordinator {
    group: Group,
    timers: Timers,
    environment: Environment,
}

impl Coordinator {
    fn new() -> Self {
        Self {
            group: Group {
                id: GroupId::parse("g").unwrap(),
                members: None,
                commits: Commits::default(),
            },
            timers: Timers::default(),
            environment: Environment {
                now: Timestamp::from_secs(1_000_000),
                may_expire: true,
                event_retention: Duration::from_secs(3600),
                partition_count: PARTITIONS,
                max_members: MAX_MEMBERS,
            },
        }
    }

    fn send(&mut self, request: GroupRequest) -> Response {
        self.group
            .handle(request, self.environment, &mut self.timers)
    }

    fn wait(&mut self, seconds: u64) {
        let elapsed = Duration::from_secs(seconds);
        self.timers.advance(elapsed);
        self.environment.now = self.environment.now.saturating_add(elapsed);
        self.send(GroupRequest::ReadCommits).unwrap();
    }

    /// Continues from the stored bytes, as the next leader does.
    fn fail_over(&mut self) {
        self.timers = Timers::default();
        let stored = self.group.members.as_ref().map(Membership::to_bytes);
        self.group.members = stored.map(|bytes| Membership::from_bytes(&bytes).unwrap());
    }
}

/// Returns the member `id`, which is static if it has the form `instance/number`.
fn client(id: &str) -> Client {
    Client {
        member_id: id.to_owned(),
        instance_id: id.split_once('/').map(|(instance, _)| instance.to_owned()),
        ..Client::default()
    }
}

fn partitions(indexes: impl IntoIterator<Item = u16>) -> Partitions {
    indexes.into_iter().map(PartitionId).collect()
}

fn join(id: &str, is_new: bool) -> GroupRequest {
    join_with(id, |join| join.is_new = is_new)
}

fn join_with(id: &str, change: impl FnOnce(&mut Join)) -> GroupRequest {
    let mut join = Join {
        client: client(id),
        is_new: true,
        session_timeout: Duration::from_secs(SESSION_SECONDS),
        rebalance_timeout: Duration::from_secs(REBALANCE_SECONDS),
        protocol_type: "consumer".to_owned(),
        assignors: vec![("range".to_owned(), vec![1])],
    };
    change(&mut join);
    GroupRequest::Join(join)
}

/// Returns the request that follows `joined`. An assignment has one byte for each partition.
fn sync(id: &str, joined: &Joined) -> GroupRequest {
    let assignments = joined
        .members
        .iter()
        .enumerate()
        .map(|(rank, (member, _))| {
            let share = (0..PARTITIONS as u8)
                .skip(rank)
                .step_by(joined.members.len());
            (member.member_id.clone(), share.collect())
        });
    GroupRequest::Sync {
        client: client(id),
        generation: joined.generation,
        assignments: assignments.collect(),
    }
}

fn heartbeat(id: &str, generation: i32) -> GroupRequest {
    GroupRequest::Heartbeat {
        client: client(id),
        generation,
    }
}

fn consumer_heartbeat(id: &str, epoch: i32, owned: Option<Partitions>) -> GroupRequest {
    GroupRequest::ConsumerHeartbeat(ConsumerHeartbeat {
        client: client(id),
        epoch,
        rebalance_timeout: Some(Duration::from_secs(REBALANCE_SECONDS)),
        subscribes_by_name: (epoch == 0).then_some(true),
        subscribes_by_pattern: None,
        owned,
    })
}

fn commit(id: &str, epoch: i32, partition: u16, offset: i64) -> GroupRequest {
    let commit = NewCommit {
        offset,
        metadata: String::new(),
    };
    GroupRequest::Commit {
        client: client(id),
        epoch,
        commits: [(PartitionId(partition), commit)].into(),
    }
}

#[test]
fn stored_groups_keep_their_bytes() {
    let stored = |request| {
        let mut coordinator = Coordinator::new();
        coordinator.send(request).unwrap();
        let Group {
            members, commits, ..
        } = coordinator.group;
        hex::encode(members.map_or(commits.to_bytes(), |members| members.to_bytes()))
    };
    let requests = [
        join("a/1", true),
        consumer_heartbeat("a/1", 0, None),
        commit("", -1, 2, 7),
    ];
    assert_eq!(
        requests.map(stored),
        [
            "0100000008636f6e73756d657200000103612f3103612f3101016100002d003c00010572616e6765010100",
            "010102080103612f3103612f31010161000002003c00010008000102030405060708000102030405060700",
            "0101020e00fc00ca9a3bfc00ca9a3b"
        ]
    );
}
