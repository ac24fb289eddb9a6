//! The state of a session's twin traffic: changes on their way to the device, and reports on their way from it.

pub(crate) mod desired;

use std::collections::VecDeque;

use tokio::sync::{Mutex, oneshot};

use crate::wire::error::HubError;
use crate::wire::twin::Report;

/// The most reports in one request.
const BATCH_REPORTS: usize = 64;
/// A batch is full once it has this many bytes.
const BATCH_BYTES: usize = 256 << 10;

type Reported = Result<u64, HubError>;

/// One session's pending updates of reported properties.
#[derive(Debug, Default)]
pub(crate) struct Reports {
    waiting: parking_lot::Mutex<VecDeque<(Report, oneshot::Sender<Reported>)>>,
    /// Held while a request is in flight.
    pub(crate) turn: Mutex<()>,
}

impl Reports {
    pub(crate) fn push(&self, report: Report) -> oneshot::Receiver<Reported> {
        let (done, answer) = oneshot::channel();
        self.waiting.lock().push_back((report, done));
        answer
    }

    pub(crate) fn next_batch(&self) -> (Vec<Report>, Vec<oneshot::Sender<Reported>>) {
        let mut bytes = 0;
        let mut waiting = self.waiting.lock();
        let fits = |(report, _): &&(Report, _)| {
            let fits = bytes < BATCH_BYTES;
            bytes += report.patch.encoded_len();
            fits
        };
        let count = waiting.iter().take(BATCH_REPORTS).take_while(fits).count();
        waiting.drain(..count).unzip()
    }
}
