//! Reported properties, batched for each session.
//!
//! A device may report again without waiting for an answer, and its last report must win. So a
//! session has one request in flight, which carries all waiting reports in their order.

use std::sync::Arc;

use roost_model::{ErrorCode, Patch};
use tokio::sync::oneshot;

use crate::edge::DeviceClient;
use crate::node::session::EdgeSession;
use crate::wire::error::HubError;
use crate::wire::trouble::TroubleKind;
use crate::wire::twin::{Report, ReportProperties};

impl DeviceClient {
    /// Merges a patch into the session's reported properties and returns their new `$version`. Patches are applied in
    /// call order, regardless of when the futures are polled.
    ///
    /// # Errors
    /// 412001 if `$version` is not `expected`, 413001 above the size limit; otherwise as [`DeviceClient::twin`].
    pub fn report(
        &self,
        session: &Arc<EdgeSession>,
        patch: Patch,
        expected: Option<u64>,
    ) -> impl Future<Output = Result<u64, HubError>> + Send + use<> {
        let response = self
            .throttle_twin(session)
            .map(|()| session.reports.push(Report { expected, patch }));
        let devices = self.clone();
        // Delays the session's detach, after which the log would refuse the report.
        let session = session.track_record();
        async move {
            let mut response = response?;
            let _guard = session.reports.request_lock.lock().await;
            loop {
                match response.try_recv() {
                    Ok(reported) => return reported,
                    Err(oneshot::error::TryRecvError::Empty) => devices.report_next(&session).await,
                    // The call that had this report in its batch was cancelled.
                    Err(oneshot::error::TryRecvError::Closed) => {
                        let reason = "the request that carried the report was interrupted";
                        return Err(HubError::new(ErrorCode::ServerError, reason));
                    }
                }
            }
        }
    }

    /// Runs [`DeviceClient::report`] in the background. The receiver fails if the node stops.
    pub fn spawn_report(
        &self,
        session: &Arc<EdgeSession>,
        patch: Patch,
        expected: Option<u64>,
    ) -> oneshot::Receiver<Result<u64, HubError>> {
        let reporting = self.report(session, patch, expected);
        self.context.short_tasks().spawn_with_output(reporting)
    }

    async fn report_next(&self, session: &EdgeSession) {
        let (reports, callers) = session.reports.next_batch();
        let request = ReportProperties {
            identity: session.identity.clone(),
            epoch: session.epoch,
            reports,
        };
        let responses = match self.send_session_request(session, request).await {
            Ok(responses) => responses
                .into_iter()
                .map(|response| {
                    let response = response.map_err(HubError::from);
                    let refused = |error: &_| {
                        self.refused(&session.identity, TroubleKind::RequestRefused, error)
                    };
                    response.inspect_err(refused)
                })
                .collect(),

            Err(error) => vec![Err(error); callers.len()],
        };

        for (caller, response) in callers.into_iter().zip(responses) {
            self.record_twin_operation(session, "updateTwin", response.as_ref().err());
            // The device may have disconnected.
            let _ = caller.send(response);
        }
    }
}
