//! The hub's quota of identities, over all partitions.
//!
//! `apply` knows only its own partition's identities. So a leader counts those of the other
//! partitions before it proposes new ones, and puts the remaining quota into the command.
//! Identities that are created in several partitions at the same moment may exceed the limit by
//! their number.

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
/// A partition that does not answer within this time keeps its last count.
const COUNT_TIMEOUT: Duration = Duration::from_secs(1);

/// The limits for a command that adds identities to this partition.
pub(crate) async fn remaining_quota(leadership: &Leadership) -> RegistryLimits {
    let mut limits = RegistryLimits::from(&leadership.context.limits());
    let elsewhere = count_elsewhere(leadership, limits.identities).await;
    limits.identities = limits.identities.saturating_sub(elsewhere);
    limits
}

async fn count_elsewhere(leadership: &Leadership, limit: u64) -> u64 {
    let context = &leadership.context;
    let me = leadership.partition();
    let here = leadership.reader().statistics();
    let here = here.total + here.modules;
    let threshold = limit / 100 * CACHE_THRESHOLD_PERCENT;
    if let Some(known) = context.identity_counts.known(me, Instant::now())
        && known + here < threshold
    {
        return known;
    }
    let others = (0..context.partition_count())
        .map(PartitionId)
        .filter(|partition| *partition != me);
    let counting = others.map(|partition| async move {
        let part = ask::leader(context, partition, ReadStatistics, COUNT_TIMEOUT)
            .await
            .ok()?;
        Some((partition, part.total_devices + part.total_modules))
    });
    let counted = join_all(counting).await;
    context
        .identity_counts
        .record(counted.into_iter().flatten(), Instant::now());
    context.identity_counts.without(me)
}
