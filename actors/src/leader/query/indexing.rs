//! Builds indexes on demand for queries.
//!
//! An equality condition on an unindexed path makes the leader build an index, incrementally through the log and one at
//! a time per partition. At the index limit, the least recently used one is evicted if it has been idle long enough.

use std::collections::HashMap;
use std::time::Duration;

use parking_lot::Mutex;
use roost_partition::{BuildIndex, IndexPath, IndexStep, QueryRun};
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::leader::Leadership;
use crate::node::metrics;

/// The maximum number of twins indexed per log entry.
const TWINS_PER_STEP: u32 = 2048;
/// An index that was used within this time is not evicted.
const MIN_IDLE_TIME: Duration = Duration::from_secs(600);

/// The use of a partition's indexes in one term. A new leader begins as if every index had just been used.
#[derive(Debug, Default)]
pub(crate) struct Indexing {
    usage: Mutex<Usage>,
    /// Notified when there is an index to build.
    build_requested: Notify,
}

#[derive(Debug)]
struct Usage {
    since: Instant,
    used: HashMap<IndexPath, Instant>,
    building: Option<BuildIndex>,
}

impl Default for Usage {
    fn default() -> Usage {
        Usage {
            since: Instant::now(),
            used: HashMap::new(),
            building: None,
        }
    }
}

impl Indexing {
    /// Records the index that a query used, and requests an index for a path that had none.
    pub(crate) fn record_use(&self, leadership: &Leadership, run: &QueryRun) {
        let max_indexes = leadership
            .context
            .limits()
            .max_indexed_paths
            .min(roost_model::limits::MAX_INDEXED_PATHS);
        if run.used.is_none() && (run.unindexed.is_empty() || max_indexes == 0) {
            return;
        }
        let mut usage = self.usage.lock();
        if let Some(used) = &run.used {
            usage.used.insert(used.clone(), Instant::now());
        }
        let Some(path) = run
            .unindexed
            .first()
            .filter(|_| usage.building.is_none() && max_indexes > 0)
        else {
            return;
        };
        let existing = match leadership.reader().indexes() {
            Ok(existing) => existing,
            Err(error) => return tracing::error!(%error, "indexes cannot be read"),
        };
        usage.used.retain(|path, _| existing.contains(path));
        let instead_of = usage.eviction_candidate(&existing);
        if existing.len() >= max_indexes as usize
            && instead_of.is_none()
            && !existing.contains(path)
        {
            return;
        }
        usage.building = Some(BuildIndex {
            path: path.clone(),
            most: max_indexes,
            instead_of,
            step: TWINS_PER_STEP,
        });
        self.build_requested.notify_one();
    }
}

impl Usage {
    /// Returns the least recently used index, if it has been idle long enough to be evicted.
    fn eviction_candidate(&self, existing: &[IndexPath]) -> Option<IndexPath> {
        let last_use = |path: &IndexPath| *self.used.get(path).unwrap_or(&self.since);
        existing
            .iter()
            .min_by_key(|path| last_use(path))
            .filter(|path| last_use(path).elapsed() >= MIN_IDLE_TIME)
            .cloned()
    }
}

/// Leader task: builds the indexes that queries have requested, one at a time.
pub(crate) async fn build_indexes(leadership: Leadership) {
    let indexing = &leadership.state.indexing;
    loop {
        indexing.build_requested.notified().await;
        let operation = indexing.usage.lock().building.clone();
        if let Some(operation) = operation {
            build_index(&leadership, operation).await;
            indexing.usage.lock().building = None;
        }
    }
}

/// Proposes steps until the index is built or a proposal fails; then the next query requests it
/// again.
async fn build_index(leadership: &Leadership, mut operation: BuildIndex) {
    let budget = leadership.budget();
    let partition = leadership.partition();
    tracing::info!(%partition, path = %operation.path, "building an index");
    loop {
        let started_at = Instant::now();
        operation.step = budget.batch_size(TWINS_PER_STEP as usize) as u32;
        match leadership.propose(operation.clone()).await {
            Ok(IndexStep::Unfinished) => budget.spend(started_at.elapsed()).await,
            Ok(IndexStep::Built) => {
                metrics::index_built(&leadership.context.hub);
                return tracing::info!(%partition, path = %operation.path, "index built");
            }
            Ok(_) => return,
            Err(refused) => {
                return tracing::debug!(?refused, %partition, "an index was not built by this leader");
            }
        }
    }
}
