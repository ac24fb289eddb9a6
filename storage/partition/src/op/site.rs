//! The operations of a standby and of a failover. [`crate::site`] applies them, because one of them holds other
//! operations.

use bincode::{Decode, Encode};
use roost_model::Timestamp;

use crate::context::{Context, Stop};
use crate::log_entry::LogEntry;
use crate::rejection::OperationError;

/// The maximum encoded size of a [`LogEntry`] without its batch.
const ENTRY_OVERHEAD: usize = 40;

/// A change of the partition's [mode](crate::SiteMode). A repeat succeeds and changes nothing. An operation that does
/// not fit the mode fails with [`OperationError::WrongSiteMode`].
///
/// Variants are encoded by position: append only.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum ChangeSite {
    /// Ends the writes of an earlier epoch, and starts to follow. Keeps only the standby's slot. If the slots have
    /// another timeline, the standby cannot catch up, and the partition stops instead.
    Seal { epoch: u64, timeline: u128 },
    /// Stops writing and following, and deletes the slots, unless the partition has a higher epoch.
    Stop { epoch: u64 },
    /// Applies consecutive entries of the other site's log, apart from those that were applied before. Ends after that
    /// site's seal, and before an entry that stopped or forked its partition.
    ///
    /// Fails on a gap, on an entry that is not [replayable](LogEntry::check_replayable), after the seal, and if the
    /// next entry is one before which it must end.
    Replay {
        epoch: u64,
        /// The index of the first of `entries`, or of the next entry if there is none.
        first_index: u64,
        entries: Vec<LogEntry>,
        /// As in [`LogPage`](crate::LogPage).
        replicated_at: Option<Timestamp>,
    },
    /// A planned promotion needs the seal of the previous epoch, and creates the former primary's slot in `timeline`. A
    /// forced one needs only a higher epoch, and starts a fork.
    Promote {
        epoch: u64,
        timeline: u128,
        is_forced: bool,
    },
    /// Completes a planned promotion.
    FinishPromotion { epoch: u64 },
    /// Runs the next step of a forced promotion's fork, unless its log entry has changed the mode already. The last
    /// step completes the promotion.
    Fork { epoch: u64 },
}

impl ChangeSite {
    /// Skips an operation that is replayed from the other site's log. Those of this site's own log do not get here.
    pub(crate) fn apply(self, _: &mut Context<'_>) -> Result<(), Stop> {
        Err(OperationError::Skipped.into())
    }

    pub(crate) fn size_hint(&self) -> usize {
        let Self::Replay { entries, .. } = self else {
            return 0;
        };
        entries
            .iter()
            .map(|entry| entry.command.len() + ENTRY_OVERHEAD)
            .sum()
    }
}
