use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use reqwest::Method;
use roost_model::Level;
use serde_json::json;
use tokio::time::Instant;

use super::old_events::OldEvents;
use super::plan::{NODES, WAIT_TIMEOUT};
use super::routed::Routed;
use super::{Plan, Report, Step};
use crate::harness::{ClusterStatus, Fleet, FleetPlan, Release, until};
use crate::load::Pace;
use crate::mixed::{Evidence, Exemption, LIMITS, Work, WorkloadSize, settled};

/// Messages per second of each telemetry-only device.
const RATE: u32 = 20;
/// A disconnect may lag its cause by this much.
const GRACE: Duration = Duration::from_secs(2);
/// The hub's error for a partition that changes too fast to be compared.
const TOO_BUSY_ERROR: &str = "were never at the same entry";
/// The metric that counts snapshots sent by a node.
const SNAPSHOTS_SENT: &str = "roost_raft_snapshots_sent_total";
/// The maximum number of times that a node is killed to make it receive snapshots from the intended node.
const SNAPSHOT_ATTEMPTS: usize = 3;
/// The load runs until it has reached these counts, however slow the nodes are.
const MIN_TWIN_CHANGES_PER_DEVICE: u64 = 70;
const MIN_FEEDBACK_PER_DEVICE: u64 = 17;
const MIN_ACKED_PER_PUBLISHER: u64 = 170;

/// The second hub's NATS server is on loopback, which endpoints may not reach by default.
const LAUNCHER: [&str; 3] = [
    "env",
    "ROOST_ROUTING__FOLDER=routed",
    "ROOST_ROUTING__DENIED_NETWORKS=[\"169.254.0.0/16\"]",
];

/// How much is checked between the steps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Checks {
    /// After each step the leaders are balanced again and all replicas are equal.
    Thorough,
    /// After each step all nodes are ready and all clients make progress. Replicas are compared at the end.
    Quick,
}

/// A cluster whose nodes switch between two releases, and the steps completed so far.
#[derive(Debug)]
pub(super) struct Scenario {
    fleet: Fleet,
    checks: Checks,
    workload_size: WorkloadSize,
    work: Work,
    old_events: OldEvents,
    routed: Routed,
    earlier: Release,
    current: Release,
    exemptions: Vec<Exemption>,
    steps: Vec<Step>,
}

impl Scenario {
    /// Starts three nodes of the earlier release, and the workload.
    pub(super) async fn start(plan: &Plan, checks: Checks) -> anyhow::Result<Self> {
        // A multiple of the node count.
        let partitions = match checks {
            Checks::Thorough => 15,
            Checks::Quick => 6,
        };
        let fleet = FleetPlan {
            first_address: plan.first_address,
            partitions,
            events: &["twinChangeEvents"],
            limits: LIMITS,
            ..FleetPlan::new(&plan.folder, NODES)
        };
        let mut fleet = fleet.prepare().await?;
        for node in 1..=NODES {
            fleet.set_launcher(node, LAUNCHER);
            fleet.install(node, &plan.earlier);
        }
        fleet.start_all(1..=NODES).await?;
        let old_events = Box::pin(OldEvents::store(&fleet, partitions)).await?;
        let routed = Routed::start(&mut fleet).await?;
        let workload_size = WorkloadSize {
            nodes: NODES,
            devices: plan.devices,
            sdk_devices: 0,
            publishers: plan.publishers,
            pace: Pace::Rate(RATE),
        };
        let work = Work::start(&fleet, workload_size).await?;
        Ok(Self {
            fleet,
            checks,
            workload_size,
            work,
            old_events,
            routed,
            earlier: plan.earlier.clone(),
            current: Release::current()?,
            exemptions: Vec::new(),
            steps: Vec::new(),
        })
    }

    pub(super) async fn upgrade_all(&mut self) -> anyhow::Result<()> {
        for node in 1..=NODES {
            self.upgrade_node(node).await?;
        }
        Ok(())
    }

    /// Restarts a node with the new release.
    pub(super) async fn upgrade_node(&mut self, node: u64) -> anyhow::Result<()> {
        let release = self.current.clone();
        self.switch_release(node, &release, "is upgraded").await
    }

    /// Restarts a node with the earlier release.
    pub(super) async fn roll_back(&mut self, node: u64) -> anyhow::Result<()> {
        let release = self.earlier.clone();
        self.switch_release(node, &release, "goes back").await
    }

    async fn switch_release(&mut self, node: u64, to: &Release, what: &str) -> anyhow::Result<()> {
        let what = format!("node {node} {what}");
        let begin = Instant::now();
        let stopped = self.fleet.stop(node..=node).await;
        stopped.with_context(|| what.clone())?;
        self.fleet.install(node, to);
        self.fleet.start(node, 1..=NODES)?;
        self.finish_step(what, &[node], begin).await
    }

    /// Kills a leader and restarts it after the others have purged the entries that it lacks. Node `from` must
    /// send it snapshots.
    pub(super) async fn force_snapshots(&mut self, node: u64, from: u64) -> anyhow::Result<()> {
        let snapshots_sent = async |fleet: &Fleet| fleet.probes(from)?.metric(SNAPSHOTS_SENT).await;
        self.wait_until_settled().await?;
        let before = snapshots_sent(&self.fleet).await?;
        // If there is an election before the node is back, the third node may send the snapshots instead.
        for _ in 0..SNAPSHOT_ATTEMPTS {
            self.restart_after_purge(node, from).await?;
            // A node is ready before all its replicas have caught up.
            self.wait_until_settled().await?;
            if snapshots_sent(&self.fleet).await? > before {
                return Ok(());
            }
        }
        bail!("node {from} sent no snapshot to node {node} in {SNAPSHOT_ATTEMPTS} attempts")
    }

    /// Forces snapshots to the last node, which still has the earlier release's files. They must reuse its events.
    pub(super) async fn catch_up_without_old_events(&mut self) -> anyhow::Result<()> {
        self.force_snapshots(NODES, 1).await?;
        OldEvents::check_not_resent(&self.fleet, NODES).await
    }

    /// Kills `node`, and restarts it once a partition led by node `from` has purged entries that `node` lacks.
    async fn restart_after_purge(&mut self, node: u64, from: u64) -> anyhow::Result<()> {
        let leads =
            |status: &ClusterStatus| status.partitions.iter().any(|one| one.leader == Some(node));
        let service = self.fleet.service(node)?;
        service
            .until_led("a leader on the node to kill", WAIT_TIMEOUT, leads)
            .await?;
        let begin = Instant::now();
        self.fleet.kill(node)?;
        let ends = self.log_ends(node).await?;
        self.wait_until_purged(node, from, &ends).await?;
        self.fleet.start(node, 1..=NODES)?;
        let what = format!("node {node} is killed, and needs snapshots from node {from}");
        self.finish_step(what, &[node], begin).await
    }

    /// Returns each partition's highest log index among the surviving nodes. The dead node cannot share any later entry
    /// with them. Its own last report is not used, because that was already outdated when it died.
    async fn log_ends(&self, dead: u64) -> anyhow::Result<BTreeMap<u16, u64>> {
        let mut ends = BTreeMap::new();
        for other in (1..=NODES).filter(|id| *id != dead) {
            for partition in self.fleet.service(other)?.cluster().await?.partitions {
                let end: &mut u64 = ends.entry(partition.id).or_default();
                *end = partition.last_log_index.unwrap_or_default().max(*end);
            }
        }
        Ok(ends)
    }

    /// Waits until node `from` leads a partition whose log is purged past `ends` at all nodes but `without`.
    async fn wait_until_purged(
        &self,
        without: u64,
        from: u64,
        ends: &BTreeMap<u16, u64>,
    ) -> anyhow::Result<()> {
        let others: Vec<u64> = (1..=NODES).filter(|id| *id != without).collect();
        until("the logs to be purged", WAIT_TIMEOUT, async || {
            let mut purged: Vec<u16> = ends.keys().copied().collect();
            for other in &others {
                let status = self
                    .fleet
                    .service(*other)
                    .map_err(|error| error.to_string())?;
                let status = status
                    .cluster()
                    .await
                    .map_err(|error| format!("{error:#}"))?;
                purged.retain(|id| is_purged(&status, *id, from, ends));
            }
            if purged.is_empty() {
                Err(format!("node {from} leads no purged partition"))
            } else {
                Ok(())
            }
        })
        .await
    }

    /// Runs `roost cluster upgrade` while some nodes still run the earlier release.
    pub(super) async fn try_finish(&mut self, via: u64) -> anyhow::Result<()> {
        if self.is_at_newest_level(via).await? {
            self.finishing_changes_nothing(via).await
        } else {
            self.expect_finish_refused(via).await
        }
    }

    /// Finishes the upgrade and restarts `node` with the earlier release, which must fail only if the level rose.
    pub(super) async fn finish_and_try_rollback(&mut self, node: u64) -> anyhow::Result<()> {
        if self.is_at_newest_level(1).await? {
            self.finishing_changes_nothing(1).await?;
            self.roll_back(node).await
        } else {
            self.finish_upgrade().await?;
            self.expect_rollback_refused(node).await
        }
    }

    async fn is_at_newest_level(&self, via: u64) -> anyhow::Result<bool> {
        let status = self.fleet.service(via)?.cluster().await?;
        Ok(status.level == Level::NEWEST.0)
    }

    async fn finishing_changes_nothing(&mut self, via: u64) -> anyhow::Result<()> {
        let begin = Instant::now();
        self.fleet
            .operator(via)
            .run(&["cluster", "upgrade"])
            .await?;
        ensure!(self.is_at_newest_level(via).await?, "the level has changed");
        let what = format!("the cluster stays at level {}", Level::NEWEST);
        self.finish_step(what, &[], begin).await
    }

    /// Checks that `roost cluster upgrade` is refused as long as any node runs the earlier release.
    async fn expect_finish_refused(&mut self, via: u64) -> anyhow::Result<()> {
        let begin = Instant::now();
        let operator = self.fleet.operator(via);
        let refused = operator.run(&["cluster", "upgrade"]).await;
        let why = refused
            .err()
            .context("an upgrade was finished with nodes of two releases")?;
        ensure!(why.to_string().contains("release"), "{why}");
        for node in 1..=NODES {
            // The earlier release does not know the field, and this one waits for the upgrade.
            let status = self.put_limited_policy(node).await?;
            ensure!(
                [400, 409].contains(&status),
                "node {node} responded {status} to a limited policy"
            );
        }
        self.finish_step(
            format!("the upgrade cannot be finished: {}", why.to_string().trim()),
            &[],
            begin,
        )
        .await
    }

    /// Runs `roost cluster upgrade` and waits until every node reports a higher level (format version).
    async fn finish_upgrade(&mut self) -> anyhow::Result<()> {
        let begin = Instant::now();
        let before = self.fleet.service(1)?.cluster().await?.level;
        let output = self.fleet.operator(1).run(&["cluster", "upgrade"]).await?;
        for node in 1..=NODES {
            let service = self.fleet.service(node)?;
            let is_raised = |status: &ClusterStatus| status.level > before;
            let raised = service.until_led("a higher level", WAIT_TIMEOUT, is_raised);
            raised.await.with_context(|| format!("node {node}"))?;
        }
        let status = self.put_limited_policy(1).await?;
        ensure!(
            status == 201,
            "the response to a limited policy is {status}"
        );
        let what = output.trim().to_owned();
        self.finish_step(what, &[], begin).await
    }

    async fn put_limited_policy(&self, node: u64) -> anyhow::Result<u16> {
        let request = self
            .fleet
            .service(node)?
            .authorized(Method::PUT, "/admin/policies/portal");
        let request = request.json(&json!({"roles": ["reader"], "customers": ["acme"]}));
        Ok(request.send().await?.status().as_u16())
    }

    /// Checks that the earlier release refuses to start once the upgrade is finished. The node then restarts with the
    /// new release.
    async fn expect_rollback_refused(&mut self, node: u64) -> anyhow::Result<()> {
        let begin = Instant::now();
        self.fleet.stop(node..=node).await?;
        self.fleet.install(node, &self.earlier);
        self.fleet.start(node, 1..=NODES)?;
        let reason = self.fleet.until_failed(node).await?;
        let what = format!("node {node} cannot go back: {reason}");
        self.fleet.install(node, &self.current);
        self.fleet.start(node, 1..=NODES)?;
        self.finish_step(what, &[node], begin).await
    }

    /// Drains the workload and checks all invariants.
    pub(super) async fn end(self) -> anyhow::Result<Report> {
        let minimum = Evidence {
            changes: MIN_TWIN_CHANGES_PER_DEVICE * self.workload_size.devices as u64,
            feedback: MIN_FEEDBACK_PER_DEVICE * self.workload_size.devices as u64,
            ..Evidence::default()
        };
        let min_acked = MIN_ACKED_PER_PUBLISHER * self.workload_size.publishers as u64;
        self.work.until_covered(&minimum, min_acked).await?;
        self.wait_until_settled().await?;
        let mut work = self
            .work
            .finish(&self.fleet, 1, Vec::new(), self.exemptions)
            .await?;
        self.old_events.read_back(&self.fleet, NODES).await?;
        let deliveries = self.routed.finish(&work.journals).await?;
        let undelivered = deliveries.iter().flat_map(|one| one.broken.clone());
        work.report.add_violations(undelivered);
        Ok(Report {
            steps: self.steps,
            deliveries,
            work: work.report,
        })
    }

    /// Runs `roost cluster verify`, which compares replicas at the same log entry. Retries, because on a busy machine
    /// the replicas may not reach the same entry at the first attempt.
    async fn replicas_are_equal(&self) -> anyhow::Result<()> {
        let operator = self.fleet.operator(1);
        until(
            "replicas at the same entry",
            WAIT_TIMEOUT,
            async || match operator.verify().await.map(drop) {
                Err(error) if error.to_string().contains(TOO_BUSY_ERROR) => {
                    Err(format!("{error:#}"))
                }
                verified => Ok(verified),
            },
        )
        .await?
    }

    /// Waits until all replicas and routes have caught up and the leaders are balanced.
    async fn wait_until_settled(&self) -> anyhow::Result<()> {
        let nodes: Vec<u64> = (1..=NODES).collect();
        settled(&self.fleet, &nodes, &self.work, WAIT_TIMEOUT).await?;
        self.routed.wait_until_caught_up().await
    }

    async fn wait_until_ready(&self) -> anyhow::Result<()> {
        for node in 1..=NODES {
            self.fleet.probes(node)?.until_ready(WAIT_TIMEOUT).await?;
        }
        self.work.wait_for_progress(WAIT_TIMEOUT).await
    }

    /// Runs the checks and records the step. Connections to the nodes in `affected` are allowed to have broken.
    async fn finish_step(
        &mut self,
        what: String,
        affected: &[u64],
        begin: Instant,
    ) -> anyhow::Result<()> {
        let recovered = match self.checks {
            Checks::Thorough => self.wait_until_settled().await,
            Checks::Quick => self.wait_until_ready().await,
        };
        recovered.with_context(|| what.clone())?;
        let routed = self.routed.wait_for_progress().await;
        routed.with_context(|| what.clone())?;
        let to = Instant::now() + GRACE;
        self.exemptions
            .extend(affected.iter().map(|node| Exemption {
                node: *node,
                from: begin,
                to,
            }));
        if self.checks == Checks::Thorough {
            let equal = self.replicas_are_equal().await;
            equal.with_context(|| what.clone())?;
        }
        let step = Step {
            what,
            took: begin.elapsed(),
        };
        println!("{step}");
        self.steps.push(step);
        Ok(())
    }
}

/// Returns whether node `leader` leads partition `id`, and the responding node has purged that partition's log past the
/// index in `ends`.
fn is_purged(status: &ClusterStatus, id: u16, leader: u64, ends: &BTreeMap<u16, u64>) -> bool {
    let mut partitions = status.partitions.iter();
    let found = partitions.find(|partition| partition.id == id);
    found.is_some_and(|partition| {
        partition.leader == Some(leader) && partition.purged_index > ends.get(&id).copied()
    })
}
