//! The reasons for which a coordinator refuses a request.

use bincode::{Decode, Encode};
use thiserror::Error;

/// Variants are encoded by position: append only.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error, Encode, Decode)]
pub enum GroupError {
    #[error("there is no such group")]
    NotFound,
    #[error("the group has members: stop its consumers first")]
    NotEmpty,
    #[error("the hub has {0} Kafka groups: delete some, or raise kafka.max_groups")]
    TooManyGroups(u32),
    #[error("the group has {0} members: stop some, or raise kafka.max_group_members")]
    TooManyMembers(u32),
    #[error("the members' subscriptions and assignments exceed {0} bytes")]
    TooLarge(u64),
    #[error("the member has left the group, or has timed out")]
    UnknownMember,
    #[error("the group has rebalanced since the member joined")]
    IllegalGeneration,
    #[error("the group is rebalancing")]
    Rebalancing,
    #[error("the session timeout must be from 6 seconds to 30 minutes")]
    InvalidSessionTimeout,
    #[error("the member has no assignment strategy in common with the other members")]
    NoCommonAssignor,
    #[error("the group's members use group.protocol=consumer")]
    NotClassic,
    #[error("the group's members use group.protocol=classic")]
    NotConsumer,
    #[error("another member has taken over this group.instance.id")]
    FencedInstance,
    #[error("another member still uses this group.instance.id")]
    InstanceInUse,
    #[error("the member's epoch is wrong: it must join again")]
    FencedEpoch,
    #[error("the member has a newer epoch")]
    StaleEpoch,
}
