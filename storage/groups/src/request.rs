//! The requests to a group's coordinator, and its responses. Variants are encoded by position: append only.

use std::collections::BTreeMap;
use std::time::Duration;

use bincode::{Decode, Encode};
use roost_model::PartitionId;
use roost_model::kafka::Commits;

use crate::description::{Client, GroupDescription, Partitions};

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum GroupRequest {
    Join(Join),
    Sync {
        client: Client,
        generation: i32,
        /// By member id. Only the group's leader sends any.
        assignments: BTreeMap<String, Vec<u8>>,
    },
    Heartbeat {
        client: Client,
        generation: i32,
    },
    /// An administrator names a static member by its instance id alone.
    Leave(Client),
    ConsumerHeartbeat(ConsumerHeartbeat),
    Commit {
        client: Client,
        /// The generation or the member's epoch. Negative if the client is not a member.
        epoch: i32,
        commits: BTreeMap<PartitionId, NewCommit>,
    },
    ReadCommits,
    Describe,
    Delete,
}

/// Joins a `classic` group, or its next generation.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Join {
    pub client: Client,
    /// Whether the member id has just been issued. Any other id must belong to a member.
    pub is_new: bool,
    pub session_timeout: Duration,
    pub rebalance_timeout: Duration,
    pub protocol_type: String,
    /// The member's assignors in order of preference, each with its subscription.
    pub assignors: Vec<(String, Vec<u8>)>,
}

/// Joins, stays in or leaves a `consumer` group. A field that is `None` is unchanged.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct ConsumerHeartbeat {
    pub client: Client,
    /// 0 joins, -1 leaves, and -2 leaves but keeps a static member's place.
    pub epoch: i32,
    pub rebalance_timeout: Option<Duration>,
    pub subscribes_by_name: Option<bool>,
    pub subscribes_by_pattern: Option<bool>,
    pub owned: Option<Partitions>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct NewCommit {
    pub offset: i64,
    pub metadata: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum GroupResponse {
    Done,
    /// A `Join` or `Sync` is waiting for other members. Repeat it within the session timeout.
    Pending,
    Joined(Joined),
    /// The assignment of a `classic` member.
    Synced(Vec<u8>),
    /// The epoch and the assignment of a `consumer` member.
    Assigned(i32, Partitions),
    Commits(Commits),
    Described(GroupDescription),
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Joined {
    pub generation: i32,
    pub assignor: String,
    pub leader: String,
    /// The members with their subscriptions. Only the leader receives them.
    pub members: Vec<(Client, Vec<u8>)>,
}

impl Join {
    pub fn has_valid_timeout(&self) -> bool {
        (Duration::from_secs(6)..=Duration::from_secs(30 * 60)).contains(&self.session_timeout)
    }
}
