//! Measures how far compaction is behind, for the [`Pacer`](crate::pacer::Pacer), the log, the status and the metrics.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::control::disk_probe::TABLES;
use crate::shared::Shared;
use crate::store::HealthField;
use crate::{blocking, metrics};

const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// Storage counts as behind once writes wait this long...
const NOTABLE_DELAY: Duration = Duration::from_millis(50);
/// ...and for this long afterwards, because the backlog drops at the end of each compaction.
const HOLD_TIME: Duration = Duration::from_secs(30);

pub(crate) async fn run(shared: Arc<Shared>) {
    let mut delayed_at: Option<Instant> = None;
    let mut last_pending = None;
    loop {
        sleep(CHECK_INTERVAL).await;
        let state = shared.storage.state.clone();
        let Ok(backlog) = blocking::run(move || state.backlog()).await else {
            continue;
        };
        shared.disks.pacer.set_backlog(backlog);
        let delay = shared.disks.pacer.delay();
        let pending = shared.storage.state.pending_after();
        let is_stalled = pending.is_some() && pending == last_pending;
        last_pending = pending;
        if delay >= NOTABLE_DELAY || is_stalled {
            if delayed_at.replace(Instant::now()).is_none() {
                tracing::warn!(
                    event_bytes = backlog.large_bytes,
                    table_bytes = backlog.small_bytes,
                    table_files = backlog.small_files,
                    unflushed_buffers = backlog.unflushed_buffers,
                    is_stalled,
                    "storage is behind: acknowledgements are delayed until flushes and compactions catch up"
                );
            }
        } else if delayed_at.take_if(|at| at.elapsed() >= HOLD_TIME).is_some() {
            tracing::info!("storage has caught up");
        }
        metrics::disks::backlog(backlog, delayed_at.is_some());
        let field =
            delayed_at.map(|_| HealthField::Backlog(backlog.large_bytes + backlog.small_bytes));
        let stores = shared.stores.all.lock();
        if let Some(tables) = stores.iter().find(|it| it.store.name() == TABLES) {
            tables.health.lock().extension.0 = Vec::from_iter(field);
        }
    }
}
