//! The hub's quota of identities, over all partitions.
//!
//! `apply` can count only its own partition's identities. So a leader counts those of the other
//! partitions before it proposes new ones, and puts the remaining quota into the operation.
//! If several partitions create identities at the same moment, the hub may exceed its limit by that many identities.

use std::time::Duration;

use futures::future::join_all;
use roost_model::PartitionId;
use roost_partition::RegistryLimits;
use tokio::time::Instant;

use super::Leadership;
use crate::ask;
use crate::wire::registry::ReadStatistics;

/// The cached counts are used while less than this percentage of the quota is taken.
const CACHE_THRESHOLD_PERCENT: u64 = 90;
/// If a partition does not respond within this time, its last known count is used.
const COUNT_TIMEOUT: Duration = Duration::from_secs(1);

/// The limits for an operation that adds identities to this partition.
pub(crate) async fn remaining_quota(leadership: &Leadership) -> RegistryLimits {
    let mut limits = RegistryLimits::from(&leadership.context.limits());
    let other_count = count_in_other_partitions(leadership, limits.identities).await;
    limits.identities = limits.identities.saturating_sub(other_count);
    limits
}

async fn count_in_other_partitions(leadership: &Leadership, limit: u64) -> u64 {
    let context = &leadership.context;
    let own_partition = leadership.partition();
    let local_count = leadership.reader().statistics();
    let local_count = local_count.total + local_count.modules;
    let threshold = limit / 100 * CACHE_THRESHOLD_PERCENT;
    if let Some(cached) = context
        .identity_counts
        .cached(own_partition, Instant::now())
        && cached + local_count < threshold
    {
        return cached;
    }
    let others = (0..context.partition_count())
        .map(PartitionId)
        .filter(|partition| *partition != own_partition);
    let requests = others.map(|partition| async move {
        let statistics = ask::leader(context, partition, ReadStatistics, COUNT_TIMEOUT)
            .await
            .ok()?;
        Some((
            partition,
            statistics.total_devices + statistics.total_modules,
        ))
    });
    let counted = join_all(requests).await;
    context
        .identity_counts
        .record(counted.into_iter().flatten(), Instant::now());
    context.identity_counts.sum_except(own_partition)
}
