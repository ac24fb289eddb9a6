//! Lists the problems of a hub that need an operator's attention.

use std::cmp::Reverse;
use std::time::Duration;

use roost_actors::{HubClient, HubError};
use roost_admin::kafka::LAG_PREFIX;
use roost_admin::monitor::{
    ConsumerGroupLag, HubProblems, NodeHealth, NodeState, Overview, PartitionOverview, Problem,
    ProblemKind, RefusalCount, ThrottleOverview,
};
use roost_cluster::SlotStatus;
use roost_model::Timestamp;
use roost_model::alarm::Severity;
use roost_model::document::Issuance;
use roost_model::job::{Job, RolloutState};
use roost_model::routing::Health;
use roost_service::EndpointHealth;
use roost_service::prelude::*;
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};

use crate::lag::is_ignored;

/// How long the leaders' responses are cached.
const REFRESH_INTERVAL: Duration = Duration::from_secs(2);
const LEADER_TIMEOUT: Duration = Duration::from_secs(1);
/// A consumer group is behind when its oldest unread event is at least this old.
const CONSUMER_LAG_WARNING_SECONDS: f64 = 300.0;
/// The maximum number of Kafka groups that get a warning of their own.
const MAX_KAFKA_WARNINGS: usize = 10;
/// A continuous backup is reported as behind when its latest restore point is at least this old.
const SLOT_LAG_WARNING: Duration = Duration::from_secs(300);
/// How long an aborted rollout is listed.
const ABORTED_RETENTION: Duration = Duration::from_secs(24 * 3600);

/// Caches the problems that must be read from leaders. They stay listed while a leader does not answer.
#[derive(Debug, Default)]
pub(crate) struct ProblemCache(Mutex<Cached>);

#[derive(Debug, Default)]
struct Cached {
    read_at: Option<Instant>,
    endpoints: Vec<Problem>,
    jobs: Vec<Problem>,
    alarms: Vec<Problem>,
    slots: Vec<Problem>,
}

impl ProblemCache {
    pub(crate) async fn get(&self, hub: &HubClient, overview: &Overview) -> HubProblems {
        let cluster = hub.cluster_hub().cluster();
        if cluster.has_withdrawn() {
            return withdrawal_problems(cluster.me().get());
        }
        let nodes = node_health(hub, overview);
        let foreign = Vec::from_iter(cluster.foreign_nodes().into_iter().map(|node| node.get()));
        let mut problems = Vec::from_iter(partition_problem(&overview.partitions, &nodes));
        let is_serving = problems.is_empty();
        problems.extend(
            nodes
                .iter()
                .filter(|node| !foreign.contains(&node.id))
                .filter_map(|node| node_problem(node, is_serving)),
        );
        problems.extend(foreign.into_iter().map(other_cluster_problem));
        problems.extend(refusal_problem(&overview.refusals));
        problems.extend(overview.throttles.iter().filter_map(throttle_problem));
        problems.extend(lag_problems(&overview.consumer_groups));
        problems.extend(
            hub.expiring_authorities()
                .into_iter()
                .map(authority_problem),
        );
        let mut cached = self.0.lock().await;
        if !hub.cluster_hub().site_role().is_primary() {
            // A standby runs no routes, jobs, alarms or backups. The cluster's status reports its replication.
            *cached = Cached::default();
        } else if is_serving
            && cached
                .read_at
                .is_none_or(|at| at.elapsed() >= REFRESH_INTERVAL)
        {
            cached.refresh(hub).await;
        }
        problems.extend_from_slice(&cached.endpoints);
        problems.extend_from_slice(&cached.jobs);
        problems.extend_from_slice(&cached.alarms);
        problems.extend_from_slice(&cached.slots);
        HubProblems::new(nodes, problems)
    }
}

impl Cached {
    async fn refresh(&mut self, hub: &HubClient) {
        let (slots, alarms, endpoints, jobs) = tokio::join!(
            Box::pin(hub.cluster_hub().reported_slots()),
            timeout(LEADER_TIMEOUT, Box::pin(alarm_problems(hub))),
            timeout(LEADER_TIMEOUT, Box::pin(hub.routing_health())),
            timeout(LEADER_TIMEOUT, Box::pin(job_problems(hub))),
        );
        if let Ok(Ok(endpoints)) = endpoints {
            self.endpoints = endpoints.iter().filter_map(endpoint_problem).collect();
        }
        if let Ok(Ok(jobs)) = jobs {
            self.jobs = jobs;
        }
        if let Ok(Ok(alarms)) = alarms {
            self.alarms = alarms;
        }
        self.slots = slots.iter().filter_map(slot_problem).collect();
        if slots.is_empty() && hub.cluster_hub().expects_slot() {
            let title = "The continuous backup has stopped".to_owned();
            let remedy = "The hub has no slot. Run `roost backup --follow`, or `roost backup slot dismiss` if it needs none.";
            let problem = Problem::warning(ProblemKind::Backup, title);
            self.slots.push(problem.with_detail(remedy.to_owned()));
        }
        self.read_at = Some(Instant::now());
    }
}

fn authority_problem((name, issuance): (String, Issuance)) -> Problem {
    let expiry = issuance.expiry().unwrap_or_default();
    let title = format!("Issuing CA {name} is valid only until {expiry}");
    let remedy = format!("Run {}.", issuance.expiry_remedy(&name));
    Problem::warning(ProblemKind::Cluster, title)
        .with_subject(name)
        .with_detail(remedy)
}

fn slot_problem(slot: &SlotStatus) -> Option<Problem> {
    let title = |state: &str| {
        format!(
            "Backup slot {} is {state}: {}",
            slot.name,
            slot.describe_lag()
        )
    };
    let problem = match &slot.lost {
        Some(cause) => Problem::error(ProblemKind::Backup, title("lost"))
            .with_detail(format!("Its archive needs a new base, because {cause}.")),
        None if slot.lag >= SLOT_LAG_WARNING => {
            Problem::warning(ProblemKind::Backup, title("behind"))
        }
        None => return None,
    };
    Some(problem.with_subject(&slot.name))
}

/// Returns each node's health. A node counts as down only if it is unreachable, as in the cluster's status.
fn node_health(hub: &HubClient, overview: &Overview) -> Vec<NodeHealth> {
    let status = hub.cluster_hub().status();
    let nodes = status.nodes.iter().map(|node| {
        let mut reports = overview.nodes.iter();
        let state = if !node.reachable {
            NodeState::Down
        } else if reports.any(|report| report.id == node.id && !report.answers) {
            NodeState::Slow
        } else {
            NodeState::Up
        };
        NodeHealth::new(node.id, state)
    });
    nodes.collect()
}

fn partition_problem(partitions: &[PartitionOverview], nodes: &[NodeHealth]) -> Option<Problem> {
    let leaderless: Vec<_> = partitions
        .iter()
        .filter(|partition| partition.leader.is_none())
        .collect();
    if leaderless.is_empty() {
        return None;
    }
    let is_up = |id: u64| {
        nodes
            .iter()
            .any(|node| node.id == id && node.state != NodeState::Down)
    };
    let has_quorum = leaderless.iter().all(|partition| {
        let voters = partition.replicas.iter().filter(|replica| replica.votes);
        2 * voters.clone().filter(|voter| is_up(voter.node)).count() > voters.count()
    });
    let (missing, remedy) = if has_quorum {
        ("leader", "one is elected")
    } else {
        ("quorum", "enough of their nodes are available")
    };
    let all = plural(partitions.len() as u64, "partition");
    let title = format!("No {missing} for {} of {all}", leaderless.len());
    Some(
        Problem::error(ProblemKind::Partition, title)
            .with_detail(format!("Their devices wait until {remedy}.")),
    )
}

/// Describes a node that has closed its links. It cannot tell the state of other nodes or of the partitions.
fn withdrawal_problems(id: u64) -> HubProblems {
    let detail = "Its disk hangs. Open the dashboard at another node.";
    let problem = Problem::error(
        ProblemKind::Node,
        format!("Node {id} has withdrawn from the cluster"),
    );
    let problem = problem.with_detail(detail.to_owned()).with_subject(id);
    HubProblems::new(vec![NodeHealth::new(id, NodeState::Down)], vec![problem])
}

fn other_cluster_problem(id: u64) -> Problem {
    let detail = "Two clusters have the same name. `roost cluster status` says what to do.";
    Problem::error(
        ProblemKind::Node,
        format!("Node {id} answers for another cluster"),
    )
    .with_detail(detail.to_owned())
    .with_subject(id)
}

fn node_problem(node: &NodeHealth, is_serving: bool) -> Option<Problem> {
    let id = node.id;
    let problem = match node.state {
        NodeState::Down => {
            let detail = "The other nodes lead all partitions, and the hub remains available.";
            Problem::error(ProblemKind::Node, format!("Node {id} does not answer"))
                .with_detail(is_serving.then(|| detail.to_owned()))
        }
        NodeState::Slow => Problem::warning(ProblemKind::Node, format!("Node {id} is slow")),
        _ => return None,
    };
    Some(problem.with_subject(id))
}

fn refusal_problem(refusals: &[RefusalCount]) -> Option<Problem> {
    if refusals.is_empty() {
        return None;
    }
    let count = plural(
        refusals.iter().map(|refusal| refusal.count).sum(),
        "refusal",
    );
    let causes: Vec<_> = refusals
        .iter()
        .map(|refusal| format!("{} ({})", refusal.name, plural(refusal.devices, "device")))
        .collect();
    let title = format!("{count} in the last 5 minutes");
    Some(Problem::warning(ProblemKind::Refusals, title).with_detail(causes.join(", ")))
}

fn throttle_problem(throttle: &ThrottleOverview) -> Option<Problem> {
    let ThrottleOverview {
        class,
        limit,
        enforced,
        demand,
    } = throttle;
    let effect = if *enforced {
        "throttled"
    } else {
        "only counted"
    };
    (demand > limit).then(|| {
        Problem::warning(
            ProblemKind::Throttle,
            format!("Over the limit {class}: {effect}"),
        )
        .with_subject(class)
        .with_detail(format!("The demand is {demand}, and the limit is {limit}."))
    })
}

/// Returns warnings for the groups that are behind. The Kafka groups with the fewest unread events share one.
fn lag_problems(groups: &[ConsumerGroupLag]) -> Vec<Problem> {
    let (mut kafka, others): (Vec<&ConsumerGroupLag>, Vec<_>) = groups
        .iter()
        .partition(|group| group.name.starts_with(LAG_PREFIX));
    kafka.sort_by_key(|group| Reverse(group.events));
    let mut behind = kafka.into_iter().filter_map(lag_problem);
    let mut problems = Vec::from_iter(others.into_iter().filter_map(lag_problem));
    problems.extend(behind.by_ref().take(MAX_KAFKA_WARNINGS));
    let rest = behind.count() as u64;
    if rest > 0 {
        let title = format!("{} behind", plural(rest, "more Kafka group"));
        problems.push(Problem::warning(ProblemKind::ConsumerGroup, title));
    }
    problems
}

/// Returns a warning if a consumer group is behind.
fn lag_problem(group: &ConsumerGroupLag) -> Option<Problem> {
    let name = &group.name;
    let lags = group.partitions.iter().filter(|lag| !is_ignored(name, lag));
    let age = lags
        .clone()
        .filter_map(|lag| lag.age_seconds)
        .reduce(f64::max)?;
    (age >= CONSUMER_LAG_WARNING_SECONDS).then(|| {
        let title = format!("Consumer group {name} is {:.0} minutes behind", age / 60.0);
        Problem::warning(ProblemKind::ConsumerGroup, title)
            .with_subject(name)
            .with_detail(plural(lags.map(|lag| lag.events).sum(), "unread event"))
    })
}

fn endpoint_problem(endpoint: &EndpointHealth) -> Option<Problem> {
    let title = |state: &str| format!("Endpoint {} is {state}", endpoint.name);
    let problem = match endpoint.health {
        Health::Unknown | Health::Healthy => return None,
        Health::Degraded => Problem::warning(ProblemKind::Endpoint, title("degraded")),
        Health::Unhealthy => Problem::error(ProblemKind::Endpoint, title("unhealthy")),
        Health::Dead => Problem::error(ProblemKind::Endpoint, title("dead")),
    };
    let failures = endpoint
        .workers
        .iter()
        .filter_map(|worker| worker.record.last_failure.as_ref());
    let reason = failures
        .max_by_key(|(at, _)| *at)
        .map(|(_, failure)| failure.reason.clone());
    Some(problem.with_subject(&endpoint.name).with_detail(reason))
}

async fn job_problems(hub: &HubClient) -> Result<Vec<Problem>, HubError> {
    let now = hub.now();
    let jobs = hub
        .halted_jobs(now.saturating_sub(ABORTED_RETENTION))
        .await?;
    Ok(jobs
        .iter()
        .filter_map(|job| job_problem(job, now))
        .collect())
}

fn job_problem(job: &Job, now: Timestamp) -> Option<Problem> {
    let is_recent = job
        .ended_at
        .is_none_or(|at| now.since(at) < ABORTED_RETENTION);
    let outcome = match job.rollout_state() {
        RolloutState::Aborted if is_recent => "was aborted",
        RolloutState::Paused if job.reason.as_deref() != Some(Job::PAUSED_ON_REQUEST) => {
            "has halted"
        }
        _ => return None,
    };
    let problem = Problem::error(ProblemKind::Job, format!("Rollout {} {outcome}", job.id));
    Some(
        problem
            .with_subject(&job.id)
            .with_detail(job.reason.clone()),
    )
}

async fn alarm_problems(hub: &HubClient) -> Result<Vec<Problem>, HubError> {
    let counts = hub.alarm_counts().await?;
    let problems = hub.alarm_rules()?.into_iter().filter_map(|(name, rule)| {
        let open = counts.get(&rule.created_at)?.open;
        let condition = rule.trigger().map(|trigger| trigger.raise_when.clone());
        let noun = match (condition.is_some(), rule.value.is_some()) {
            (true, _) if !rule.has_sensors() => "device",
            (true, _) => "sensor",
            (false, true) => "silent sensor",
            (false, false) => "silent device",
        };
        let title = format!("Alarm {name}: {}", plural(open, noun));
        let problem = match rule.severity {
            Severity::Warning => Problem::warning(ProblemKind::Alarm, title),
            Severity::Critical => Problem::error(ProblemKind::Alarm, title),
        };
        (open > 0).then(|| problem.with_subject(name).with_detail(condition))
    });
    let mut problems = Vec::from_iter(problems);
    for (name, counts) in hub.alarm_coverage(Duration::ZERO).await? {
        if counts.faulty > 0 {
            let title = format!(
                "Alarm {name} cannot judge {}",
                plural(counts.faulty, "device")
            );
            problems.push(Problem::warning(ProblemKind::Alarm, title).with_subject(name));
        }
    }
    Ok(problems)
}

fn plural(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

#[cfg(test)]
mod tests {
    use roost_admin::monitor::{LagBasis, PartitionLag};
    use roost_model::job::{JobId, JobKind};

    use super::*;

    #[test]
    fn lag_warnings_omit_a_departed_default_reader_and_are_limited_for_kafka_groups() {
        for (name, basis, is_problem) in [
            ("$Default", LagBasis::Departed, false),
            ("$Default", LagBasis::Checkpoint, true),
            ("billing", LagBasis::Departed, true),
            ("kafka:billing", LagBasis::Checkpoint, true),
        ] {
            let lag = PartitionLag {
                partition: 0,
                basis,
                next_sequence_number: 0,
                events: 1,
                age_seconds: Some(CONSUMER_LAG_WARNING_SECONDS),
                expired_events: 0,
                readers: 0,
                updated_time: None,
            };
            let group = ConsumerGroupLag {
                name: name.to_owned(),
                events: Some(1),
                age_seconds: lag.age_seconds,
                partitions: vec![lag],
            };
            assert_eq!(
                lag_problem(&group).is_some(),
                is_problem,
                "{name} {basis:?}"
            );
            let expected = match name {
                "kafka:billing" => MAX_KAFKA_WARNINGS + 1,
                _ => 20 * usize::from(is_problem),
            };
            assert_eq!(lag_problems(&vec![group; 20]).len(), expected, "{name}");
        }
    }

    #[test]
    fn a_paused_rollout_is_a_problem_unless_an_operator_paused_it() {
        for (reason, is_problem) in [("3 devices failed", true), (Job::PAUSED_ON_REQUEST, false)] {
            let id = JobId::parse("firmware").unwrap();
            let mut job = Job::new(id, 1, JobKind::UpdateTwin, Timestamp(1), Some(1));
            job.pause(reason).unwrap();
            assert_eq!(job_problem(&job, Timestamp(2)).is_some(), is_problem);
        }
    }
}
