//! Why an operation was refused.

use roost_model::{ErrorCode, TwinSection};

/// Why an operation has changed nothing. Unlike [`Rejection`], it is neither stored nor sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum OperationError {
    #[error(transparent)]
    Rejected(#[from] Rejection),
    #[error("the entry was applied before, or this site is not the primary")]
    Skipped,
    #[error("the entry has changed since it was read")]
    EntryChanged,
    #[error("the keyspace is read-only")]
    ReadOnlyKeyspace,
    #[error("the alarm is not open")]
    AlarmNotOpen,
    #[error("the events have already been evaluated")]
    StaleEvaluation,
    #[error("the step does not fit the partition's mode, epoch or log position")]
    WrongSiteMode,
}

/// A deterministic refusal of an operation. Nothing was changed. Variants are encoded by position.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, Hash, thiserror::Error, bincode::Encode, bincode::Decode,
)]
pub enum Rejection {
    #[error("the device exists already")]
    DeviceAlreadyExists,
    #[error("the module exists already")]
    ModuleAlreadyExists,
    #[error("there is no such device")]
    DeviceNotFound,
    #[error("the device has no such module")]
    ModuleNotFound,
    /// The expected entity tag does not match.
    #[error("the identity has changed since it was read")]
    PreconditionFailed,
    /// The identity is not the one that the credential was checked against.
    #[error("the identity has changed since its credential was checked")]
    IdentityChanged,
    #[error("the device is disabled")]
    Disabled,
    /// The partition has used up the part of the hub's identity quota that the other partitions leave.
    #[error("the hub has reached its limit of identities")]
    TooManyIdentities,
    /// The device has reached its module limit.
    #[error("the device has reached its limit of modules")]
    TooManyModules,
    /// `statusReason` or `managedBy` exceeds its length limit.
    #[error("the status reason or managedBy is too long")]
    ReasonTooLong,
    /// An Edge device's scope names another device or was changed, or a parent scope is invalid.
    #[error(
        "a parent scope must be that of another edge device, and an edge device's own scope cannot change"
    )]
    InvalidScope,
    #[error("a module has no status, scope or edge capability of its own")]
    NotForModules,
    #[error("the identity does not authenticate with keys")]
    NoKeys,
    /// The checkpoint is past the end of the stream, or the consumer group name is invalid.
    #[error("the checkpoint is past the end of the stream, or the consumer group name is invalid")]
    InvalidCheckpoint,
    /// The twin's expected entity tag does not match.
    #[error("the twin has changed since it was read")]
    TwinChanged,
    /// `$version` of the reported properties is not the one that the device expects.
    #[error("the reported properties are at version {0}")]
    ReportedVersion(u64),
    /// A twin section would exceed its size limit.
    #[error("the twin's {} would be larger than they may", .0.path())]
    TwinTooLarge(TwinSection),
    /// The session is not the identity's current one.
    #[error("the session was replaced by a newer one")]
    Superseded,
    /// The device's queue has reached its depth limit.
    #[error("the device's message queue is full")]
    QueueFull,
    #[error("the message is too large")]
    MessageTooLarge,
    /// The expiry exceeds the maximum time to live.
    #[error("the expiry is further ahead than limits.max_devicebound_ttl_seconds allows")]
    InvalidExpiry,
    /// The lock token is unknown or has expired.
    #[error("the lock token is unknown or has expired")]
    LockLost,
    /// The device has a [`roost_model::kv::MoveLock`].
    #[error("the device is moving to another hub: repeat the change there")]
    Moving,
}

/// Why a record was refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, bincode::Encode, bincode::Decode)]
pub enum AppendRejection {
    /// The session is not the identity's current one.
    Superseded,
    /// Earlier records of the session are missing.
    OutOfOrder {
        /// The number that the session's next record must have.
        expected: u64,
    },
    /// Sent without a session by an identity that does not exist, or not in this generation.
    UnknownIdentity,
    /// Sent without a session by a disabled identity.
    Disabled,
    /// A retained-message limit was reached. The sequence number is consumed and the session continues.
    RetainedLimit,
}

impl OperationError {
    /// Returns the closest [`Rejection`], for where one is stored.
    pub(crate) const fn to_rejection(self) -> Rejection {
        match self {
            Self::Rejected(rejection) => rejection,
            _ => Rejection::PreconditionFailed,
        }
    }

    /// Returns the service's error code for this error.
    pub const fn code(self) -> ErrorCode {
        match self {
            Self::Rejected(rejection) => rejection.code(),
            Self::Skipped => ErrorCode::ServiceUnavailable,
            Self::EntryChanged
            | Self::ReadOnlyKeyspace
            | Self::AlarmNotOpen
            | Self::StaleEvaluation
            | Self::WrongSiteMode => ErrorCode::PreconditionFailed,
        }
    }
}

impl Rejection {
    /// Returns the service's error code for this rejection.
    pub const fn code(self) -> ErrorCode {
        match self {
            Self::DeviceAlreadyExists => ErrorCode::DeviceAlreadyExists,
            Self::ModuleAlreadyExists => ErrorCode::ModuleAlreadyExistsOnDevice,
            Self::DeviceNotFound => ErrorCode::DeviceNotFound,
            Self::ModuleNotFound => ErrorCode::ModuleNotFound,
            Self::PreconditionFailed => ErrorCode::PreconditionFailed,
            Self::IdentityChanged => ErrorCode::IotHubUnauthorized,
            Self::Disabled => ErrorCode::DeviceDisabled,
            Self::TooManyIdentities => ErrorCode::TooManyDevices,
            Self::TooManyModules => ErrorCode::TooManyModulesOnDevice,
            Self::InvalidScope => ErrorCode::InvalidDeviceScope,
            Self::TwinChanged | Self::ReportedVersion(_) => ErrorCode::PreconditionFailed,
            Self::TwinTooLarge(_) => ErrorCode::MessageTooLarge,
            Self::Superseded => ErrorCode::ConnectionForcefullyClosedOnNewConnection,
            Self::QueueFull => ErrorCode::DeviceMaximumQueueDepthExceeded,
            Self::MessageTooLarge => ErrorCode::MessageTooLarge,
            Self::InvalidExpiry => ErrorCode::InvalidMessageExpiryTime,
            Self::LockLost => ErrorCode::DeviceMessageLockLost,
            Self::Moving => ErrorCode::ServiceUnavailable,
            Self::NoKeys => ErrorCode::InvalidOperation,
            Self::ReasonTooLong | Self::NotForModules | Self::InvalidCheckpoint => {
                ErrorCode::ArgumentInvalid
            }
        }
    }
}
