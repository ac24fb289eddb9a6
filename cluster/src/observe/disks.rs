//! Reports the use of the disks: in the cluster's status, in metrics and in the log.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bincode::{Decode, Encode};
use futures::future::join_all;
use roost_admin::monitor::{Problem, ProblemKind};
use roost_admin::storage::{CopyStatus, DiskStatus, EventStorage, StorageStatus};
use roost_engine::{GroupId, recent_sync_micros};
use roost_model::document::{DiskSettings, DocumentKey, SiteRole, WhenFull};
use roost_model::duration::to_rough_text;
use roost_model::{HubId, NodeId};
use roost_partition::EventUsage;
use tokio::time::{Instant, sleep, timeout};

use crate::blocking;
use crate::disk::{DiskPressure, DiskSpace, FileWarning};
use crate::ids::partition_of_group;
use crate::meta::MetaState;
use crate::metrics;
use crate::net::message_kinds;
use crate::net::peer_call::{self, PeerCall};
use crate::net::refusal::{STOPPED, refused};
use crate::net::rpc::Refused;
use crate::observe::forecast;
use crate::replica::raft::snapshot_receiver::SnapshotProgress;
use crate::shared::{Cluster, Shared};

const METRICS_INTERVAL: Duration = Duration::from_secs(15);
/// How often a lasting warning is logged.
const WARNING_INTERVAL: Duration = Duration::from_secs(3600);
/// A disk that will be full within this time is reported.
const FORECAST_WARNING: Duration = Duration::from_secs(7 * 86_400);
/// A disk is slow if the median of the log's recent writes takes this long.
const SLOW_SYNC_MICROS: u32 = 50_000;

/// Asks for the peer's disk, and its replica of one group or of all.
#[derive(Debug, Encode, Decode)]
pub(crate) struct DiskRequest(Option<u32>);

impl PeerCall for DiskRequest {
    const KIND: u8 = message_kinds::DISK_REPORT;
    const TIMEOUT: Duration = Duration::from_secs(2);
    type Response = DiskReport;
}

#[derive(Debug, Encode, Decode)]
pub(crate) struct DiskReport {
    space: DiskSpace,
    median_sync_micros: u32,
    refused_snapshot_bytes: Option<u64>,
    missing_file: Option<FileWarning>,
    /// The paths of the files that wait for their repair.
    damaged_files: Vec<String>,
    snapshots: Vec<(HubId, u16, SnapshotProgress)>,
    /// The node's replicas, by group.
    replicas: BTreeMap<u32, EventUsage>,
}

impl Cluster {
    /// Collects the use of all disks, and their problems.
    pub async fn survey_disks(&self) -> (StorageStatus, Vec<Problem>) {
        let shared = self.shared();
        let meta = shared.meta_state();
        let reports = join_all(meta.nodes.keys().map(|node| query(shared, *node, None))).await;
        let mut status = StorageStatus::default();
        let mut problems = Vec::new();
        let mut replicas = BTreeMap::new();
        for (node, report) in meta.nodes.keys().zip(reports) {
            let Some(report) = report else { continue };
            status.disks.push(DiskStatus {
                node: node.get(),
                reserve_bytes: report.space.reserve,
                full_in_seconds: report.time_until_full(&meta).map(|time| time.as_secs()),
            });
            problems.extend(report.problems(*node, &meta));
            let copies = report
                .snapshots
                .iter()
                .map(|(hub, partition, progress)| CopyStatus {
                    node: node.get(),
                    hub: meta.hub_label(*hub),
                    partition: *partition,
                    bytes: progress.bytes,
                    total_bytes: progress.total_bytes,
                    seconds_left: progress.seconds_left,
                });
            status.copies.extend(copies);
            for (group, usage) in report.replicas {
                // Prefer the leader's figures, because another replica may be far behind.
                let leader = shared
                    .group(GroupId(group))
                    .and_then(|group| group.known_leader());
                if leader == Some(*node) || !replicas.contains_key(&group) {
                    replicas.insert(group, usage);
                }
            }
        }
        status.events = describe_events(&meta, &replicas);
        problems.extend(
            meta.hubs
                .keys()
                .filter_map(|hub| describe_hub(shared, &meta, *hub)),
        );
        let warnings = status
            .events
            .iter()
            .filter_map(|hub| hub.retention_warning.clone());
        problems.extend(warnings.map(|text| Problem::warning(ProblemKind::Cluster, text)));
        let copies = status.copies.iter().map(describe_copy);
        problems.extend(copies.map(|text| Problem::warning(ProblemKind::Node, text)));
        (status, problems)
    }
}

/// Returns the disk space that a peer's replica takes, or zero if the peer does not tell.
pub(crate) async fn replica_bytes(shared: &Shared, node: NodeId, group: u32) -> u64 {
    let report = query(shared, node, Some(group)).await;
    report
        .and_then(|report| Some(report.replicas.get(&group)?.disk_bytes))
        .unwrap_or(0)
}

async fn query(shared: &Shared, node: NodeId, group: Option<u32>) -> Option<DiskReport> {
    // A simulation must not depend on the real disk.
    if blocking::is_simulated() {
        return None;
    }
    let request = DiskRequest(group);
    if node == shared.me {
        return timeout(DiskRequest::TIMEOUT, handle_request(shared, request))
            .await
            .ok()?
            .ok();
    }
    peer_call::call_peer(&shared.network, node, &request)
        .await
        .ok()
}

pub(crate) async fn handle_request(
    shared: &Shared,
    DiskRequest(group): DiskRequest,
) -> Result<DiskReport, Refused> {
    let mut partitions = shared.partitions();
    partitions.retain(|partition| group.is_none_or(|group| group == partition.inner.group.id.0));
    let snapshots = Vec::from_iter(partitions.iter().filter_map(|partition| {
        let progress = shared.server.received(partition.inner.group.id)?;
        Some((partition.hub_id(), partition.id().get(), progress))
    }));
    let mut damaged = shared.storage.state.damaged_files();
    damaged.dedup_by(|next, previous| next.path == previous.path);
    let now = shared.time.now();
    let replicas = blocking::run(move || {
        let measured = partitions.iter().filter_map(|partition| {
            Some((
                partition.inner.group.id.0,
                partition.reader().event_usage(now).ok()?,
            ))
        });
        measured.collect()
    });
    let replicas = replicas.await.map_err(|error| refused(STOPPED, error))?;
    Ok(DiskReport {
        space: shared.disks.own(),
        median_sync_micros: recent_sync_micros().map_or(0, |(median, _)| median),
        refused_snapshot_bytes: shared.disks.refused_snapshot(),
        missing_file: shared.disks.missing_file(),
        damaged_files: damaged
            .iter()
            .map(|file| file.path.display().to_string())
            .collect(),
        snapshots,
        replicas,
    })
}

/// Publishes this node's forecast as metrics, and logs its warnings.
pub(crate) async fn run(shared: Arc<Shared>) {
    let mut logged = BTreeSet::new();
    let mut logged_since = Instant::now();
    loop {
        sleep(METRICS_INTERVAL).await;
        let Ok(report) = handle_request(&shared, DiskRequest(None)).await else {
            continue;
        };
        if logged_since.elapsed() >= WARNING_INTERVAL {
            (logged, logged_since) = (BTreeSet::new(), Instant::now());
        }
        let mut warn = |subject: String, warning: Option<String>| {
            if let Some(warning) = warning
                && logged.insert(subject)
            {
                tracing::warn!("{warning}");
            }
        };
        let meta = shared.meta_state();
        metrics::disks::time_until_full(report.time_until_full(&meta));
        warn("disk space".into(), report.describe_space(shared.me, &meta));
        warn("disk speed".into(), report.describe_speed(shared.me));
        for events in describe_events(&meta, &report.replicas) {
            metrics::disks::events(&events);
            warn(events.hub, events.retention_warning);
        }
    }
}

impl DiskReport {
    fn time_until_full(&self, meta: &MetaState) -> Option<Duration> {
        if self.space.pressure >= DiskPressure::Short {
            return Some(Duration::ZERO);
        }
        let replicas = self.replicas.iter().filter_map(|(group, usage)| {
            let hub = hub_of(*group).filter(|hub| !deletes_when_full(meta, *hub))?;
            Some((
                usage.clone(),
                &meta.hubs.get(&hub)?.settings.configuration.retention,
            ))
        });
        forecast::time_until_full(self.space.headroom(), &Vec::from_iter(replicas))
    }

    fn problems(&self, node: NodeId, meta: &MetaState) -> impl Iterator<Item = Problem> + use<> {
        let no_room = self.refused_snapshot_bytes.map(|bytes| {
            format!(
                "node {node} has no room for a snapshot of a partition, which takes {} MB",
                bytes / 1_000_000
            )
        });
        let damaged = (!self.damaged_files.is_empty()).then(|| {
            format!("node {node} has damaged events, which it repairs as soon as another replica can send them; without one, see `roost cluster skip-damaged-events`: {}", self.damaged_files.join(", "))
        });
        let file = self.missing_file.clone();
        let is_file_lost = file.as_ref().is_some_and(|file| file.is_lost);
        let findings = [
            (
                self.describe_space(node, meta),
                self.space.pressure == DiskPressure::Full,
            ),
            (self.describe_speed(node), false),
            (no_room, true),
            (damaged, true),
            (file.map(|file| file.text), is_file_lost),
        ];
        findings.into_iter().filter_map(|(text, is_error)| {
            let problem = if is_error {
                Problem::error
            } else {
                Problem::warning
            };
            Some(problem(ProblemKind::Node, text?))
        })
    }

    fn describe_space(&self, node: NodeId, meta: &MetaState) -> Option<String> {
        let (free, reserve) = (self.space.free / 1_000_000, self.space.reserve / 1_000_000);
        if self.space.pressure >= DiskPressure::Short {
            return Some(format!(
                "node {node} has no disk space for events: {free} MB are free, and its reserve is {reserve} MB"
            ));
        }
        let time = self
            .time_until_full(meta)
            .filter(|time| *time < FORECAST_WARNING)?;
        Some(format!(
            "at the present rate, events will fill the disk of node {node} in {}: shorten retention, or add space",
            to_rough_text(time)
        ))
    }

    fn describe_speed(&self, node: NodeId) -> Option<String> {
        let millis = self.median_sync_micros / 1000;
        (self.median_sync_micros >= SLOW_SYNC_MICROS).then(|| {
            format!("the disk of node {node} is slow: a write to its log takes {millis} ms")
        })
    }
}

fn describe_copy(copy: &CopyStatus) -> String {
    let CopyStatus {
        node,
        hub,
        partition,
        ..
    } = copy;
    let mut text = format!(
        "node {node} is receiving partition {partition} of {hub}: it has {} MB",
        copy.bytes / 1_000_000
    );
    if let Some((total, seconds)) = copy.total_bytes.zip(copy.seconds_left) {
        let left = to_rough_text(Duration::from_secs(seconds));
        text += &format!(" of {} MB, and needs about {left} more", total / 1_000_000);
    }
    text
}

fn describe_hub(shared: &Shared, meta: &MetaState, id: HubId) -> Option<Problem> {
    let space = *shared.hosted_hub(id)?.space.borrow();
    let hub = meta.hub_label(id);
    if space.refuses_events {
        let mut text = format!(
            "{hub} refuses new events, because too few nodes have disk space: add space, or lower retention.age or \
             retention.partition_size with `roost hub set`"
        );
        if meta.site_role(id) == SiteRole::Standby {
            text += " at the primary, and then run `roost standby create --discard` here";
        }
        return Some(Problem::error(ProblemKind::Cluster, text));
    }
    let own = shared.disks.own();
    // Deleting keeps the free space just above the threshold for most of the time.
    ((space.is_low || own.headroom() < own.reserve) && deletes_when_full(meta, id)).then(|| {
        let text = format!(
            "{hub} deletes its oldest events early, because disks are nearly full (disks.when_full)"
        );
        Problem::warning(ProblemKind::Cluster, text)
    })
}

fn describe_events(meta: &MetaState, replicas: &BTreeMap<u32, EventUsage>) -> Vec<EventStorage> {
    let hubs = meta.hubs.iter().map(|(id, record)| {
        let own = replicas
            .iter()
            .filter(|(group, _)| hub_of(**group) == Some(*id));
        let partitions = Vec::from_iter(own.map(|(_, usage)| usage.clone()));
        let retention = &record.settings.configuration.retention;
        let hub = meta.hub_label(*id);
        EventStorage {
            history_seconds: forecast::history(&partitions, retention).as_secs(),
            disk_bytes: partitions.iter().map(|usage| usage.disk_bytes).sum(),
            disk_bytes_per_day: (partitions.iter().map(forecast::disk_rate).sum::<f64>() * 86_400.0)
                as u64,
            retention_warning: forecast::retention_warning(&hub, &partitions, retention),
            hub,
        }
    });
    hubs.collect()
}

fn hub_of(group: u32) -> Option<HubId> {
    partition_of_group(GroupId(group)).map(|(hub, _)| hub)
}

fn deletes_when_full(meta: &MetaState, hub: HubId) -> bool {
    let stored = meta.document(hub, &DocumentKey::of::<DiskSettings>(""));
    let settings = stored.and_then(|stored| stored.read::<DiskSettings>().ok());
    settings.is_some_and(|settings| settings.when_full == WhenFull::Delete)
}
