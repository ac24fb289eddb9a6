//! The errors that nodes send to each other, and the error that callers receive.

use bincode::{Decode, Encode};
use roost_cluster::ProposeError;
use roost_model::error_code::ReasonCode;
use roost_model::{ErrorCode, Identity, NodeId};
use roost_partition::PartitionError;
use roost_partition::operation::OperationError;

/// A failed service call: its error code and a description.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct HubError {
    code: ErrorCode,
    reason: String,
    pub(crate) is_connection_limit: bool,
    pub reason_code: Option<ReasonCode>,
}

/// Why a request between nodes failed.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum Refused {
    /// The request may be sent again: to the named node, or after a new lookup of the leader.
    NotLeader(Option<NodeId>),
    /// The request may or may not have been executed.
    Unknown,
    /// The request was rejected with a service error code.
    Rejected { code: u32, reason: String },
}

/// The failure of one item in a batch.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ItemFailure {
    pub code: u32,
    pub reason: String,
}

impl HubError {
    pub fn new(code: ErrorCode, reason: impl Into<String>) -> HubError {
        HubError {
            code,
            reason: reason.into(),
            is_connection_limit: false,
            reason_code: None,
        }
    }

    pub(crate) fn deleted() -> HubError {
        HubError::new(ErrorCode::IotHubNotFound, "the hub was deleted")
    }

    pub fn unavailable(reason: &str) -> HubError {
        HubError::new(ErrorCode::ServiceUnavailable, reason)
    }

    /// The service's error code.
    pub fn code(&self) -> ErrorCode {
        self.code
    }

    /// Returns whether the hub has `throttle.max_connections` devices. That error shares its code with the rate limits.
    pub fn is_connection_limit(&self) -> bool {
        self.is_connection_limit
    }

    /// Returns the code by which Roost's commands recognize this error. It is not sent between nodes.
    pub fn reason_code(&self) -> Option<ReasonCode> {
        self.reason_code
    }

    /// Returns whether the error is 503001, which a later retry may resolve.
    pub fn is_transient(&self) -> bool {
        self.code == ErrorCode::ServiceUnavailable
    }
}

impl From<Refused> for HubError {
    fn from(refused: Refused) -> HubError {
        match refused {
            Refused::NotLeader(_) => HubError::new(
                ErrorCode::ServiceUnavailable,
                "the partition has no leader now",
            ),
            Refused::Unknown => HubError::new(
                ErrorCode::ServiceUnavailable,
                "the partition's leader changed or did not answer in time; the operation may or may not have been done",
            ),
            Refused::Rejected { code, reason } => HubError::new(
                ErrorCode::from_number(code).unwrap_or(ErrorCode::ServerError),
                reason,
            ),
        }
    }
}

impl From<ItemFailure> for HubError {
    fn from(failure: ItemFailure) -> HubError {
        let code = ErrorCode::from_number(failure.code).unwrap_or(ErrorCode::ServerError);
        HubError::new(code, failure.reason)
    }
}

impl Refused {
    pub(crate) fn rejected(code: ErrorCode, reason: impl Into<String>) -> Refused {
        Refused::Rejected {
            code: code.number(),
            reason: reason.into(),
        }
    }
}

impl From<OperationError> for Refused {
    fn from(error: OperationError) -> Refused {
        Refused::rejected(error.code(), error.to_string())
    }
}

impl From<ProposeError> for Refused {
    fn from(error: ProposeError) -> Refused {
        match error {
            ProposeError::NotLeader { leader } => Refused::NotLeader(leader),
            ProposeError::Unknown => Refused::Unknown,
            ProposeError::Stopped => Refused::NotLeader(None::<NodeId>),
            ProposeError::UpgradeUnfinished => {
                Refused::rejected(ErrorCode::GenericConflict, error.to_string())
            }
            ProposeError::TooLarge(_) => {
                Refused::rejected(ErrorCode::MessageTooLarge, error.to_string())
            }
        }
    }
}

impl From<HubError> for Refused {
    fn from(error: HubError) -> Refused {
        Refused::rejected(error.code, error.reason)
    }
}

impl From<OperationError> for ItemFailure {
    fn from(error: OperationError) -> ItemFailure {
        ItemFailure {
            code: error.code().number(),
            reason: error.to_string(),
        }
    }
}

/// Returns 404001 for a device, or 404010 for a module.
pub(crate) fn not_found(identity: &Identity) -> Refused {
    use ErrorCode::{DeviceNotFound, ModuleNotFound};
    let code = if identity.is_module() {
        ModuleNotFound
    } else {
        DeviceNotFound
    };
    Refused::rejected(code, format!("{identity} is not registered"))
}

/// Logs a storage error and turns it into 500001.
pub(crate) fn storage_error(error: PartitionError) -> Refused {
    tracing::error!(%error, "a partition cannot be read");
    Refused::rejected(ErrorCode::ServerError, "the partition cannot be read")
}
