//! Queries at this node's own replicas.

pub(crate) mod inline;

use std::collections::HashMap;
use std::time::Duration;

use parking_lot::Mutex;
use roost_model::PartitionId;
use roost_partition::IndexPath;
use tokio::time::Instant;

/// A node that serves queries locally still sends one query per interval to the leader, so that the leader does not
/// evict the index as unused.
const REPORT_INTERVAL: Duration = Duration::from_secs(120);

/// When this node last reported the use of each index to its leader.
#[derive(Debug, Default)]
pub(crate) struct IndexUseReports(Mutex<HashMap<(PartitionId, IndexPath), Instant>>);

impl IndexUseReports {
    /// Whether the leader should answer this query, and so learn that the index is in use. True once in each interval.
    pub(crate) fn take_due(&self, partition: PartitionId, used: &IndexPath) -> bool {
        let mut reported = self.0.lock();
        let key = (partition, used.clone());
        if reported
            .get(&key)
            .is_some_and(|at| at.elapsed() < REPORT_INTERVAL)
        {
            return false;
        }
        reported.retain(|_, at| at.elapsed() < REPORT_INTERVAL);
        reported.insert(key, Instant::now());
        true
    }
}
