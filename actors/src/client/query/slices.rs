//! Runs a query on one partition in time-limited slices.

use std::collections::BTreeSet;
use std::num::NonZero;

use roost_model::{ErrorCode, PartitionId};
use roost_partition::{QueryPlan, QuerySlice};

use super::{QueryExplanation, RunningQuery};
use crate::client::HubClient;
use crate::wire::error::HubError;
use crate::wire::query::{QueryAnswer, RunQuerySlice};

/// How long a leader works on a slice, in milliseconds. This bounds the work wasted on a remote caller that has gone
/// away, and the time that other queries wait.
const WORK_MS: u32 = 200;
/// The maximum number of partitions queried concurrently.
pub(super) const MAX_CONCURRENT_PARTITIONS: usize = 16;

impl RunningQuery<'_> {
    /// Runs one slice (a time-limited step of the query) at a partition's leader.
    pub(super) async fn slice(
        &self,
        partition: PartitionId,
        slice: QuerySlice,
    ) -> Result<QueryAnswer, HubError> {
        // A query that needs more than one slice is expensive, so limit its concurrency.
        let _permit = match slice.after {
            Some(_) => self.follow_up_permits.acquire().await.ok(),
            None => None,
        };
        let request = RunQuerySlice {
            text: self.text.to_owned(),
            slice,
            work_ms: WORK_MS,
            wanted: self.cancel_guard.wanted(),
        };
        let response = self.client.ask(partition, request).await?;
        self.explanation
            .lock()
            .add(&response.plan, response.looked_at);
        Ok(response)
    }
}

impl HubClient {
    /// Returns the concurrency limit for a query's follow-up slices: enough to keep all CPUs of the partitions' leaders
    /// busy. More would only delay other queries.
    pub(super) fn follow_up_concurrency(&self, partitions: &[PartitionId]) -> usize {
        let hub = &self.context.hub;
        let leaders = partitions
            .iter()
            .filter_map(|partition| hub.route(*partition));
        let leaders = leaders.collect::<BTreeSet<_>>().len().max(1);
        let processors = std::thread::available_parallelism().map_or(1, NonZero::get);
        (leaders * (processors + 1)).min(MAX_CONCURRENT_PARTITIONS)
    }
}

impl QueryExplanation {
    pub(super) fn add(&mut self, plan: &QueryPlan, looked_at: u64) {
        *self.plans.entry(plan.to_string()).or_default() += 1;
        self.looked_at += looked_at;
    }
}

/// Returns the error for a leader that sent groups instead of rows, or the reverse. Each leader compiles the query's
/// text itself, and may run another release.
pub(super) fn plan_mismatch() -> HubError {
    HubError::new(
        ErrorCode::ServerError,
        "a leader compiled the query differently from this node",
    )
}
