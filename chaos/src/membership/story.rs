use std::collections::{BTreeMap, BTreeSet};
use std::future::ready;

use anyhow::{Context, ensure};
use roost_model::DeviceId;
use tokio::time::Instant;

use crate::harness::{Fleet, Patience, until};
use crate::load::{Journal, Load, Publisher, Reading, Stored};

use super::overview::Overview;
use super::phase::Span;
use super::{FOUNDERS, MOST, Plan};

/// A timeout generous enough for a machine that is also compiling.
const PATIENCE: Patience = Patience::seconds(180);
/// The readiness texts of a founder that is alone, and of a further node before it is admitted.
const UNFORMED: &str = "waiting for the cluster to be formed";
const NOT_JOINED: &str = "waiting for `roost cluster join";
/// Exit status of a node that the cluster refuses.
const REFUSED: Option<i32> = Some(1);
/// Counts the snapshots that a node's replicas took in.
const SNAPSHOTS: &str = "roost_raft_snapshots_installed_total";

/// A cluster under load, and what was done to it so far.
#[derive(Debug)]
pub(super) struct Story {
    fleet: Fleet,
    load: Load,
    members: BTreeSet<u64>,
    spans: Vec<Span>,
}

impl Story {
    /// The third node waits for the others, the first two make the cluster serve, and the last one
    /// finds its place; then devices begin.
    pub(super) async fn start_in_any_order(mut fleet: Fleet, plan: &Plan) -> anyhow::Result<Self> {
        let begin = Instant::now();
        fleet.start(3, 1..=FOUNDERS)?;
        says(&fleet, 3, UNFORMED).await?;
        fleet.start(1, 1..=FOUNDERS)?;
        serves(&fleet, 1).await?;
        serves(&fleet, 3).await?;
        fleet.start(2, 1..=FOUNDERS)?;
        let members: BTreeSet<u64> = (1..=FOUNDERS).collect();
        settled(&fleet, &members).await?;
        let load = Load::start(publishers(&fleet, plan).await?, plan.rate);
        load.goes_on(PATIENCE, |_| true).await?;
        let mut story = Self {
            fleet,
            load,
            members,
            spans: Vec::new(),
        };
        let note = "node 3 first, served from the second one on".to_owned();
        story.note("three nodes start in any order", None, begin, note);
        Ok(story)
    }

    /// Node 4 waits until it is let in. The beginning of every log is gone by then, so its replicas
    /// come as snapshots.
    pub(super) async fn a_fourth_node_joins(&mut self) -> anyhow::Result<()> {
        let beginnings = self.overview().await?.ends_at(1);
        let beginnings = beginnings
            .into_keys()
            .map(|partition| (partition, 1))
            .collect();
        self.until_out_of_reach(&beginnings, 4).await?;
        let begin = Instant::now();
        self.joins(4).await?;
        self.settled().await?;
        let note = self.snapshots_at(4).await?;
        self.ends("a fourth node joins", None, begin, note).await
    }

    /// Removes node 3, which must exit and log the reason.
    pub(super) async fn a_living_node_is_removed(&mut self) -> anyhow::Result<()> {
        let begin = Instant::now();
        self.removes(3).await?;
        self.is_told(3).await?;
        self.settled().await?;
        let note = "ended by itself with status 1".to_owned();
        self.ends("a living node is removed", Some(3), begin, note)
            .await
    }

    /// The removed node is refused again, whatever its data, without disturbing the others.
    pub(super) async fn the_removed_node_starts_again(&mut self) -> anyhow::Result<()> {
        // Leaderships are still handed back when everything else has settled.
        until("leaders as planned", PATIENCE, async || {
            let overview = self.overview().await;
            overview.map_err(|error| format!("{error:#}"))?.as_planned()
        })
        .await?;
        let before = self.overview().await?.terms();
        let begin = Instant::now();
        self.fleet.start(3, 1..=FOUNDERS)?;
        self.is_told(3).await?;
        self.fleet.erase(3)?;
        self.fleet.start(3, 1..=FOUNDERS)?;
        self.is_told(3).await?;
        self.settled().await?;
        let after = self.overview().await?.terms();
        ensure!(
            before == after,
            "elections were held: {before:?}, then {after:?}"
        );
        let note = "with old data and with none: status 1".to_owned();
        self.ends("the removed node starts again", Some(3), begin, note)
            .await
    }

    /// Node 2 is killed and its data is gone; node 5 joins, then node 2 is removed.
    pub(super) async fn a_dead_node_is_replaced(&mut self) -> anyhow::Result<()> {
        let begin = Instant::now();
        self.fleet.kill(2)?;
        self.fleet.erase(2)?;
        self.members.remove(&2);
        self.joins(5).await?;
        self.removes(2).await?;
        self.settled().await?;
        let note = self.snapshots_at(5).await?;
        self.ends("a dead node is replaced", Some(2), begin, note)
            .await
    }

    /// Kills node 4 and restarts it after the others have purged the entries that it lacks.
    pub(super) async fn a_replica_lags_too_far(&mut self) -> anyhow::Result<()> {
        let ends = self.overview().await?.ends_at(4);
        let begin = Instant::now();
        self.fleet.kill(4)?;
        self.members.remove(&4);
        self.until_out_of_reach(&ends, 4).await?;
        let back = Instant::now();
        self.fleet.start(4, self.members.clone())?;
        self.members.insert(4);
        self.settled().await?;
        let caught_up = back.elapsed().as_secs_f64();
        let snapshots = self.snapshots_at(4).await?;
        let note = format!("{snapshots}; all was as before {caught_up:.1} s after its restart");
        self.ends("a replica lags too far", Some(4), begin, note)
            .await
    }

    /// Stops the devices once `min_acked` messages are acknowledged, and reads what is stored.
    pub(super) async fn end(
        self,
        min_acked: u64,
    ) -> anyhow::Result<(Vec<Span>, Vec<Journal>, Stored)> {
        self.load.until_acked(min_acked).await?;
        let operator = self.fleet.operator(1);
        println!("{}", operator.status().await?);
        // While devices send: replicas are compared as of an entry that is still to come.
        println!("{}", operator.verify().await?);
        let journals = self.load.finish().await;
        operator.verify().await?;
        let read = Reading::all_at(&self.fleet.service(1)?).await?;
        Ok((self.spans, journals, read.telemetry))
    }

    async fn joins(&mut self, id: u64) -> anyhow::Result<()> {
        // A node that joins is told the members; a founder that left is not among them.
        self.fleet.start(id, self.members.clone())?;
        says(&self.fleet, id, NOT_JOINED).await?;
        let address = self.fleet.peer_address(id);
        self.fleet.operator(1).join(id, address).await?;
        self.members.insert(id);
        Ok(())
    }

    async fn removes(&mut self, id: u64) -> anyhow::Result<()> {
        self.fleet.operator(1).remove(id).await?;
        self.members.remove(&id);
        Ok(())
    }

    /// Waits until a removed node has ended, as it should.
    async fn is_told(&mut self, id: u64) -> anyhow::Result<()> {
        let fleet = &mut self.fleet;
        let look = || {
            ready(match fleet.ended(id) {
                Ok(Some(status)) => Ok(Ok(status)),
                Ok(None) => Err("it runs on"),
                Err(error) => Ok(Err(error)),
            })
        };
        let status = until("the end of the removed node", PATIENCE, look).await??;
        let log = self.fleet.log(id);
        ensure!(
            status.code() == REFUSED,
            "node {id} ended with {status}:\n{log}"
        );
        let reason = format!("node {id} was removed from the cluster");
        ensure!(
            log.contains(&reason),
            "node {id} does not say why it ended:\n{log}"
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
    async fn until_out_of_reach(
        &self,
        ends: &BTreeMap<u16, u64>,
        without: u64,
    ) -> anyhow::Result<()> {
        ensure!(!ends.is_empty(), "node {without} holds nothing");
        until("logs without what is missing", PATIENCE, async || {
            let overview = self
                .overview()
                .await
                .map_err(|error| format!("{error:#}"))?;
            match overview.out_of_reach(ends, without) {
                gone if gone == ends.len() => Ok(()),
                gone => Err(format!("{gone} of {} are purged", ends.len())),
            }
        })
        .await
    }

    /// Describes how many snapshots a node installed. Fails if there were none.
    async fn snapshots_at(&self, id: u64) -> anyhow::Result<String> {
        let count = self.fleet.probes(id)?.metric(SNAPSHOTS).await?;
        ensure!(count >= 1.0, "no snapshot came to node {id}");
        Ok(format!("{count} snapshots came to node {id}"))
    }

    /// Waits until every device is served, and notes the phase.
    async fn ends(
        &mut self,
        name: &'static str,
        victim: Option<u64>,
        begin: Instant,
        note: String,
    ) -> anyhow::Result<()> {
        self.load.goes_on(PATIENCE, |_| true).await.context(name)?;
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

/// Devices at home at the founders in turn. One that loses its node goes on at the next one.
async fn publishers(fleet: &Fleet, plan: &Plan) -> anyhow::Result<Vec<Publisher>> {
    let owner = fleet.service(1)?;
    let trust = fleet.trust()?;
    let mut publishers = Vec::with_capacity(plan.devices);
    for (number, home) in (0..plan.devices).zip((1..=FOUNDERS).cycle()) {
        let device: DeviceId = format!("member-{number:03}").parse()?;
        let credential = owner.create_device(&device).await?;
        let nodes = (home..=MOST).chain(1..home);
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
        PATIENCE,
        async || match overview(fleet, members).await {
            Ok(overview) => overview.settled(),
            Err(error) => Err(format!("{error:#}")),
        },
    )
    .await
}

/// Waits until a node reports `why` as a reason for not being ready.
async fn says(fleet: &Fleet, id: u64, why: &str) -> anyhow::Result<()> {
    until("a node that waits for others", PATIENCE, async || {
        let told = fleet.probes(id).map_err(|error| error.to_string())?;
        let told = told.readiness().await.map_err(|error| error.to_string())?;
        if told.reasons.iter().any(|reason| reason.contains(why)) {
            Ok(())
        } else {
            Err(format!("{told:?}"))
        }
    })
    .await
}

async fn serves(fleet: &Fleet, id: u64) -> anyhow::Result<()> {
    fleet.probes(id)?.until_ready(PATIENCE).await
}
