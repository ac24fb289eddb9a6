use std::collections::{BTreeMap, BTreeSet};
use std::future::ready;

use anyhow::{Context, ensure};
use roost_model::DeviceId;
use tokio::time::Instant;

use crate::harness::{Fleet, Timeout, until};
use crate::load::{Journal, Load, Publisher, Reading, Stored};

use super::overview::Overview;
use super::phase::Span;
use super::{FOUNDERS, MAX_NODE_ID, Plan};

/// A timeout generous enough for a machine that is also compiling.
const WAIT_TIMEOUT: Timeout = Timeout::seconds(180);
/// The reasons for not being ready that are reported by an initial node that runs alone, and by a new node that has not
/// joined yet.
const UNFORMED: &str = "waiting for the cluster to be formed";
const NOT_JOINED: &str = "waiting for `roost cluster join";
/// Exit status of a node that the cluster refuses.
const REFUSED_EXIT_CODE: Option<i32> = Some(1);
/// The metric that counts the snapshots that a node's replicas installed.
const SNAPSHOTS: &str = "roost_raft_snapshots_installed_total";

/// A cluster under load, and the steps completed so far.
#[derive(Debug)]
pub(super) struct Scenario {
    fleet: Fleet,
    load: Load,
    members: BTreeSet<u64>,
    spans: Vec<Span>,
}

impl Scenario {
    /// Starts nodes 3, 1 and 2 in that order, then the load. The cluster must be ready once two nodes run.
    pub(super) async fn start_in_any_order(mut fleet: Fleet, plan: &Plan) -> anyhow::Result<Self> {
        let begin = Instant::now();
        fleet.start(3, 1..=FOUNDERS)?;
        wait_for_unready_reason(&fleet, 3, UNFORMED).await?;
        fleet.start(1, 1..=FOUNDERS)?;
        wait_until_ready(&fleet, 1).await?;
        wait_until_ready(&fleet, 3).await?;
        fleet.start(2, 1..=FOUNDERS)?;
        let members: BTreeSet<u64> = (1..=FOUNDERS).collect();
        settled(&fleet, &members).await?;
        let load = Load::start(publishers(&fleet, plan).await?, plan.rate);
        load.wait_for_progress(WAIT_TIMEOUT, |_| true).await?;
        let mut scenario = Self {
            fleet,
            load,
            members,
            spans: Vec::new(),
        };
        let note = "node 3 first, served from the second one on".to_owned();
        scenario.note("three nodes start in any order", None, begin, note);
        Ok(scenario)
    }

    /// Adds node 4 after the start of every log is purged, so that its replicas need snapshots.
    pub(super) async fn a_fourth_node_joins(&mut self) -> anyhow::Result<()> {
        let beginnings = self.overview().await?.ends_at(1);
        let beginnings = beginnings
            .into_keys()
            .map(|partition| (partition, 1))
            .collect();
        self.wait_until_purged(&beginnings, 4).await?;
        let begin = Instant::now();
        self.join_node(4).await?;
        self.settled().await?;
        let note = self.snapshots_at(4).await?;
        self.finish_phase("a fourth node joins", None, begin, note)
            .await
    }

    /// Removes node 3, which must exit and log the reason.
    pub(super) async fn a_living_node_is_removed(&mut self) -> anyhow::Result<()> {
        let begin = Instant::now();
        self.remove_node(3).await?;
        self.expect_removal_exit(3).await?;
        self.settled().await?;
        let note = "exited with status 1".to_owned();
        self.finish_phase("a living node is removed", Some(3), begin, note)
            .await
    }

    /// Restarts the removed node with and without its old data. The cluster must refuse it and hold no election.
    pub(super) async fn the_removed_node_starts_again(&mut self) -> anyhow::Result<()> {
        // Transfers to the preferred leaders may still be in progress, and they would change the terms.
        until("leaders as planned", WAIT_TIMEOUT, async || {
            let overview = self.overview().await;
            overview.map_err(|error| format!("{error:#}"))?.as_planned()
        })
        .await?;
        let before = self.overview().await?.terms();
        let begin = Instant::now();
        self.fleet.start(3, 1..=FOUNDERS)?;
        self.expect_removal_exit(3).await?;
        self.fleet.erase(3)?;
        self.fleet.start(3, 1..=FOUNDERS)?;
        self.expect_removal_exit(3).await?;
        self.settled().await?;
        let after = self.overview().await?.terms();
        ensure!(
            before == after,
            "elections were held: {before:?}, then {after:?}"
        );
        let note = "with old data and with none: status 1".to_owned();
        self.finish_phase("the removed node starts again", Some(3), begin, note)
            .await
    }

    /// Kills node 2 and erases its data, adds node 5, and then removes node 2.
    pub(super) async fn a_dead_node_is_replaced(&mut self) -> anyhow::Result<()> {
        let begin = Instant::now();
        self.fleet.kill(2)?;
        self.fleet.erase(2)?;
        self.members.remove(&2);
        self.join_node(5).await?;
        self.remove_node(2).await?;
        self.settled().await?;
        let note = self.snapshots_at(5).await?;
        self.finish_phase("a dead node is replaced", Some(2), begin, note)
            .await
    }

    /// Kills node 4 and restarts it after the others have purged the entries that it lacks.
    pub(super) async fn a_replica_lags_too_far(&mut self) -> anyhow::Result<()> {
        let ends = self.overview().await?.ends_at(4);
        let begin = Instant::now();
        self.fleet.kill(4)?;
        self.members.remove(&4);
        self.wait_until_purged(&ends, 4).await?;
        let restarted_at = Instant::now();
        self.fleet.start(4, self.members.clone())?;
        self.members.insert(4);
        self.settled().await?;
        // A replica reports its voters and its leader while it still receives its snapshot.
        let operator = self.fleet.operator(1);
        let status = until("a healthy cluster", WAIT_TIMEOUT, || operator.status()).await?;
        println!("{status}");
        let caught_up = restarted_at.elapsed().as_secs_f64();
        let snapshots = self.snapshots_at(4).await?;
        let note = format!("{snapshots}; the cluster recovered {caught_up:.1} s after its restart");
        self.finish_phase("a replica lags too far", Some(4), begin, note)
            .await
    }

    /// Stops the devices once `min_acked` messages are acknowledged, and reads what is stored.
    pub(super) async fn end(
        self,
        min_acked: u64,
    ) -> anyhow::Result<(Vec<Span>, Vec<Journal>, Stored)> {
        self.load.until_acked(min_acked).await?;
        let operator = self.fleet.operator(1);
        // Verify while devices are still sending, when replicas have to be compared at a future log index.
        println!("{}", operator.verify().await?);
        let journals = self.load.finish().await;
        operator.verify().await?;
        let read = Reading::all_at(&self.fleet.service(1)?).await?;
        Ok((self.spans, journals, read.telemetry))
    }

    async fn join_node(&mut self, id: u64) -> anyhow::Result<()> {
        // A joining node's peers are the current members; an initial node that was removed is not among them.
        self.fleet.start(id, self.members.clone())?;
        wait_for_unready_reason(&self.fleet, id, NOT_JOINED).await?;
        let address = self.fleet.peer_address(id);
        self.fleet.operator(1).join(id, address).await?;
        self.members.insert(id);
        Ok(())
    }

    async fn remove_node(&mut self, id: u64) -> anyhow::Result<()> {
        self.fleet.operator(1).remove(id).await?;
        self.members.remove(&id);
        Ok(())
    }

    /// Waits for a removed node to exit, and checks its status and log.
    async fn expect_removal_exit(&mut self, id: u64) -> anyhow::Result<()> {
        let fleet = &mut self.fleet;
        let poll = || {
            ready(match fleet.ended(id) {
                Ok(Some(status)) => Ok(Ok(status)),
                Ok(None) => Err("still running"),
                Err(error) => Ok(Err(error)),
            })
        };
        let status = until("the removed node to exit", WAIT_TIMEOUT, poll).await??;
        let log = self.fleet.log(id);
        ensure!(
            status.code() == REFUSED_EXIT_CODE,
            "node {id} ended with {status}:\n{log}"
        );
        let reason = format!("node {id} was removed from the cluster");
        ensure!(
            log.contains(&reason),
            "node {id} logged no exit reason:\n{log}"
        );
        Ok(())
    }

    async fn overview(&self) -> anyhow::Result<Overview> {
        overview(&self.fleet, &self.members).await
    }

    async fn settled(&self) -> anyhow::Result<()> {
        settled(&self.fleet, &self.members).await
    }

    /// Waits until the members have purged their logs past `ends`.
    async fn wait_until_purged(
        &self,
        ends: &BTreeMap<u16, u64>,
        without: u64,
    ) -> anyhow::Result<()> {
        ensure!(!ends.is_empty(), "node {without} has no replicas");
        until("the logs to be purged", WAIT_TIMEOUT, async || {
            let overview = self
                .overview()
                .await
                .map_err(|error| format!("{error:#}"))?;
            match overview.count_purged(ends, without) {
                purged if purged == ends.len() => Ok(()),
                purged => Err(format!("{purged} of {} are purged", ends.len())),
            }
        })
        .await
    }

    /// Describes how many snapshots a node installed. Fails if there were none.
    async fn snapshots_at(&self, id: u64) -> anyhow::Result<String> {
        let count = self.fleet.probes(id)?.metric(SNAPSHOTS).await?;
        ensure!(count >= 1.0, "node {id} got no snapshot");
        Ok(format!("node {id} installed {count} snapshots"))
    }

    /// Waits until every device receives acknowledgements, and records the phase.
    async fn finish_phase(
        &mut self,
        name: &'static str,
        victim: Option<u64>,
        begin: Instant,
        note: String,
    ) -> anyhow::Result<()> {
        self.load
            .wait_for_progress(WAIT_TIMEOUT, |_| true)
            .await
            .context(name)?;
        self.note(name, victim, begin, note);
        Ok(())
    }

    fn note(&mut self, name: &'static str, victim: Option<u64>, begin: Instant, note: String) {
        println!("{name}: {note}");
        let end = Instant::now();
        self.spans.push(Span {
            name,
            victim,
            begin,
            end,
            note,
        });
    }
}

/// Creates publishers on the initial nodes round-robin. Each fails over to the next node.
async fn publishers(fleet: &Fleet, plan: &Plan) -> anyhow::Result<Vec<Publisher>> {
    let owner = fleet.service(1)?;
    let trust = fleet.trust()?;
    let mut publishers = Vec::with_capacity(plan.devices);
    for (number, home) in (0..plan.devices).zip((1..=FOUNDERS).cycle()) {
        let device: DeviceId = format!("member-{number:03}").parse()?;
        let credential = owner.create_device(&device).await?;
        let nodes = (home..=MAX_NODE_ID).chain(1..home);
        let nodes = nodes.map(|id| (id, fleet.mqtt_address(id)));
        publishers.push(Publisher::new(&credential, &trust, nodes, plan.window));
    }
    Ok(publishers)
}

async fn overview(fleet: &Fleet, members: &BTreeSet<u64>) -> anyhow::Result<Overview> {
    let mut views = BTreeMap::new();
    for id in members {
        views.insert(*id, fleet.service(*id)?.cluster().await?);
    }
    Ok(Overview::new(views))
}

async fn settled(fleet: &Fleet, members: &BTreeSet<u64>) -> anyhow::Result<()> {
    until(
        "three replicas and even leaders",
        WAIT_TIMEOUT,
        async || match overview(fleet, members).await {
            Ok(overview) => overview.settled(),
            Err(error) => Err(format!("{error:#}")),
        },
    )
    .await
}

/// Waits until a node reports `why` as a reason for not being ready.
async fn wait_for_unready_reason(fleet: &Fleet, id: u64, why: &str) -> anyhow::Result<()> {
    until("a node that waits for others", WAIT_TIMEOUT, async || {
        let probes = fleet.probes(id).map_err(|error| error.to_string())?;
        let readiness = probes
            .readiness()
            .await
            .map_err(|error| error.to_string())?;
        if readiness.reasons.iter().any(|reason| reason.contains(why)) {
            Ok(())
        } else {
            Err(format!("{readiness:?}"))
        }
    })
    .await
}

async fn wait_until_ready(fleet: &Fleet, id: u64) -> anyhow::Result<()> {
    fleet.probes(id)?.until_ready(WAIT_TIMEOUT).await
}
