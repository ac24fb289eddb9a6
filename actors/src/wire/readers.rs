//! Requests about the leases of event readers.

use bincode::{Decode, Encode};
use roost_model::{ErrorCode, NodeId, PartitionId};

use super::error::{HubError, Refused};

/// Asks for a new reader's lease.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct AcquireLease {
    pub(crate) node: NodeId,
    pub(crate) claim: ReaderClaim,
}

/// Lists all readers of a partition at one node. The answer says for each why it is evicted, if it is.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct RenewLeases {
    pub(crate) node: NodeId,
    /// The node's unlisted readers with lower numbers have left.
    pub(crate) below: u64,
    pub(crate) claims: Vec<ReaderClaim>,
}

/// Asks a node to send [`RenewLeases`].
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct PromptLeaseRenewal {
    pub(crate) partition: PartitionId,
}

/// Tells a node that some of its readers have lost their leases.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct EvictReaders {
    pub(crate) partition: PartitionId,
    pub(crate) readers: Vec<(u64, LeaseDenial)>,
}

/// A reader.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct ReaderClaim {
    /// Tells it from all others of its node, also of an earlier start. A later one has a higher number.
    pub(crate) number: u64,
    /// Its consumer group, in lower case.
    pub(crate) group: String,
    pub(crate) level: Option<i64>,
    pub(crate) name: String,
    /// The lease that it was granted, if it was.
    pub(crate) granted: Option<LeaseStamp>,
}

/// Orders the leases that were ever granted in a partition: by term of the leader, then by count.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub(crate) struct LeaseStamp {
    pub(crate) term: u64,
    pub(crate) count: u64,
}

/// Why a reader gets no lease, or loses it.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) enum LeaseDenial {
    /// Another one owns the partition.
    Owned { level: i64, by: String },
    /// As many read as may.
    Crowded { most: u32 },
}

// === impl LeaseDenial ===

impl LeaseDenial {
    /// The label of metrics.
    pub(crate) fn label(&self) -> &'static str {
        match self {
            LeaseDenial::Owned { .. } => "owned",
            LeaseDenial::Crowded { .. } => "crowded",
        }
    }

    fn code(&self) -> ErrorCode {
        match self {
            LeaseDenial::Owned { .. } => ErrorCode::ConnectionForcefullyClosedOnNewConnection,
            LeaseDenial::Crowded { .. } => ErrorCode::IotHubQuotaExceeded,
        }
    }
}

impl std::fmt::Display for LeaseDenial {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            LeaseDenial::Owned { level, by } => write!(
                f,
                "the reader {by:?} with the owner level {level} has the partition"
            ),
            LeaseDenial::Crowded { most } => {
                write!(
                    f,
                    "{most} readers of the group are on this partition already"
                )
            }
        }
    }
}

impl From<LeaseDenial> for Refused {
    fn from(denial: LeaseDenial) -> Refused {
        Refused::rejected(denial.code(), denial.to_string())
    }
}

impl From<&LeaseDenial> for HubError {
    fn from(denial: &LeaseDenial) -> HubError {
        HubError::new(denial.code(), denial.to_string())
    }
}
