//! Shares a standby's [`ReplayProgress`] among its nodes.
//!
//! Nothing is stored. The nodes fetch each other's records every second, so these outlive a leader.

use std::collections::BTreeMap;
use std::time::Duration;

use bincode::{Decode, Encode};
use futures::future::join_all;
use roost_model::document::SiteRole;
use roost_model::{HubId, PartitionId};
use roost_partition::SiteMode;
use tokio::time::Instant;

use crate::disk::DiskPressure;
use crate::hub::Hub;
use crate::net::message_kinds;
use crate::net::peer_call::{self, PeerCall};
use crate::net::rpc::Refused;
use crate::replica::replay_progress::{CompleteRead, Failures, ReplayProgress};
use crate::shared::Shared;

#[derive(Debug, Encode, Decode)]
pub(crate) struct ProgressRequest(HubId);

#[derive(Debug, Encode, Decode)]
pub(crate) struct ProgressReport {
    pair: u128,
    epoch: u64,
    reads: Vec<(PartitionId, CompleteRead<Duration>)>,
    /// Only those of the partitions that the node leads.
    failures: Failures,
    has_handed_over: bool,
}

impl PeerCall for ProgressRequest {
    const KIND: u8 = message_kinds::REPLAY_PROGRESS;
    const TIMEOUT: Duration = Duration::from_secs(1);
    type Response = Option<ProgressReport>;
}

impl Hub {
    /// Records that a partition is in `mode` after replaying the primary's whole log, as of a read that `began` then.
    pub fn record_complete_read(&self, partition: PartitionId, began: Instant, mode: &SiteMode) {
        with_progress(self.shared(), self.id(), |progress| {
            if let Some(replicated_at) = mode.replicated_at()
                && mode.epoch() == progress.epoch
            {
                let read = CompleteRead {
                    began,
                    replayed: Instant::now(),
                    replicated_at,
                };
                progress.add_read(partition, read);
            }
        });
    }

    /// Records the result of a leader's latest attempt to replay.
    pub fn record_replay_result(&self, partition: PartitionId, result: &Result<(), String>) {
        with_progress(self.shared(), self.id(), |progress| match result {
            Ok(()) => progress.failures.remove(&partition),
            Err(reason) => progress.failures.insert(partition, reason.clone()),
        });
    }

    /// Records that the primary of `epoch` has handed over to this site.
    pub fn record_handover(&self, epoch: u64) {
        with_progress(self.shared(), self.id(), |progress| {
            progress.has_handed_over |= progress.epoch == epoch;
        });
    }

    /// Returns whether replay may use disk space that is otherwise kept free. It may after the handover, because neither
    /// site serves until the last writes are stored.
    pub fn may_replay_into_reserve(&self) -> bool {
        let shared = self.shared();
        self.site_role() == SiteRole::Standby
            && shared.disk_pressure(shared.me) < DiskPressure::Full
            && with_progress(shared, self.id(), |progress| progress.has_handed_over) == Some(true)
    }

    /// Fetches the other nodes' records, and returns why replay fails.
    pub async fn refresh_replay_progress(&self) -> BTreeMap<PartitionId, String> {
        Box::pin(refresh(self.shared(), self.id())).await
    }

    /// Returns whether a partition is known to have every write that the primary acknowledged before `instant`.
    pub fn has_replayed_until(&self, partition: PartitionId, instant: Instant) -> bool {
        let read = with_progress(self.shared(), self.id(), |progress| {
            progress.reads.get(&partition).copied()
        });
        read.flatten().is_some_and(|read| read.began > instant)
    }

    /// Returns the lag of the slowest partition, given the modes of all.
    pub fn standby_lag(&self, modes: &[SiteMode]) -> Option<Duration> {
        let modes = (0..).map(PartitionId).zip(modes.iter().cloned()).collect();
        lag(self.shared(), self.id(), &modes)
    }
}

/// Returns the largest lag among partitions that follow, or followed until they stopped.
pub(crate) fn lag(
    shared: &Shared,
    hub: HubId,
    modes: &BTreeMap<PartitionId, SiteMode>,
) -> Option<Duration> {
    let now = shared.time.now();
    with_progress(shared, hub, |progress| {
        let lags = modes
            .iter()
            .filter_map(|(id, mode)| Some(progress.lag(*id, mode.replicated_at()?, now)));
        lags.max()
    })?
}

/// Merges the other nodes' records into this node's, and returns the failures of all leaders.
pub(super) async fn refresh(shared: &Shared, hub: HubId) -> Failures {
    let meta = shared.meta_state();
    if meta.site_role(hub) != SiteRole::Standby {
        return Failures::new();
    }
    // Ages count back from before the call, so that a record does not get younger each time it is passed on.
    let asked_at = Instant::now();
    let request = ProgressRequest(hub);
    let mut calls = Vec::new();
    for node in meta.nodes.keys().filter(|node| **node != shared.me) {
        calls.push(peer_call::call_peer(&shared.network, *node, &request));
    }
    let reports = join_all(calls).await;
    let mut failures = local_report(shared, hub).map_or_else(Failures::new, |own| own.failures);
    with_progress(shared, hub, |progress| {
        for report in reports.into_iter().flatten().flatten() {
            if (report.pair, report.epoch) != (progress.pair, progress.epoch) {
                continue;
            }
            failures.extend(report.failures);
            progress.has_handed_over |= report.has_handed_over;
            for (partition, read) in report.reads {
                if let Some(read) = read.convert(|age| asked_at.checked_sub(age)) {
                    progress.add_read(partition, read);
                }
            }
        }
    });
    failures
}

/// Handles [`message_kinds::REPLAY_PROGRESS`].
pub(crate) async fn handle_request(
    shared: &Shared,
    ProgressRequest(hub): ProgressRequest,
) -> Result<Option<ProgressReport>, Refused> {
    Ok(local_report(shared, hub))
}

fn local_report(shared: &Shared, hub: HubId) -> Option<ProgressReport> {
    let mut led = shared.hosted_hub(hub)?.replicas();
    led.retain(|replica| replica.is_elected());
    with_progress(shared, hub, |progress| {
        let failures = &mut progress.failures;
        failures.retain(|id, _| led.iter().any(|replica| replica.id() == *id));
        let reads = progress.reads.iter();
        let reads =
            reads.filter_map(|(id, read)| Some((*id, read.convert(|at| Some(at.elapsed()))?)));
        ProgressReport {
            pair: progress.pair,
            epoch: progress.epoch,
            reads: reads.collect(),
            failures: progress.failures.clone(),
            has_handed_over: progress.has_handed_over,
        }
    })
}

/// Calls `access` with a hub's progress, which starts empty with each copy and epoch.
fn with_progress<T>(
    shared: &Shared,
    hub: HubId,
    access: impl FnOnce(&mut ReplayProgress) -> T,
) -> Option<T> {
    let hosted = shared.hosted_hub(hub)?;
    let mut progress = hosted.replay.lock();
    let site = shared.meta_state().site(hub);
    let (pair, epoch) = (site.peer.map_or(0, |peer| peer.pair), site.epoch);
    if (progress.pair, progress.epoch) != (pair, epoch) {
        *progress = ReplayProgress::new(pair, epoch);
    }
    Some(access(&mut progress))
}
