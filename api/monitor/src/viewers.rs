//! The limit on the readers of merged streams.

use std::sync::Arc;

use roost_model::ErrorCode;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::error::MonitorError;
use crate::metrics::StreamMetrics;

/// The limit on open streams and long polls of one kind, per hub and listener.
const MAX_VIEWERS: usize = 64;

/// The readers of one kind of stream of a hub.
#[derive(Debug)]
pub(crate) struct Viewers {
    permits: Arc<Semaphore>,
    metrics: StreamMetrics,
}

/// One reader's permit, released on drop.
#[derive(Debug)]
pub(crate) struct Viewer {
    _permit: OwnedSemaphorePermit,
    metrics: StreamMetrics,
}

impl Viewers {
    pub(crate) fn new(hub: &str, stream: &'static str) -> Self {
        Viewers {
            permits: Arc::new(Semaphore::new(MAX_VIEWERS)),
            metrics: StreamMetrics::new(hub, stream),
        }
    }

    pub(crate) fn admit(&self) -> Result<Viewer, MonitorError> {
        let permit = Arc::clone(&self.permits).try_acquire_owned().map_err(|_| {
            let reason = format!(
                "this node serves {MAX_VIEWERS} readers of this stream already: close one, or use another node"
            );
            MonitorError::new(ErrorCode::ThrottlingException, reason)
        })?;
        self.metrics.readers.increment(1);
        Ok(Viewer {
            _permit: permit,
            metrics: self.metrics.clone(),
        })
    }
}

impl Viewer {
    pub(crate) fn count_skipped(&self, entries: u64) {
        self.metrics.skipped.increment(entries);
    }
}

impl Drop for Viewer {
    fn drop(&mut self) {
        self.metrics.readers.decrement(1);
    }
}
