//! The state of a session's twin traffic: changes on their way to the device, and reports on their way from it.

pub(crate) mod desired;

use std::collections::VecDeque;

use tokio::sync::{Mutex, oneshot};

use crate::wire::error::HubError;
use crate::wire::twin::Report;

/// The maximum number of reports in one request.
const BATCH_REPORTS: usize = 64;
/// A batch is full once it has this many bytes.
const BATCH_BYTES: usize = 256 << 10;

type Reported = Result<u64, HubError>;

/// One session's pending updates of reported properties.
#[derive(Debug, Default)]
pub(crate) struct Reports {
    pending: parking_lot::Mutex<VecDeque<(Report, oneshot::Sender<Reported>)>>,
    /// Held while a request is in flight.
    pub(crate) request_lock: Mutex<()>,
}

impl Reports {
    pub(crate) fn push(&self, report: Report) -> oneshot::Receiver<Reported> {
        let (sender, response) = oneshot::channel();
        self.pending.lock().push_back((report, sender));
        response
    }

    pub(crate) fn next_batch(&self) -> (Vec<Report>, Vec<oneshot::Sender<Reported>>) {
        let mut bytes = 0;
        let mut pending = self.pending.lock();
        let fits = |(report, _): &&(Report, _)| {
            let fits = bytes < BATCH_BYTES;
            bytes += report.patch.encoded_len();
            fits
        };
        let count = pending.iter().take(BATCH_REPORTS).take_while(fits).count();
        pending.drain(..count).unzip()
    }
}
