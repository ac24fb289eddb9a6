//! Creating, listing and resending the dead letters of a routing endpoint.

use easy_ext::ext;
use futures::future::try_join_all;
use roost_actors::wire::routing::{
    CountRouteDeadLetters, ListRouteDeadLetters, ResendRouteDeadLetters, SkipEvent,
};
use roost_actors::{HubClient, HubError, RouteWorkerReport};
use roost_model::routing::{RouteWorkerId, SetAside};
use roost_model::{ErrorCode, Level, PartitionId, SequenceNumber};

/// The dead letters of routing endpoints.
#[ext(RouteDeadLettersExt)]
pub impl HubClient {
    /// Dead-letters a pending event, so that the endpoint continues with the next one.
    ///
    /// # Errors
    /// 400004 if there is no such endpoint or pending event, 503001
    /// when the partition has no leader.
    async fn skip_routed_event(
        &self,
        endpoint: &str,
        partition: PartitionId,
        sequence: SequenceNumber,
    ) -> Result<(), HubError> {
        let worker = route_worker_id(self, endpoint, Some(partition))?;
        self.ask(partition, SkipEvent { worker, sequence }).await
    }

    /// Returns a page of an endpoint's dead letters from the given position, all of one partition; `None` at the end.
    ///
    /// # Errors
    /// As [`RouteDeadLettersExt::skip_routed_event`].
    async fn routed_dead_letters(
        &self,
        endpoint: &str,
        (first, mut from): (PartitionId, SequenceNumber),
    ) -> Result<Option<(PartitionId, Vec<SetAside>)>, HubError> {
        let worker = route_worker_id(self, endpoint, Some(first))?;
        for partition in self.partitions().filter(|partition| *partition >= first) {
            let page = self
                .ask(partition, ListRouteDeadLetters { worker, from })
                .await?;
            if !page.is_empty() {
                return Ok(Some((partition, page)));
            }
            from = SequenceNumber::FIRST;
        }
        Ok(None)
    }

    /// Removes the dead letters whose events have expired from an endpoint's reports, which are ordered by partition.
    ///
    /// # Errors
    /// 503001 when a partition has no leader.
    async fn omit_expired_dead_letters(
        &self,
        reports: &mut [RouteWorkerReport],
    ) -> Result<(), HubError> {
        let reports = self.partitions().zip(reports);
        let counted =
            reports.filter(|(_, it)| it.record.set_aside_count > 0 && self.level() >= Level::V0_8);
        let requests = counted.map(async |(partition, report)| {
            let (count, begin) = self
                .ask(partition, CountRouteDeadLetters(report.id))
                .await?;
            report.record.set_aside_count = count;
            report.record.set_aside.retain(|it| it.sequence >= begin);
            Ok(())
        });
        try_join_all(requests).await.map(drop)
    }

    /// Schedules one dead letter for resending, or all if `event` is `None`. Each is removed once the endpoint accepts
    /// it. Returns whether any matched.
    ///
    /// # Errors
    /// As [`RouteDeadLettersExt::skip_routed_event`].
    async fn resend_routed_dead_letters(
        &self,
        endpoint: &str,
        event: Option<(PartitionId, SequenceNumber)>,
    ) -> Result<bool, HubError> {
        let (partition, only) = event.unzip();
        let worker = route_worker_id(self, endpoint, partition)?;
        let partitions = self
            .partitions()
            .filter(|candidate| partition.is_none_or(|wanted| wanted == *candidate));
        let requests = partitions
            .map(|partition| self.ask(partition, ResendRouteDeadLetters { worker, only }));
        Ok(try_join_all(requests).await?.contains(&true))
    }
}

fn route_worker_id(
    hub: &HubClient,
    endpoint: &str,
    partition: Option<PartitionId>,
) -> Result<RouteWorkerId, HubError> {
    let invalid = |reason: String| HubError::new(ErrorCode::ArgumentInvalid, reason);
    if let Some(partition) = partition.filter(|partition| partition.get() >= hub.partition_count())
    {
        return Err(invalid(format!("the hub has no partition {partition}")));
    }
    let routing = hub.routing();
    let found = routing
        .routed_endpoints(hub.level())
        .find(|(.., candidate)| candidate.name.eq_ignore_ascii_case(endpoint));
    let (start, ..) = found.ok_or_else(|| {
        invalid(format!(
            "no enabled route leads to an endpoint {endpoint:.64}"
        ))
    })?;
    Ok(start.id)
}
