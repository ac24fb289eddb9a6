//! Maps the failures of group calls to Kafka's error codes.

use std::fmt::Display;

use kafka_protocol::ResponseError;
use roost_actors::HubError;
use roost_groups::GroupError;

#[derive(Debug)]
pub(super) struct Failure {
    pub(super) error: ResponseError,
    pub(super) cause: String,
    /// Whether correctly configured clients get this error too.
    pub(super) is_routine: bool,
}

impl Failure {
    pub(super) fn new(error: ResponseError, cause: impl Display) -> Self {
        Self {
            error,
            cause: cause.to_string(),
            is_routine: false,
        }
    }

    pub(super) fn unexpected_response() -> Self {
        Self::new(
            ResponseError::CoordinatorNotAvailable,
            "the coordinator's response does not fit the request",
        )
    }
}

/// The hub's own failures are temporary, so clients must retry.
impl From<HubError> for Failure {
    fn from(error: HubError) -> Self {
        Self::new(ResponseError::CoordinatorNotAvailable, error)
    }
}

impl From<GroupError> for Failure {
    fn from(cause: GroupError) -> Self {
        let error = match cause {
            GroupError::NotFound | GroupError::NotConsumer => ResponseError::GroupIdNotFound,
            GroupError::NotEmpty => ResponseError::NonEmptyGroup,
            GroupError::TooManyGroups(_) => ResponseError::GroupAuthorizationFailed,
            GroupError::TooManyMembers(_) | GroupError::TooLarge(_) => {
                ResponseError::GroupMaxSizeReached
            }
            GroupError::UnknownMember => ResponseError::UnknownMemberId,
            GroupError::IllegalGeneration => ResponseError::IllegalGeneration,
            GroupError::Rebalancing => ResponseError::RebalanceInProgress,
            GroupError::InvalidSessionTimeout => ResponseError::InvalidSessionTimeout,
            GroupError::NoCommonAssignor | GroupError::NotClassic => {
                ResponseError::InconsistentGroupProtocol
            }
            GroupError::FencedInstance => ResponseError::FencedInstanceId,
            GroupError::InstanceInUse => ResponseError::UnreleasedInstanceId,
            GroupError::FencedEpoch => ResponseError::FencedMemberEpoch,
            GroupError::StaleEpoch => ResponseError::StaleMemberEpoch,
        };
        Self {
            is_routine: matches!(cause, GroupError::NotFound | GroupError::Rebalancing),
            ..Self::new(error, cause)
        }
    }
}
