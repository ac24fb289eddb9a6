//! The type configuration shared by every Raft group of a node.

use std::fmt;

use openraft::impls::{
    BoxedErrorSource, EmptyNode, InlineBatch, OneshotResponder, Vote as RaftVote, leader_id_std,
};
use openraft::{Entry as RaftEntry, EntryPayload, OptionalSend, RaftTypeConfig};
use roost_partition::operation::OperationResult;

pub(crate) use super::proposal::Proposal;
use super::runtime::MeasuredRuntime;
use crate::meta::MetaOutcome;

/// openraft's parameters: opaque commands, numbered nodes, one leader per term.
#[derive(Debug, Clone, Copy, Default, Eq, PartialEq, Ord, PartialOrd)]
pub(crate) struct TypeConfig;

impl RaftTypeConfig for TypeConfig {
    type D = Proposal;
    type R = Reply;
    type NodeId = u64;
    type Node = EmptyNode;
    type Term = u64;
    type LeaderId = leader_id_std::LeaderId<u64, u64>;
    type Vote = RaftVote<Self::LeaderId>;
    type Membership = Membership;
    type MembershipEdit = openraft::ChangeMembers<u64, EmptyNode>;
    type Payload = EntryPayload<Proposal, Membership>;
    type Entry =
        RaftEntry<<Self::LeaderId as openraft::vote::RaftLeaderId>::Committed, Self::Payload>;
    type AsyncRuntime = MeasuredRuntime<Self>;
    type Responder<T>
        = OneshotResponder<Self, T>
    where
        T: OptionalSend + 'static;
    type Batch<T>
        = InlineBatch<T>
    where
        T: OptionalSend + 'static;
    type ErrorSource = BoxedErrorSource;
}

pub(crate) type Entry = openraft::alias::EntryOf<TypeConfig>;
pub(crate) type LogId = openraft::alias::LogIdOf<TypeConfig>;
pub(crate) type Vote = openraft::alias::VoteOf<TypeConfig>;
pub(crate) type Membership = openraft::Membership<u64, EmptyNode>;
pub(crate) type StoredMembership = openraft::alias::StoredMembershipOf<TypeConfig>;
pub(crate) type SnapshotMeta = openraft::alias::SnapshotMetaOf<TypeConfig>;
pub(crate) type CommittedLeaderId = openraft::alias::CommittedLeaderIdOf<TypeConfig>;

/// The state machine's reply to one log entry.
#[derive(Debug, Clone)]
pub(crate) enum Reply {
    /// The entry carried no command.
    None,
    /// Outcomes of a partition's commands, in their order.
    Partition(Vec<OperationResult>),
    /// Outcome of a meta command.
    Meta(MetaOutcome),
}

/// Returns the uncompressed size of an entry's command, or zero if it has none.
pub(super) fn proposal_bytes(entry: &Entry) -> usize {
    match &entry.payload {
        EntryPayload::Normal(proposal) => proposal.command_bytes(),
        EntryPayload::Blank | EntryPayload::Membership(_) => 0,
    }
}

// === impl Reply ===

impl fmt::Display for Reply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Reply::None => "nothing",
            Reply::Partition(_) => "partition outcomes",
            Reply::Meta(_) => "meta outcome",
        })
    }
}
