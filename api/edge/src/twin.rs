//! A device's own twin.

use bytes::Bytes;
use roost_cluster::blocking;
use roost_model::exact::check_integers;
use roost_model::twin::{DeviceTwin, Object, check_object_count};
use roost_model::{ErrorCode, Limits, Patch};
use tokio::task::unconstrained;

use crate::refusal::Refusal;
use crate::session::Session;

/// Twins and reported-property patches up to this size are processed on the caller's thread. The limit is low because a
/// device may send a hundred requests at once.
const MAX_INLINE_BYTES: usize = 4 * 1024;

impl Session {
    /// Returns the device's twin as JSON: desired and reported properties with their `$version`, without `$metadata` or
    /// tags. Waits for pending subscriptions first, so a device that pipelines a subscribe and a read misses no change.
    ///
    /// # Errors
    /// 400027 when the session is over. Without a leader it waits, and fails with 503001 only if the session ends.
    pub async fn twin(&self) -> Result<Vec<u8>, Refusal> {
        self.wait_for_subscriptions().await;
        let twin = self
            .retry_at_leader(|devices, slot| async move { devices.twin(&slot).await })
            .await?;
        let size = twin.bytes().map_or(0, Bytes::len);
        let write = move || serde_json::to_vec(&DeviceTwin(twin.view()));
        self.offload(size, write)
            .await?
            .map_err(|error| Refusal::new(ErrorCode::ServerError, error.to_string()))
    }

    /// Parses a document for [`Session::report_patch`], on a blocking thread if it is large. Calls complete in the
    /// order in which they were first polled.
    ///
    /// # Errors
    /// 400004 if it is not a JSON object or violates a twin rule.
    pub async fn parse_report(&self, json: Bytes) -> Result<Patch, Refusal> {
        let size = json.len();
        let devices = self.task_handles().0;
        let parse = move || parse_patch(&json, &devices.limits());
        self.offload(size, parse).await?
    }

    /// Merges a patch into the reported properties and returns their new `$version`. If `expected` is set, the current
    /// `$version` must equal it. Patches are merged in call order, even if the futures are never polled.
    ///
    /// # Errors
    /// 412001 for a `$version` mismatch, 413001 above the size limit, 400027 if the session has ended. Without a leader
    /// it waits, and fails with 503001 only if the session ends.
    pub fn report_patch(
        &self,
        patch: Patch,
        expected: Option<u64>,
    ) -> impl Future<Output = Result<u64, Refusal>> + use<> {
        let (devices, slot) = self.task_handles();
        let reporting = devices.spawn_report(&slot, patch, expected);
        async move { Ok(reporting.await.map_err(|_| Refusal::stopping())??) }
    }

    /// Runs `work` after the session's earlier work; on a blocking thread if `bytes` is large.
    async fn offload<T: Send + 'static>(
        &self,
        bytes: usize,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Refusal> {
        // Without `unconstrained`, a task out of tokio's coop budget would yield before it joins the queue.
        let _guard = unconstrained(self.twin_lock.lock()).await;
        if bytes <= MAX_INLINE_BYTES {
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
    // Check integers before the JSON parser rounds them.
    check_integers(json).map_err(|error| invalid(error.to_string()))?;
    check_object_count(&String::from_utf8_lossy(json), limits.max_reported_bytes)
        .map_err(|error| Refusal::new(ErrorCode::MessageTooLarge, error.to_string()))?;
    let object: Object = serde_json::from_slice(json)
        .map_err(|error| invalid(format!("the reported properties cannot be read: {error}")))?;
    Patch::new(object, limits).map_err(|error| invalid(error.to_string()))
}
