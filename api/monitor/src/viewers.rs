//! The limit on the readers of merged streams.

use std::sync::Arc;

use roost_model::ErrorCode;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::error::MonitorError;
use crate::metrics::StreamMetrics;

/// The limit on open streams and long polls of one kind, per hub and listener.
const MAX_READERS: usize = 64;

/// Limits the number of concurrent readers of a hub's feed or merged telemetry.
#[derive(Debug)]
pub(crate) struct ReaderLimit {
    permits: Arc<Semaphore>,
    metrics: StreamMetrics,
}

/// One reader's permit, released on drop.
#[derive(Debug)]
pub(crate) struct ReaderPermit {
    _permit: OwnedSemaphorePermit,
    metrics: StreamMetrics,
}

impl ReaderLimit {
    pub(crate) fn new(hub: &str, stream: &'static str) -> Self {
        ReaderLimit {
            permits: Arc::new(Semaphore::new(MAX_READERS)),
            metrics: StreamMetrics::new(hub, stream),
        }
    }

    pub(crate) fn try_acquire(&self) -> Result<ReaderPermit, MonitorError> {
        let permit = Arc::clone(&self.permits).try_acquire_owned().map_err(|_| {
            let reason = format!(
                "this node has reached the limit of {MAX_READERS} readers of this stream: close one, or use another node"
            );
            MonitorError::new(ErrorCode::ThrottlingException, reason)
        })?;
        self.metrics.readers.increment(1);
        Ok(ReaderPermit {
            _permit: permit,
            metrics: self.metrics.clone(),
        })
    }
}

impl ReaderPermit {
    pub(crate) fn count_skipped(&self, entries: u64) {
        self.metrics.skipped.increment(entries);
    }
}

impl Drop for ReaderPermit {
    fn drop(&mut self) {
        self.metrics.readers.decrement(1);
    }
}
