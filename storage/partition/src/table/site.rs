//! The rows with a partition's mode in a pair of sites, and with the last batch that it has replayed.

use bincode::{Decode, Encode};
use roost_model::{Timestamp, codec};

use super::PARTITION;
use super::rows::Rows;
use crate::error::PartitionError;
use crate::log_entry::EntryDigest;

const VERSION: u8 = 1;
pub(crate) const TAG: u8 = 10;
pub(crate) const KEY_SUFFIX: [u8; 1] = [TAG];
pub(crate) const REPLAYED_SUFFIX: [u8; 2] = [TAG, 0];

/// Which operations a partition accepts at this site. `epoch` is the site's epoch in which the mode began.
///
/// The default has no row. Variants are encoded by position: append only.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum SiteMode {
    /// Accepts all operations.
    Active {
        epoch: u64,
        /// The index of this epoch's planned promotion in this site's log. The other site replays the entries after it.
        start: Option<u64>,
    },
    /// Accepts all operations, while the leader ends the former primary's sessions after a planned promotion at `start`.
    Promoting { epoch: u64, start: u64 },
    /// Accepts only the steps of a fork, after a forced promotion.
    Forking { epoch: u64, progress: ForkProgress },
    /// Accepts only entries of the other site's log.
    Following {
        epoch: u64,
        /// The index of the last replayed entry in that log. `None` from this site's own seal until the first replay.
        applied: Option<u64>,
        /// The partition has every write that was acknowledged before this time.
        replicated_at: Timestamp,
        /// Whether the other site's seal was replayed, after which that site accepted no write.
        is_sealed: bool,
        /// Whether nothing was replayed since the base was copied. A base lacks the uncommitted blocks of uploads.
        is_base: bool,
    },
    /// Accepts only a forced promotion.
    Stopped {
        epoch: u64,
        /// Set if the partition was following.
        replicated_at: Option<Timestamp>,
    },
}

/// Where the next step of a fork begins; by default at the start.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct ForkProgress {
    pub(crate) stage: ForkStage,
    /// The key suffix of the stage's next row.
    pub(crate) from: Vec<u8>,
}

/// The rows that a fork changes, in this order. Variants are encoded by position: append only.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) enum ForkStage {
    #[default]
    Indexes,
    Sessions,
    Twins,
    Jobs,
    Shares,
    Transfers,
    Counters,
    /// Runs before `Counters`, and only if there are such groups.
    KafkaGroups,
}

impl SiteMode {
    pub fn epoch(&self) -> u64 {
        match self {
            Self::Active { epoch, .. }
            | Self::Promoting { epoch, .. }
            | Self::Forking { epoch, .. }
            | Self::Following { epoch, .. }
            | Self::Stopped { epoch, .. } => *epoch,
        }
    }

    pub(crate) fn accepts_writes(&self) -> bool {
        matches!(self, Self::Active { .. } | Self::Promoting { .. })
    }

    pub(crate) fn is_forking(&self) -> bool {
        matches!(self, Self::Forking { .. })
    }

    /// Returns the replicated time of a partition that follows, or followed until it stopped.
    pub fn replicated_at(&self) -> Option<Timestamp> {
        match self {
            Self::Following { replicated_at, .. } => Some(*replicated_at),
            Self::Stopped { replicated_at, .. } => *replicated_at,
            Self::Active { .. } | Self::Promoting { .. } | Self::Forking { .. } => None,
        }
    }

    /// Returns the mode after the partition is stopped in `epoch`.
    pub(crate) fn stopped(&self, epoch: u64) -> Self {
        Self::Stopped {
            epoch,
            replicated_at: self.replicated_at(),
        }
    }

    pub(crate) fn to_row(&self) -> Vec<u8> {
        codec::encode(VERSION, self)
    }

    pub(crate) fn read(rows: &Rows) -> Result<Self, PartitionError> {
        Ok(read(rows, &KEY_SUFFIX)?.unwrap_or_default())
    }
}

impl EntryDigest {
    pub(crate) fn to_row(self) -> Vec<u8> {
        codec::encode(VERSION, &self)
    }

    pub(crate) fn read(rows: &Rows) -> Result<Option<Self>, PartitionError> {
        read(rows, &REPLAYED_SUFFIX)
    }
}

fn read<T: Decode<()>>(rows: &Rows, suffix: &[u8]) -> Result<Option<T>, PartitionError> {
    let Some(bytes) = rows.get(PARTITION, suffix)? else {
        return Ok(None);
    };
    codec::decode(VERSION, &bytes)
        .map(|(_, value)| Some(value))
        .map_err(|error| PartitionError::row("partition", error))
}

impl Default for SiteMode {
    fn default() -> Self {
        Self::Active {
            epoch: 0,
            start: None,
        }
    }
}
