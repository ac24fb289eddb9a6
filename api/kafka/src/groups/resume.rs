//! Compares a commit with its partition's beginning.
//!
//! Sarama compares the two itself, and jumps to the end without a Fetch if the commit is lower.

use std::ops::Range;
use std::time::Duration;

use kafka_protocol::ResponseError;
use roost_actors::{HubError, PartitionInfo};
use roost_model::{PartitionId, SequenceNumber};
use tokio::time::timeout;

use super::error::Failure;
use crate::topic::offset_of;

/// How long a call waits for a partition's bounds. An unavailable partition must not hold up the rest of its group.
pub(super) const BOUNDS_TIMEOUT: Duration = Duration::from_secs(1);

/// Where a group resumes in a partition.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Resume {
    /// At its commit, or at the partition's beginning if only a gap lies between them.
    At(i64),
    /// Where its clients choose, because unread events before `begin` have been deleted.
    Reset { begin: i64 },
}

impl Resume {
    /// Fails with a temporary error if the beginning is unknown.
    pub(super) async fn find<F: Future<Output = Result<bool, HubError>>>(
        partition: PartitionId,
        committed: i64,
        bounds: impl Future<Output = Result<PartitionInfo, HubError>>,
        is_gap: impl FnOnce(Range<SequenceNumber>) -> F,
    ) -> Result<Self, Failure> {
        let Ok(next) = u64::try_from(committed).map(SequenceNumber) else {
            return Ok(Self::At(committed));
        };
        let info = timeout(BOUNDS_TIMEOUT, bounds).await.map_err(|_| {
            let cause = format!("no replica of partition {partition} has responded");
            Failure::new(ResponseError::CoordinatorLoadInProgress, cause)
        })??;
        let begin = offset_of(info.begin_sequence);
        if committed >= begin || is_gap(next..info.begin_sequence).await? {
            Ok(Self::At(committed.max(begin)))
        } else {
            Ok(Self::Reset { begin })
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_commit_is_withheld_while_no_replica_responds() {
        let found = Resume::find(PartitionId(0), 5, pending(), |_| ready(Ok(true))).await;
        assert_eq!(found.unwrap_err().error.code(), 14);
    }

    #[tokio::test]
    async fn a_commit_moves_over_a_gap_but_not_over_deleted_events() {
        let info = PartitionInfo {
            begin_sequence: SequenceNumber(9),
            ..PartitionInfo::default()
        };
        for (committed, is_gap, expected) in [
            (5, true, Resume::At(9)),
            (5, false, Resume::Reset { begin: 9 }),
            (9, false, Resume::At(9)),
            (-1, true, Resume::At(-1)),
        ] {
            let found = Resume::find(PartitionId(0), committed, ready(Ok(info)), |_| {
                ready(Ok(is_gap))
            });
            assert_eq!(found.await.unwrap(), expected);
        }
    }
}
