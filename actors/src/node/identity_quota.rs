//! A cache of the number of identities in each partition.

use std::collections::HashMap;
use std::time::Duration;

use parking_lot::Mutex;
use roost_model::PartitionId;
use tokio::time::Instant;

/// How long cached counts are valid while the hub is well below its quota.
const CACHE_TTL: Duration = Duration::from_secs(5);

/// The last known number of identities in each partition.
#[derive(Debug, Default)]
pub(crate) struct IdentityCounts(Mutex<Counts>);

#[derive(Debug, Default)]
struct Counts {
    updated_at: Option<Instant>,
    by_partition: HashMap<PartitionId, u64>,
}

impl IdentityCounts {
    /// Returns the number of identities in the other partitions, unless the cache has expired.
    pub(crate) fn cached(&self, excluded: PartitionId, now: Instant) -> Option<u64> {
        let updated_at = self.0.lock().updated_at?;
        (now < updated_at + CACHE_TTL).then(|| self.sum_except(excluded))
    }

    pub(crate) fn record(&self, counted: impl Iterator<Item = (PartitionId, u64)>, now: Instant) {
        let mut counts = self.0.lock();
        counts.by_partition.extend(counted);
        counts.updated_at = Some(now);
    }

    pub(crate) fn sum_except(&self, excluded: PartitionId) -> u64 {
        let counts = self.0.lock();
        let others = counts.by_partition.iter();
        others
            .filter(|(partition, _)| **partition != excluded)
            .map(|(_, count)| count)
            .sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cache_expires_and_unreported_partitions_keep_their_last_count() {
        let identity_counts = IdentityCounts::default();
        let now = Instant::now();
        assert_eq!(identity_counts.cached(PartitionId(0), now), None);
        let count = |partition, count| (PartitionId(partition), count);
        identity_counts.record([count(0, 3), count(1, 5), count(2, 7)].into_iter(), now);
        assert_eq!(identity_counts.cached(PartitionId(1), now), Some(10));
        let later = now + CACHE_TTL;
        assert_eq!(identity_counts.cached(PartitionId(1), later), None);
        identity_counts.record([count(0, 4)].into_iter(), later);
        assert_eq!(identity_counts.cached(PartitionId(1), later), Some(11));
    }
}
