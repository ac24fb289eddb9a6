//! A device's own twin.

use bytes::Bytes;
use roost_cluster::blocking;
use roost_model::exact::check_integers;
use roost_model::twin::{DeviceTwin, Object};
use roost_model::{ErrorCode, Limits, Patch};
use tokio::task::unconstrained;

use crate::refusal::Refusal;
use crate::session::Session;

/// Bytes of a twin or a report that are worked on where the caller runs. A device may ask for a hundred at once.
const SMALL: usize = 4 * 1024;

impl Session {
    /// The device's twin as JSON: desired and reported properties with their `$version`, without
    /// `$metadata` and tags. It is read after the subscriptions that have begun, so a device misses no change if it
    /// subscribes and reads without waiting in between.
    ///
    /// # Errors
    /// 400027 when the session is over, 503001 without a leader.
    pub async fn twin(&self) -> Result<Vec<u8>, Refusal> {
        self.wait_for_subscriptions().await;
        let (devices, slot) = self.parts();
        let fetched = self
            .runtime()
            .spawn(async move { devices.twin(&slot).await });
        let twin = fetched.await.map_err(|_| Refusal::stopping())??;
        let size = twin.bytes().map_or(0, Bytes::len);
        let write = move || serde_json::to_vec(&DeviceTwin(twin.view()));
        self.offload(size, write)
            .await?
            .map_err(|error| Refusal::new(ErrorCode::ServerError, error.to_string()))
    }

    /// Merges a JSON document into the reported properties; gives their new `$version`. With
    /// `expected` only if they are at that `$version`. Documents are merged in the order of calls, whether
    /// anybody waits or not.
    ///
    /// # Errors
    /// 400004 for what is no JSON object or breaks a rule of twins, 412001 for another `$version`,
    /// 413001 when the reported properties would be larger than they may, 400027 when the session is
    /// over, 503001 without a leader.
    pub fn report(
        &self,
        json: &[u8],
        expected: Option<u64>,
    ) -> impl Future<Output = Result<u64, Refusal>> + use<> {
        let patch = parse_patch(json, &self.limits());
        let reporting = patch.map(|patch| self.report_patch(patch, expected));
        async move { reporting?.await }
    }

    /// The first half of [`Session::report`] for threads that serve other devices: a long document is parsed on
    /// another one. Calls end in the order in which they were first polled.
    ///
    /// # Errors
    /// 400004 for what is no JSON object or breaks a rule of twins.
    pub async fn parse_report(&self, json: Bytes) -> Result<Patch, Refusal> {
        let (size, devices) = (json.len(), self.parts().0);
        let parse = move || parse_patch(&json, &devices.limits());
        self.offload(size, parse).await?
    }

    /// The second half of [`Session::report`], with its order and its other errors.
    pub fn report_patch(
        &self,
        patch: Patch,
        expected: Option<u64>,
    ) -> impl Future<Output = Result<u64, Refusal>> + use<> {
        let (devices, slot) = self.parts();
        let reporting = self.runtime().spawn(devices.report(&slot, patch, expected));
        async move { Ok(reporting.await.map_err(|_| Refusal::stopping())??) }
    }

    /// Runs `work` after the session's earlier work; on a blocking thread if `bytes` is large.
    async fn offload<T: Send + 'static>(
        &self,
        bytes: usize,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Refusal> {
        // A task that has used up tokio's budget would not get its place in the queue.
        let _turn = unconstrained(self.twin_turn.lock()).await;
        if bytes <= SMALL {
            return Ok(work());
        }
        match self.runtime().spawn(blocking::run(work)).await {
            Ok(Ok(done)) => Ok(done),
            _ => Err(Refusal::stopping()),
        }
    }
}

fn parse_patch(json: &[u8], limits: &Limits) -> Result<Patch, Refusal> {
    let invalid = |reason: String| Refusal::new(ErrorCode::ArgumentInvalid, reason);
    // Before a reader of JSON has rounded them.
    check_integers(json).map_err(|error| invalid(error.to_string()))?;
    let object: Object = serde_json::from_slice(json)
        .map_err(|error| invalid(format!("the reported properties cannot be read: {error}")))?;
    Patch::new(object, limits).map_err(|error| invalid(error.to_string()))
}
