//! What a coordinator reports about its groups.

use std::collections::{BTreeMap, BTreeSet};

use bincode::{Decode, Encode};
use roost_model::kafka::GroupId;
use roost_model::{PartitionId, SequenceNumber, Timestamp};

pub type Partitions = BTreeSet<PartitionId>;

/// A group without its members' details.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct GroupSummary {
    pub id: GroupId,
    /// `None` for a group without members.
    pub protocol: Option<GroupProtocol>,
    /// The kind of application, which is `consumer` for all readers.
    pub protocol_type: String,
    pub state: GroupState,
    pub member_count: u32,
    /// The next offset to read in each partition that has a commit, and the time of that commit.
    pub offsets: BTreeMap<PartitionId, (SequenceNumber, Timestamp)>,
    /// When the group will be deleted, if it has no members.
    pub expires_at: Option<Timestamp>,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct GroupDescription {
    pub summary: GroupSummary,
    /// The generation of a `classic` group, or the epoch of a `consumer` group.
    pub epoch: i32,
    /// Empty until one is chosen.
    pub assignor: String,
    pub members: Vec<MemberDescription>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct MemberDescription {
    pub client: Client,
    pub epoch: i32,
    /// The partitions that the member owns. Empty if its assignment is not in the standard layout.
    pub partitions: Partitions,
    /// In a `consumer` group, the partitions that the member will own after the rebalance.
    pub target: Partitions,
    /// In a `classic` group, the member's subscription as it sent it.
    pub metadata: Vec<u8>,
    /// In a `classic` group, the member's assignment as the group's leader sent it.
    pub assignment: Vec<u8>,
}

/// The sender of a request.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct Client {
    pub member_id: String,
    /// The `group.instance.id` of a static member, which keeps its partitions through a restart.
    pub instance_id: Option<String>,
    pub client_id: String,
    pub host: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum GroupProtocol {
    Classic,
    Consumer,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum GroupState {
    Empty,
    PreparingRebalance,
    CompletingRebalance,
    Reconciling,
    Stable,
}

impl Client {
    /// Returns whether both are static members with the same instance id.
    pub(crate) fn is_same_instance(&self, other: &Self) -> bool {
        self.instance_id.is_some() && self.instance_id == other.instance_id
    }
}

impl GroupProtocol {
    /// Returns the value of the clients' setting `group.protocol`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Classic => "classic",
            Self::Consumer => "consumer",
        }
    }
}

impl GroupState {
    /// Returns Kafka's name for the state.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::PreparingRebalance => "PreparingRebalance",
            Self::CompletingRebalance => "CompletingRebalance",
            Self::Reconciling => "Reconciling",
            Self::Stable => "Stable",
        }
    }
}
