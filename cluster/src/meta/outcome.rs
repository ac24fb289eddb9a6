//! The outcomes of meta commands.

use std::net::IpAddr;

use bincode::{Decode, Encode};
use roost_model::NodeId;
use roost_model::limits::{
    MAX_AUTHORITIES, MAX_DOCUMENT_BYTES, MAX_HUB_DOCUMENTS_BYTES, MAX_HUB_SETTINGS_BYTES,
    MAX_PARTITIONS, MAX_SERVICE_POLICIES,
};

/// The error message for a command that needs a higher level than the cluster has.
pub(crate) const UPGRADE_UNFINISHED: &str = "the cluster's upgrade is not finished: when all nodes run this release, run `roost cluster upgrade`";

/// The outcome of one [`super::MetaCommand`].
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum MetaOutcome {
    /// The command was applied, or was a no-op.
    Done,
    /// The change has brought the hub's settings, or the cluster's list of hubs, to this revision.
    Revised(u64),
    /// The command was refused and changed nothing.
    Rejected(MetaRejection),
}

/// Why a meta command was refused.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, thiserror::Error)]
pub enum MetaRejection {
    /// The cluster exists already.
    #[error("the cluster is already formed")]
    AlreadyFormed,
    /// Nothing can be done before the cluster is formed.
    #[error("the cluster is not formed yet")]
    NotFormed,
    /// The node id is, or once was, another node's.
    #[error("node id {0} is taken or was used before; choose a new one")]
    NodeIdUsed(NodeId),
    /// No such node.
    #[error("node {0} is not part of the cluster")]
    UnknownNode(NodeId),
    /// The node's data directory predates its last admitted start.
    #[error("node {0} started from an older copy of its data; remove it and join under a new id")]
    StaleIncarnation(NodeId),
    /// The last node cannot leave.
    #[error("node {0} is the last one of the cluster")]
    LastNode(NodeId),
    /// No such hub.
    #[error("the cluster has no such hub")]
    UnknownHub,
    /// The consumer group exists already.
    #[error("the consumer group exists already")]
    ConsumerGroupExists,
    /// No such consumer group.
    #[error("no such consumer group")]
    UnknownConsumerGroup,
    /// The default consumer group cannot be deleted.
    #[error("the default consumer group cannot be deleted")]
    DefaultConsumerGroup,
    /// The ETag does not match.
    #[error("it has changed since it was read")]
    PreconditionFailed,
    /// No such policy.
    #[error("there is no such shared access policy")]
    UnknownPolicy,
    /// The hub has reached its policy limit.
    #[error("too many shared access policies: a hub may have at most {0}")]
    TooManyPolicies(usize),
    /// The hub has reached its limit of policies with ServiceConnect.
    #[error("at most {MAX_SERVICE_POLICIES} shared access policies may have ServiceConnect")]
    TooManyServicePolicies,
    /// No policy with the right to change policies would remain.
    #[error("one shared access policy with all permissions must stay")]
    LastOwner,
    /// No such CA.
    #[error("there is no such certificate authority")]
    UnknownAuthority,
    /// The hub has reached its CA limit.
    #[error("too many CAs: a hub may have at most {MAX_AUTHORITIES}")]
    TooManyAuthorities,
    /// The CA has changed since the proposer checked it.
    #[error("the certificate authority was changed meanwhile; try again")]
    AuthorityChanged,
    /// The hub has reached its consumer group limit.
    #[error("too many consumer groups: a hub may have at most {0}, the default one included")]
    TooManyConsumerGroups(u32),
    /// Another node was removed after the safety check for this removal.
    #[error("another node was removed meanwhile; try again")]
    AnotherRemoval,
    /// A node joined after the proposer checked the nodes' levels.
    #[error("a node has joined meanwhile; try again")]
    AnotherNode,
    /// A name or alias belongs to another hub.
    #[error("another hub of this cluster has the name or alias {0}")]
    NameTaken(String),
    /// The cluster has reached its hub limit.
    #[error("too many hubs: a cluster may have at most {0}")]
    TooManyHubs(usize),
    /// The total number of partitions would exceed the cluster's limit.
    #[error("too many partitions: the hubs of a cluster may have at most {0} together")]
    TooManyPartitions(usize),
    /// Hub ids are never reused, and none is left.
    #[error("this cluster has run out of hub ids; those of deleted hubs are not reused")]
    HubIdsUsedUp,
    /// The number of partitions or of replicas is out of range.
    #[error(
        "invalid hub size: it must have 1 to {MAX_PARTITIONS} partitions, and at least one replica of each"
    )]
    InvalidShape,
    /// The first hub cannot be deleted, because the nodes' configuration files describe it.
    #[error("the hub with which the cluster was formed cannot be deleted")]
    FirstHub,
    /// Without a cluster key, the first hub's owner would control the other hubs.
    #[error(
        "a cluster needs a key of its own before it gets a second hub: run `roost cluster key`"
    )]
    NoClusterKey,
    /// A partition of the new hub could not elect its first leader. The proposer checks this.
    #[error(
        "node {0} is down, and a partition of the hub would have no quorum: bring the node back or remove it"
    )]
    NodeIsDown(NodeId),
    /// A hub needs a node for each replica.
    #[error("the hub has {copies} replicas, so it needs at least {copies} nodes; {nodes} given")]
    TooFewNodes { copies: u8, nodes: usize },
    /// The move would change nothing.
    #[error("the hub is already placed on these nodes")]
    AlreadyThere,
    /// Another hub is moving. Disk space is checked for one move at a time.
    #[error("{0} is moving, and one hub moves at a time: wait for it, or abort it")]
    AnotherMove(String),
    /// There is no move to advance or abort.
    #[error("the hub is not moving")]
    NotMoving,
    /// The move cannot be aborted, because the hub has switched to the new nodes.
    #[error(
        "the move has switched to the new nodes and cannot be aborted: move the hub back when it has ended"
    )]
    MoveHasSwitched,
    /// The address is not a usable unicast address.
    #[error(
        "{0} cannot be a floating IP: it must be a unicast address that is neither loopback nor link-local"
    )]
    InvalidAddress(IpAddr),
    /// The address already belongs to a hub.
    #[error("{0} is already a floating IP of {1}")]
    AddressTaken(IpAddr, String),
    /// The address is a node's own cluster address.
    #[error("{0} is the address of node {1} itself")]
    AddressOfNode(IpAddr, NodeId),
    /// The address does not belong to the hub.
    #[error("{0} is not a floating IP of the hub")]
    UnknownAddress(IpAddr),
    /// The cluster has reached its address limit.
    #[error("too many floating IPs: the hubs of a cluster may have at most {0} together")]
    TooManyAddresses(usize),
    /// An IPv4 address becomes an alias, and the hub has reached its alias limit.
    #[error("an IPv4 address becomes an alias of its hub, which has reached its alias limit")]
    TooManyAliases,
    /// The address was reassigned since the proposer read it.
    #[error("{0} has moved meanwhile; try again")]
    AddressHasMoved(IpAddr),
    /// The alias must stay, because clients that connect to a floating IP use it as the hub's name.
    #[error(
        "{0} is a floating IP of the hub and must stay among its aliases; `roost hub address remove` removes it"
    )]
    AddressIsAlias(IpAddr),
    /// The routing of all hubs together would be too large.
    #[error("the routing is too large: the total for all hubs must not exceed {0} bytes")]
    TooMuchRouting(usize),
    /// Nodes may still roll back to a release that does not support the command. The proposer checks this.
    #[error("{UPGRADE_UNFINISHED}")]
    UpgradeUnfinished,
    /// The change would make the hub's settings exceed their size budget.
    #[error(
        "the policies, CAs, revocation lists and consumer groups of this hub would take {0} bytes, \
         and a hub may store {MAX_HUB_SETTINGS_BYTES}: delete some of them first"
    )]
    SettingsTooLarge(usize),
    /// No longer returned. The variant keeps the tags of those below it.
    #[error("the settings of all hubs together are too large")]
    TooLargeBeforeUpgrade,
    /// One document is too large.
    #[error("the document is too large: {0} bytes, limit {MAX_DOCUMENT_BYTES}")]
    DocumentTooLarge(usize),
    /// The hub's documents together would be too large.
    #[error(
        "the documents of this hub would take {0} bytes, and a hub may store {MAX_HUB_DOCUMENTS_BYTES}: delete some of \
         them first"
    )]
    DocumentsTooLarge(usize),
    /// The command is too large to replicate. The proposer checks this.
    #[error("the change takes {0} bytes, which exceeds the size limit of a log entry")]
    CommandTooLarge(usize),
    /// The cluster's operator does not allow the value.
    #[error(
        "{setting} must not exceed {ceiling}, the ceiling that the cluster's operator has set for this hub"
    )]
    AboveCeiling { setting: String, ceiling: String },
    /// The hub id that the restore had reserved has been released.
    #[error("the restore was aborted, because its node has restarted or left")]
    RestoreAbandoned,
}
