//! Sends cleared alarms to the instances of an Alertmanager that have all open alarms.
//!
//! An instance that knows no firing alert of a group reports the whole group as resolved. After a restart or a failed
//! request it may lack some, and a group spans partitions. A worker therefore first asks every partition whether the
//! instance has accepted a whole round since then.

use std::time::Duration;

use futures::future::join_all;
use roost_model::PartitionId;
use roost_model::routing::Failure;
use tokio::time::Instant;

use super::alerts::{RECOVERY_INTERVAL, ROUND_INTERVAL, with_open_alarms};
use super::peers::REQUEST_TIMEOUT;
use super::worker::{LogKind, RouteWorker};
use crate::ask;
use crate::leader::{Leadership, ServeAtLeader};
use crate::node::sink::AcceptingSince;
use crate::wire::request::Answer;
use crate::wire::routing::ConfirmAlertRound;

/// A cleared alarm that has waited this long is logged.
const LONG_WAIT: Duration = Duration::from_secs(120);

impl RouteWorker {
    /// Sends the cleared alarms that are due, to the instances that may have them.
    pub(super) async fn resolve_alerts(&mut self) -> Result<(), Failure> {
        let mut candidates = self.control.coverage.lock().complete_instances();
        // Other endpoints are not asked, so wait for their next regular round.
        if self.alerts.shares_instance {
            for since in &mut candidates {
                since.take_if(|since| since.elapsed() <= ROUND_INTERVAL + RECOVERY_INTERVAL);
            }
        }
        let is_due = !self.control.cleared.lock().due_for(&candidates).is_empty();
        if is_due {
            let ages = candidates
                .iter()
                .map(|since| since.map(|since| since.elapsed()));
            let request = ConfirmAlertRound {
                worker: self.id,
                routing: self.routing,
                max_ages: ages.collect(),
            };
            let confirmed = confirm_rounds(&self.leadership, request).await;
            let pairs = candidates.into_iter().zip(confirmed);
            let ready =
                Vec::from_iter(pairs.map(|(since, is_confirmed)| since.filter(|_| is_confirmed)));
            self.send_cleared(&ready).await?;
        }
        self.record_resolved();
        Ok(())
    }

    fn record_resolved(&mut self) {
        let instances = self.instances();
        let mut cleared = self.control.cleared.lock();
        let first_pending = cleared.first_pending();
        self.metrics
            .delivered
            .increment(cleared.record_accepted(&instances));
        let has_advanced = cleared.first_pending() != first_pending;
        let is_overdue = cleared.longest_wait() > Some(LONG_WAIT);
        drop(cleared);
        if has_advanced {
            self.update(|_| ());
        }
        if is_overdue && self.may_log(LogKind::Held) {
            tracing::warn!(
                "cleared alarms wait until Alertmanager has the open alarms of all partitions; check that every partition has a leader and that every node reaches every instance"
            );
        }
    }

    async fn send_cleared(&mut self, instances: &[AcceptingSince]) -> Result<(), Failure> {
        let due = self.control.cleared.lock().due_for(instances);
        // A deposed leader would resolve alarms that its successor has raised again.
        if due.is_empty() || self.leadership.barrier().await.is_err() {
            return Ok(());
        }
        let mut page = Vec::new();
        for event in with_open_alarms(&self.leadership, due).await? {
            if event.is_current() && self.fits(&event.message) {
                page.push(event.message);
            } else {
                self.control.cleared.lock().remove(&event.alert_key());
            }
        }
        if let Some(sink) = &mut self.sink {
            sink.allow_resolving(instances);
        }
        self.send_alerts(&page).await?;
        self.control.cleared.lock().record_sent(instances);
        Ok(())
    }
}

/// Returns, for each instance, whether all other partitions confirm that it has their open alarms.
async fn confirm_rounds(leadership: &Leadership, request: ConfirmAlertRound) -> Vec<bool> {
    let context = &leadership.context;
    let mut confirmed = vec![true; request.max_ages.len()];
    let mut calls = Vec::new();
    for partition in (0..context.partition_count()).map(PartitionId) {
        if partition != leadership.partition() {
            calls.push(ask::leader(
                context,
                partition,
                request.clone(),
                REQUEST_TIMEOUT,
            ));
        }
    }
    for answer in join_all(calls).await {
        let answer = answer.unwrap_or_default();
        for (index, is_confirmed) in confirmed.iter_mut().enumerate() {
            *is_confirmed &= answer.get(index) == Some(&true);
        }
    }
    confirmed
}

impl ServeAtLeader for ConfirmAlertRound {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        let control = leadership.state.route_workers.control(self.worker);
        let mut coverage = control.coverage.lock();
        // Another version of the routing may have other instances.
        if coverage.routing != self.routing {
            return Ok(Vec::new());
        }
        let was_requested = coverage.requested_from.is_some();
        let confirmed = coverage.confirm(&self.max_ages, Instant::now());
        if !was_requested && coverage.requested_from.is_some() {
            control.wake.notify_one();
        }
        Ok(confirmed)
    }
}
