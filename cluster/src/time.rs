//! The cluster's time, which tolerates a minority of wrong clocks.
//!
//! Nodes exchange their wall clocks once a second. Cluster time is an offset from each machine's monotonic uptime. It
//! is adjusted only when a majority of the voters' clocks is ahead or behind, and only as far as the nearest clock of
//! that majority.
//!
//! ```text
//!  every node, once a second: reads its peers' clocks ──► offsets of their wall clocks to this machine's uptime
//!                                                             │ the rule (`clock_sync/agreement.rs`)
//!  entries, retention, expiry, tokens ◄─ ClusterClock::now ◄──┘ one offset: the cluster's time
//! ```
//!
//! A node with a wrong clock keeps serving with the correct time, and is reported in the log, metrics and status.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use roost_admin::TimeSource;
use roost_engine::SeededBug;
use roost_model::{NodeId, Timestamp};
use tokio::sync::watch;

use crate::clock::Clock;

/// Sentinel offset that selects the machine's own clock.
const USE_OWN_CLOCK: i64 = i64::MIN;

/// A node's view of the cluster's clocks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Clocks {
    /// The source of its time.
    pub source: TimeSource,
    /// How many milliseconds each recently read clock, including this node's, is ahead of cluster time; negative if
    /// behind.
    pub offsets: BTreeMap<NodeId, i64>,
}

/// A clock that shows the cluster's time.
#[derive(Debug)]
pub(crate) struct ClusterClock {
    /// The machine's own clock.
    pub(crate) local: Arc<dyn Clock>,
    /// The cluster's time minus the machine's uptime, in milliseconds, or [`USE_OWN_CLOCK`].
    offset: AtomicI64,
    /// The uptime, in milliseconds, until which expiry by age is suspended.
    settled_at: AtomicU64,
    pub(crate) source: watch::Sender<TimeSource>,
    pub(crate) offsets: Mutex<BTreeMap<NodeId, i64>>,
}

// === impl ClusterClock ===

impl ClusterClock {
    pub(crate) fn new(local: Arc<dyn Clock>) -> ClusterClock {
        ClusterClock {
            local,
            offset: AtomicI64::new(USE_OWN_CLOCK),
            settled_at: AtomicU64::new(u64::MAX),
            source: watch::Sender::new(TimeSource::None),
            offsets: Mutex::default(),
        }
    }

    /// Waits until the cluster time is known.
    pub(crate) async fn known(&self) {
        let mut source = self.source.subscribe();
        // The sender lives as long as `self`.
        let _ = source.wait_for(|source| *source != TimeSource::None).await;
    }

    /// Returns whether events may expire by age. False for a while after a large time step or a cold start of the
    /// cluster, so that an operator can notice if a majority of clocks is wrong.
    pub(crate) fn is_settled(&self) -> bool {
        millis(self.local.uptime()) >= self.settled_at.load(Ordering::Relaxed)
    }

    pub(crate) fn view(&self) -> Clocks {
        Clocks {
            source: *self.source.borrow(),
            offsets: self.offsets.lock().clone(),
        }
    }

    /// Returns how much longer expiry by age is suspended.
    pub(crate) fn expiry_suspended_for(&self) -> Duration {
        let settled_at = self.settled_at.load(Ordering::Relaxed);
        Duration::from_millis(settled_at.saturating_sub(millis(self.local.uptime())))
    }

    pub(crate) fn offset(&self) -> Option<i64> {
        Some(self.offset.load(Ordering::Relaxed)).filter(|offset| *offset != USE_OWN_CLOCK)
    }

    /// The machine's wall clock minus its uptime, in milliseconds.
    pub(crate) fn own_offset(&self) -> i64 {
        let wall = self.local.now();
        let uptime = self.local.uptime();
        wall.as_millis() as i64 - millis(uptime) as i64
    }

    pub(crate) fn set_offset(&self, offset: i64) {
        self.offset.store(offset, Ordering::Relaxed);
    }

    pub(crate) fn settle_for(&self, period: Duration) {
        let at = millis(self.local.uptime()).saturating_add(millis(period));
        self.settled_at.store(at, Ordering::Relaxed);
    }

    pub(crate) fn set_source(&self, source: TimeSource) {
        self.source
            .send_if_modified(|current| std::mem::replace(current, source) != source);
    }
}

impl Clock for ClusterClock {
    fn now(&self) -> Timestamp {
        if SeededBug::OwnClock.is_in() {
            return self.local.now();
        }
        match self.offset() {
            None => self.local.now(),
            Some(offset) => Timestamp(millis(self.local.uptime()).saturating_add_signed(offset)),
        }
    }

    fn uptime(&self) -> Duration {
        self.local.uptime()
    }
}

pub(crate) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
