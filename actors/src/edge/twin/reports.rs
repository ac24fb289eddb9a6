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
    /// it ends before a leader has answered.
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

    /// Sends reports again until a leader answers or the session ends.
    async fn resend_reports(
        &self,
        session: &EdgeSession,
        reports: Vec<Report>,
        refused: Refused,
    ) -> Answer<ReportProperties> {
        let mut may_be_applied = refused == Refused::Unknown;
        while session.close_reason().is_none() {
            tokio::time::sleep(RETRY_INTERVAL).await;
            // The permit bounds the number of sessions that look for a leader.
            let _permit = self.context.session_permit(session.partition).await;
            let response = if may_be_applied {
                self.report_if_missing(session, &reports).await
            } else {
                self.send_reports(session, reports.clone()).await
            };
            match response {
                Err(Refused::NotLeader(_)) => {}
                Err(Refused::Unknown) => may_be_applied = true,
                response => return response,
            }
        }
        Err(if may_be_applied {
            Refused::Unknown
        } else {
            refused
        })
    }

    /// Applies reports whose outcome is unknown, unless the twin already has their values. Only the session writes
    /// those, and it sends nothing else meanwhile.
    async fn report_if_missing(
        &self,
        session: &EdgeSession,
        reports: &[Report],
    ) -> Answer<ReportProperties> {
        let request = FetchOwnTwin {
            identity: session.identity.clone(),
            epoch: session.epoch,
        };
        let read = ask::try_leader(&self.context, session.partition, request, TWIN_TIMEOUT);
        let twin = decode_twin(read.await?)?;
        let version = twin.view().reported_version;
        let limits = TwinLimits::from(&self.context.limits());
        if let Some(before) = version.checked_sub(reports.len() as u64)
            && (before..)
                .zip(reports)
                .all(|(at, report)| report.expected.is_none_or(|expected| expected == at))
            && twin
                .view()
                .has_reported(reports.iter().map(|report| &report.patch), limits)
        {
            return Ok((before + 1..=version).map(Ok).collect());
        }
        // The earlier attempt may still be committed. The expected versions then make this one fail.
        let guard = |(at, report): (u64, &Report)| Report {
            expected: report.expected.or(Some(at)),
            patch: report.patch.clone(),
        };
        let guarded: Vec<_> = (version..).zip(reports).map(guard).collect();
        let expects_current = guarded.first().and_then(|first| first.expected) == Some(version);
        let mut responses = self.send_reports(session, guarded).await?;
        if expects_current && responses.first().is_some_and(is_version_mismatch) {
            return Err(Refused::Unknown);
        }
        // A refused report leaves the version behind, so those after it fail without a fault of their own.
        for (report, response) in reports.iter().zip(&mut responses) {
            if report.expected.is_none() && is_version_mismatch(response) {
                *response = Err(Refused::NotLeader(None));
            }
        }
        Ok(responses)
    }
}

fn is_version_mismatch(response: &Result<u64, Refused>) -> bool {
    let mismatch = ErrorCode::PreconditionFailed.number();
    matches!(response, Err(Refused::Rejected { code, .. }) if *code == mismatch)
}
