//! A hub's statistics from all nodes, cached briefly so that concurrent callers share one computation.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use roost_actors::{HubClient, HubSample, NodeReport, ReplicaReport};
use roost_admin::ClusterStatus;
use roost_admin::monitor::{
    LagReport, NodeOverview, Overview, PartitionOverview, ReplicaOverview, ThrottleOverview,
};
use roost_model::{NodeId, PartitionId};
use tokio::sync::Mutex;
use tokio::time::Instant;

use crate::lag::{EventTimes, LagCache, consumer_lag, unread_events};
use crate::refusals::RecentRefusals;
use crate::survey::Survey;

/// How long an overview is cached.
const OVERVIEW_LIFETIME: Duration = Duration::from_millis(500);
/// How long the overview waits for a node.
const OVERVIEW_TIMEOUT: Duration = Duration::from_millis(500);
/// How long the overview waits for the timestamps of unread events.
const EVENT_TIMES_TIMEOUT: Duration = Duration::from_millis(150);
/// How long to wait for a node, and again for event timestamps, when only the consumer lag is requested.
pub(crate) const LAG_TIMEOUT: Duration = Duration::from_secs(3);

/// A hub's cached overview, and the state reused to compute the next.
#[derive(Debug, Default)]
pub(crate) struct OverviewCache(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    latest: Option<(Instant, Arc<Overview>)>,
    lag: LagCache,
    refusals: RecentRefusals,
}

impl OverviewCache {
    pub(crate) async fn get(&self, hub: &HubClient) -> Arc<Overview> {
        let mut state = self.0.lock().await;
        if let Some((computed_at, overview)) = &state.latest
            && computed_at.elapsed() < OVERVIEW_LIFETIME
        {
            return Arc::clone(overview);
        }
        let overview = Arc::new(if hub.cluster_hub().site_role().is_primary() {
            state.overview_with_clients(hub).await
        } else {
            // A standby has no readers, and is meant to refuse every device.
            overview(hub, &Survey::of(hub, OVERVIEW_TIMEOUT).await)
        });
        state.latest = Some((Instant::now(), Arc::clone(&overview)));
        overview
    }
}

impl State {
    async fn overview_with_clients(&mut self, hub: &HubClient) -> Overview {
        let deadline = Instant::now() + OVERVIEW_TIMEOUT;
        let (survey, refusals) = tokio::join!(
            self.lag.survey(hub, OVERVIEW_TIMEOUT),
            self.refusals.count(hub, deadline)
        );
        let deadline = Instant::now() + EVENT_TIMES_TIMEOUT;
        let consumer_groups =
            consumer_lag(hub, &survey, |_| true, &mut self.lag.times, deadline).await;
        Overview {
            consumer_groups,
            refusals,
            ..overview(hub, &survey)
        }
    }
}

/// Computes the lag of all groups in `survey`.
pub(crate) async fn lag(hub: &HubClient, survey: &Survey, times: &mut EventTimes) -> LagReport {
    let deadline = Instant::now() + LAG_TIMEOUT;
    LagReport {
        time: survey.time.to_iso(),
        consumer_groups: consumer_lag(hub, survey, |_| true, times, deadline).await,
        unavailable_nodes: survey.unresponsive_nodes(),
        unavailable_coordinators: survey.unavailable_coordinators.clone(),
    }
}

/// Builds the parts of the overview that need only the nodes' reports.
fn overview(hub: &HubClient, survey: &Survey) -> Overview {
    let partitions = || (0..hub.partition_count()).map(PartitionId);
    let total = |number: fn(&ReplicaReport) -> u64| -> Option<u64> {
        partitions()
            .map(|id| Some(number(survey.partition(id)?.1)))
            .sum()
    };
    let status = hub.cluster_hub().status();
    let nodes: Vec<_> = survey
        .nodes
        .iter()
        .map(|(id, report)| node(*id, report.as_ref()))
        .collect();
    let leaders = leaders(&status, survey);
    Overview {
        hub: hub.cluster_hub().label(),
        time: survey.time.to_iso(),
        answered_by: hub.cluster_hub().cluster().me().get(),
        devices: total(|replica| replica.devices),
        connected_devices: total(|replica| replica.connected_devices),
        events: total(|replica| replica.next_sequence.get()),
        fsync_p99_ms: nodes
            .iter()
            .filter_map(|node| node.fsync_p99_ms)
            .reduce(f64::max),
        nodes,
        partitions: partitions()
            .map(|id| partition(id, leaders.get(&id.get()).copied(), survey.partition(id)))
            .collect(),
        consumer_groups: Vec::new(),
        throttles: throttles(survey),
        refusals: Vec::new(),
    }
}

/// Returns the numbers that are kept for charts.
pub(crate) fn sample(hub: &HubClient, survey: &Survey) -> HubSample {
    let overview = overview(hub, survey);
    let reports = survey.reports();
    HubSample {
        time_ms: survey.time.as_millis(),
        connected_devices: overview.connected_devices,
        events: overview.events,
        sync_micros: reports.filter_map(|it| Some(it.sync_micros?.1)).max(),
        unread_events: overview.events.map(|_| unread_events(hub, survey)),
    }
}

/// Returns each rate limit with its demand, summed over all nodes.
fn throttles(survey: &Survey) -> Vec<ThrottleOverview> {
    let mut all: Vec<ThrottleOverview> = Vec::new();
    for (class, limit, enforced, demand) in
        survey.reports().flat_map(|report| report.throttles.clone())
    {
        match all.iter_mut().find(|existing| existing.class == class) {
            Some(existing) => existing.demand += demand,
            None => all.push(ThrottleOverview {
                class,
                limit,
                enforced,
                demand,
            }),
        }
    }
    all
}

fn node(id: NodeId, report: Option<&NodeReport>) -> NodeOverview {
    let sync_micros = report.and_then(|report| report.sync_micros);
    NodeOverview {
        id: id.get(),
        answers: report.is_some(),
        is_older: false,
        version: report.map(|report| report.version.clone()),
        connections: report.map(|report| report.sessions),
        fsync_p50_ms: sync_micros.map(|(median, _)| f64::from(median) / 1000.0),
        fsync_p99_ms: sync_micros.map(|(_, p99)| f64::from(p99) / 1000.0),
    }
}

/// Returns each partition's leader if a majority is reachable. The majority is checked here because a leader takes time
/// to detect that it has lost its quorum.
fn leaders(status: &ClusterStatus, survey: &Survey) -> BTreeMap<u16, u64> {
    let is_up = |id: u64| {
        status
            .nodes
            .iter()
            .any(|node| node.id == id && node.reachable)
    };
    let unresponsive = survey.unresponsive_nodes();
    let leaders = status.partitions.iter().filter_map(|partition| {
        let report = survey.partition(PartitionId(partition.id));
        let voters: Vec<u64> = match report {
            Some((_, replica)) => replica.voters.iter().map(|voter| voter.get()).collect(),
            None => partition.replicas.clone(),
        };
        let has_majority = voters.iter().filter(|voter| is_up(**voter)).count() * 2 > voters.len();
        // A node that is slow sends no report, but may still be the leader.
        let unreported = partition
            .leader
            .filter(|id| is_up(*id) && unresponsive.contains(id));
        let reported = report.and_then(|(node, replica)| replica.leads.then_some(node.get()));
        let leader = reported.or(unreported)?;
        has_majority.then_some((partition.id, leader))
    });
    leaders.collect()
}

fn partition(
    id: PartitionId,
    leader: Option<u64>,
    best: Option<(NodeId, &ReplicaReport)>,
) -> PartitionOverview {
    PartitionOverview {
        id: id.get(),
        leader,
        term: best.map(|(_, replica)| replica.term),
        events: best.map(|(_, replica)| replica.next_sequence.get()),
        replicas: best
            .map(|(_, replica)| replicas(replica))
            .unwrap_or_default(),
    }
}

fn replicas(report: &ReplicaReport) -> Vec<ReplicaOverview> {
    let replicated = report.entries_behind.iter().map(|(node, _)| node);
    let nodes: BTreeSet<&NodeId> = report.voters.iter().chain(replicated).collect();
    let replica = |node: &NodeId| ReplicaOverview {
        node: node.get(),
        votes: report.voters.contains(node),
        entries_behind: report
            .entries_behind
            .iter()
            .find(|(other, _)| other == node)
            .and_then(|(_, lag)| *lag),
    };
    nodes.into_iter().map(replica).collect()
}
