//! Reported properties, batched for each session.
//!
//! A device may report again without waiting for an answer, and its last report must win. So a
//! session has one request in flight, which carries all waiting reports in their order. Without a leader, the request
//! waits for as long as the session lasts.

use std::sync::Arc;
use std::time::Duration;

use roost_model::twin::TwinLimits;
use roost_model::{ErrorCode, Patch};
use tokio::sync::oneshot;

use super::TWIN_TIMEOUT;
use crate::ask;
use crate::edge::{DeviceClient, close_if_superseded};
use crate::node::session::EdgeSession;
use crate::wire::error::{HubError, Refused};
use crate::wire::request::Answer;
use crate::wire::trouble::TroubleKind;
use crate::wire::twin::{FetchOwnTwin, Report, ReportProperties, decode_twin};

/// The delay before reports that found no leader are sent again.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

impl DeviceClient {
    /// Merges a patch into the session's reported properties and returns their new `$version`. Patches are applied in
    /// call order, regardless of when the futures are polled.
    ///
    /// # Errors
    /// 412001 if `$version` is not `expected`, 413001 above the size limit, 400027 when the session is over, 503001 if
    /// the outcome is unknown.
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
        let mut response = self.send_reports(session, reports.clone()).await;
        if let Err(refused @ (Refused::NotLeader(_) | Refused::Unknown)) = response {
            response = Box::pin(self.resend_reports(session, reports, refused)).await;
        }
        let response = response.map_err(HubError::from);
        let responses = match response.inspect_err(|error| close_if_superseded(session, error)) {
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

    async fn send_reports(
        &self,
        session: &EdgeSession,
        reports: Vec<Report>,
    ) -> Answer<ReportProperties> {
        let request = ReportProperties {
            identity: session.identity.clone(),
            epoch: session.epoch,
            reports,
        };
        ask::try_leader(&self.context, session.partition, request, TWIN_TIMEOUT).await
    }

    /// Sends reports again until a leader answers. An unknown outcome is final, unless it concerns a single report
    /// without an expected version.
    async fn resend_reports(
        &self,
        session: &EdgeSession,
        reports: Vec<Report>,
        mut refused: Refused,
    ) -> Answer<ReportProperties> {
        let mut may_be_applied = false;
        while session.close_reason().is_none() {
            may_be_applied |= refused == Refused::Unknown;
            tokio::time::sleep(RETRY_INTERVAL).await;
            // The permit bounds the number of sessions that look for a leader.
            let _permit = self.context.session_permit(session.partition).await;
            let response = match reports.as_slice() {
                _ if !may_be_applied => self.send_reports(session, reports.clone()).await,
                [report] if report.expected.is_none() => {
                    self.report_if_missing(session, &report.patch).await
                }
                _ => break,
            };
            match response {
                Err(next @ (Refused::NotLeader(_) | Refused::Unknown)) => refused = next,
                response => return response,
            }
        }
        Err(if may_be_applied {
            Refused::Unknown
        } else {
            refused
        })
    }

    /// Applies a patch unless the twin already has its values. Only the session writes them, and it sends nothing else
    /// meanwhile.
    async fn report_if_missing(
        &self,
        session: &EdgeSession,
        patch: &Patch,
    ) -> Answer<ReportProperties> {
        let request = FetchOwnTwin {
            identity: session.identity.clone(),
            epoch: session.epoch,
        };
        let read = ask::try_leader(&self.context, session.partition, request, TWIN_TIMEOUT);
        let twin = decode_twin(read.await?)?;
        let version = twin.view().reported_version;
        let limits = TwinLimits::from(&self.context.limits());
        if twin.view().has_reported(patch, limits) {
            return Ok(vec![Ok(version)]);
        }
        // The earlier attempt may still be committed, in which case this one fails.
        let report = Report {
            expected: Some(version),
            patch: patch.clone(),
        };
        let responses = self.send_reports(session, vec![report]).await?;
        let mismatch = ErrorCode::PreconditionFailed.number();
        match responses.as_slice() {
            [Err(Refused::Rejected { code, .. })] if *code == mismatch => Err(Refused::Unknown),
            _ => Ok(responses),
        }
    }
}
