//! Admission by rank: how much work for sessions an edge has under way at a partition's leader.
//!
//! Each rank has a window of requests. A place becomes free with an answer, so work is admitted at the rate at which the
//! leader serves it, and the telemetry of attached devices, which needs no place, waits behind a few windows at most.
//!
//! | rank | work | when the window is full |
//! |---|---|---|
//! | attached | subscriptions, twins, new tokens | waits |
//! | newcomer | attaching, proving a credential | waits behind the attached; refused when the queue is long or slow |
//! | multiplexed newcomer | attaching on a shared connection | waits without a limit; one window of them at a time is among the newcomers |
//! | clean-up | detaching | waits |

use std::sync::Arc;
use std::time::Duration;

use dashmap::DashMap;
use roost_model::PartitionId;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::Context;
use super::metrics::{self, Population};
use crate::wire::error::HubError;

/// Newcomers that are being served, of all partitions of a hub together.
const HUB_WINDOW: usize = 512;
const MIN_WINDOW: usize = 16;
/// The window of attached devices is so many times that of newcomers.
const ATTACHED_FACTOR: usize = 4;
/// Newcomers of a hub that may wait, and for how long.
const MAX_WAITING: usize = 16_384;
const MAX_WAIT: Duration = Duration::from_secs(5);

/// The windows of one hub at this node.
#[derive(Debug, Default)]
pub(crate) struct Admission {
    windows: DashMap<PartitionId, Windows>,
    pub(crate) waiting: Population,
}

#[derive(Debug, Clone)]
struct Windows {
    attached: Arc<Semaphore>,
    newcomers: Arc<Semaphore>,
    multiplexed: Arc<Semaphore>,
    cleanup: Arc<Semaphore>,
}

/// A place in a window, which is free again when this is dropped.
#[derive(Debug)]
pub struct Turn {
    _permit: Option<OwnedSemaphorePermit>,
}

impl Context {
    fn windows(&self, partition: PartitionId) -> Windows {
        if let Some(windows) = self.admission.windows.get(&partition) {
            return windows.clone();
        }
        let size = (HUB_WINDOW / usize::from(self.partition_count().max(1))).max(MIN_WINDOW);
        let window = |size| Arc::new(Semaphore::new(size));
        let windows = self.admission.windows.entry(partition).or_insert(Windows {
            attached: window(ATTACHED_FACTOR * size),
            newcomers: window(size),
            multiplexed: window(size),
            cleanup: window(size),
        });
        windows.clone()
    }

    pub(crate) async fn attached_turn(&self, partition: PartitionId) -> Turn {
        wait_for(self.windows(partition).attached).await
    }

    pub(crate) async fn cleanup_turn(&self, partition: PartitionId) -> Turn {
        wait_for(self.windows(partition).cleanup).await
    }

    /// A newcomer's turn, if nobody waits.
    pub(crate) fn free_newcomer_turn(&self, partition: PartitionId) -> Option<Turn> {
        let windows = self.windows(partition);
        let is_free = windows.attached.available_permits() > 0;
        let permit = is_free.then(|| windows.newcomers.try_acquire_owned().ok())??;
        Some(Turn {
            _permit: Some(permit),
        })
    }

    /// Waits for a newcomer's turn. A caller that gives up leaves the queue.
    ///
    /// # Errors
    /// 503001 at once when the queue is full, and after [`MAX_WAIT`].
    pub(crate) async fn newcomer_turn(&self, partition: PartitionId) -> Result<Turn, HubError> {
        if let Some(turn) = self.free_newcomer_turn(partition) {
            return Ok(turn);
        }
        if self.admission.waiting.count() < MAX_WAITING {
            let turn = self.queue_as_newcomer(self.windows(partition));
            if let Ok(turn) = tokio::time::timeout(MAX_WAIT, turn).await {
                return Ok(turn);
            }
        }
        metrics::newcomer_refused(&self.hub);
        Err(HubError::unavailable(
            "the hub is busy with other connections: try again in a few seconds",
        ))
    }

    /// Waits for a newcomer's turn however long that takes, so the caller must bound its waiters. A gateway attaches a
    /// refused link again at once, and refusing a fleet's links every second would take all of a node's time.
    pub(crate) async fn multiplexed_turn(&self, partition: PartitionId) -> Turn {
        let windows = self.windows(partition);
        let _queued = wait_for(Arc::clone(&windows.multiplexed)).await;
        self.queue_as_newcomer(windows).await
    }

    async fn queue_as_newcomer(&self, windows: Windows) -> Turn {
        let _waiting = self.admission.waiting.join();
        let turn = wait_for(windows.newcomers).await;
        drop(wait_for(windows.attached).await);
        turn
    }
}

async fn wait_for(window: Arc<Semaphore>) -> Turn {
    // The semaphores are never closed.
    Turn {
        _permit: window.acquire_owned().await.ok(),
    }
}
