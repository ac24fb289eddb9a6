//! Commits a device's reported properties in order, so that rollouts see every state before it is overwritten.

use roost_model::twin::TwinLimits;
use roost_partition::ReportTwin;
use tokio::sync::oneshot;
use tokio::sync::oneshot::error::TryRecvError;

use super::Device;
use crate::leader::Leadership;
use crate::leader::activity::ActivityGuard;
use crate::leader::proposal::Applied;
use crate::leader::twin_size::ProposedChange;
use crate::node::metrics;
use crate::wire::error::Refused;
use crate::wire::reply::ReplyPort;
use crate::wire::request::{Answer, Request};
use crate::wire::twin::{Report, ReportProperties};

impl Device {
    /// Commits a request's reports after those of the previous request.
    pub(super) fn report(
        &mut self,
        request: ReportProperties,
        reply: ReplyPort<<ReportProperties as Request>::Answer>,
    ) {
        let (done, receiver) = oneshot::channel();
        let previous = self.last_reports.replace(receiver).and_then(unfinished);
        // Without rollouts, the task reads no table. It can then wait on the consensus runtime, which sends the reply.
        let is_short = previous.is_none() && !self.leadership.has_rollouts();
        let leadership = self.leadership.clone();
        let guard = ActivityGuard::begin(&self.myself.activity);
        let task = async move {
            if let Some(previous) = previous {
                let _ = previous.await;
            }
            let result = apply_reports(&leadership, request).await;
            drop((done, guard));
            reply.send_result(result);
        };
        let context = &self.leadership.context;
        if is_short {
            context.short_tasks().spawn(task);
        } else {
            context.runtime.spawn(task);
        }
    }
}

fn unfinished(mut receiver: oneshot::Receiver<()>) -> Option<oneshot::Receiver<()>> {
    (receiver.try_recv() == Err(TryRecvError::Empty)).then_some(receiver)
}

async fn apply_reports(
    leadership: &Leadership,
    request: ReportProperties,
) -> Answer<ReportProperties> {
    let limits = TwinLimits::from(&leadership.context.limits());
    let operation = |Report { expected, patch }| ReportTwin {
        identity: request.identity.clone(),
        epoch: request.epoch,
        expected,
        patch,
        limits,
    };
    let operations = Vec::from_iter(request.reports.into_iter().map(operation));
    let proposed = Vec::from_iter(operations.iter().map(ProposedChange::of_report));
    let mut outcomes = Vec::with_capacity(operations.len());
    let mut operations = operations.into_iter();
    while operations.len() > 0 {
        match propose_next(leadership, &mut operations).await {
            Ok(applied) => outcomes.extend(applied),
            Err(refused) if outcomes.is_empty() => return Err(refused),
            // The edge must not conclude that no report was applied.
            Err(_) => return Err(Refused::Unknown),
        }
    }
    let respond = |(outcome, proposed): (Applied<ReportTwin>, ProposedChange)| {
        let version = outcome.map_err(|rejection| proposed.refusal(leadership, rejection))?;
        metrics::twin_updated_by_device(&leadership.context.hub);
        Ok(version)
    };
    Ok(outcomes.into_iter().zip(proposed).map(respond).collect())
}

/// Shows the current twin to the rollouts that watch the device. Then proposes one report if there are any such
/// rollouts, and all reports otherwise.
async fn propose_next(
    leadership: &Leadership,
    operations: &mut std::vec::IntoIter<ReportTwin>,
) -> Result<Vec<Applied<ReportTwin>>, Refused> {
    let identity = &operations.as_slice()[0].identity;
    let rollouts = leadership.rollouts_watching(identity)?;
    for rollout in &rollouts {
        Box::pin(rollout.commit_failure(leadership, identity)).await?;
    }
    let count = if rollouts.is_empty() { usize::MAX } else { 1 };
    let batch = Vec::from_iter(operations.take(count));
    leadership.propose_many(batch).await
}
