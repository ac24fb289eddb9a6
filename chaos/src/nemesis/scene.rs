//! The cluster under test and its workload.

use std::collections::BTreeMap;
use std::process::ExitStatus;
use std::time::Duration;

use anyhow::Context;
use rustix::process::Signal;
use tokio::time::Instant;

use super::chance::SplitMix;
use super::ground::Environment;
use crate::harness::{ClusterStatus, Fleet, Probes, ServiceClient, Timeout, until};
use crate::mixed::{Work, settled};

/// Timeout for the surviving nodes to take over and make progress.
const TAKEOVER_TIMEOUT: Timeout = Timeout::seconds(90);
/// Timeout for full recovery.
const RECOVERY_TIMEOUT: Timeout = Timeout::seconds(180);

/// The cluster, environment and workload that faults act on. Each node runs on a numbered, simulated machine: a network
/// namespace, an address and a disk. A replacement node reuses the machine under a new id.
#[derive(Debug)]
pub(super) struct Testbed {
    // Dropped first, so that nodes exit before their environment is removed.
    pub(super) fleet: Fleet,
    pub(super) environment: Environment,
    pub(super) rng: SplitMix,
    pub(super) work: Work,
    /// The node id on each machine.
    nodes: BTreeMap<u64, u64>,
    next_id: u64,
    fault_duration: Duration,
}

impl Testbed {
    /// Creates a testbed for nodes 1 to `nodes`, where node `n` runs on machine `n`.
    pub(super) fn new(
        fleet: Fleet,
        environment: Environment,
        work: Work,
        nodes: u64,
        fault_duration: Duration,
        seed: u64,
    ) -> Self {
        Self {
            fleet,
            environment,
            rng: SplitMix::new(seed),
            work,
            nodes: (1..=nodes).map(|machine| (machine, machine)).collect(),
            next_id: nodes + 1,
            fault_duration,
        }
    }

    /// Returns the id of the node on the first machine.
    pub(super) fn first_node(&self) -> u64 {
        self.nodes.values().next().copied().unwrap_or_default()
    }

    pub(super) fn machines(&self) -> Vec<u64> {
        self.nodes.keys().copied().collect()
    }

    /// Returns the id of the node on `machine`.
    pub(super) fn id(&self, machine: u64) -> anyhow::Result<u64> {
        let id = self.nodes.get(&machine).copied();
        id.with_context(|| format!("no node at place {machine}"))
    }

    /// Returns each machine with the number of partitions that its node leads, in descending order of that number.
    pub(super) async fn machines_by_leader_count(&mut self) -> anyhow::Result<Vec<(u64, usize)>> {
        let status = self.observer(&[])?.cluster().await?;
        let led: BTreeMap<u64, usize> = status.leaders().into_iter().collect();
        let with_count =
            |(machine, id): (&u64, &u64)| (*machine, led.get(id).copied().unwrap_or(0));
        let mut machines: Vec<(u64, usize)> = self.nodes.iter().map(with_count).collect();
        let rotation = self.rng.below(machines.len() as u64);
        let count = machines.len() as u64;
        // Break ties randomly.
        machines.sort_by_key(|(machine, led)| (usize::MAX - led, (machine + rotation) % count));
        Ok(machines)
    }

    /// Returns the machine whose node leads the most partitions, and how many it leads.
    pub(super) async fn busiest(&mut self) -> anyhow::Result<(u64, usize)> {
        let machines = self.machines_by_leader_count().await?;
        machines
            .first()
            .copied()
            .context("the cluster has no nodes")
    }

    /// A client of a node that is on none of these machines.
    pub(super) fn observer(&self, without: &[u64]) -> anyhow::Result<ServiceClient> {
        let mut others = self.nodes.iter();
        let found = others.find(|(machine, _)| !without.contains(machine));
        let (_, id) = found.context("no other node")?;
        self.fleet.service(*id)
    }

    /// Returns the ids of all nodes except the one on `machine`.
    pub(super) fn others(&self, machine: u64) -> Vec<u64> {
        let others = self.nodes.iter().filter(|(other, _)| **other != machine);
        others.map(|(_, id)| *id).collect()
    }

    /// Sets the wall clock offset of `machine` in seconds.
    ///
    /// # Errors
    /// There are no clocks that can be set.
    pub(super) fn set_clock(&self, machine: u64, ahead: i32) -> anyhow::Result<()> {
        let clocks = self.environment.clocks().map_err(anyhow::Error::msg)?;
        clocks.set(machine, ahead)
    }

    /// Waits until other nodes have taken over a node's partitions and their devices make progress.
    pub(super) async fn wait_for_progress_without(&self, machine: u64) -> anyhow::Result<()> {
        let id = self.id(machine)?;
        let led_by_others = |status: &ClusterStatus| status.is_led_without(id);
        self.observer(&[machine])?
            .until_led("leaders among the others", TAKEOVER_TIMEOUT, led_by_others)
            .await?;
        self.wait_for_clients(&[machine]).await
    }

    /// Waits for progress of the devices that are not connected to `without`.
    pub(super) async fn wait_for_clients(&self, without: &[u64]) -> anyhow::Result<()> {
        self.work
            .wait_for_progress_without(TAKEOVER_TIMEOUT, without)
            .await
    }

    /// Sleeps for the time that a fault stays active after the other nodes have recovered.
    pub(super) async fn keep_fault_active(&self) {
        tokio::time::sleep_until(Instant::now() + self.fault_duration).await;
    }

    /// Returns how long a fault stays active after the other nodes have recovered.
    pub(super) fn fault_duration(&self) -> Duration {
        self.fault_duration
    }

    /// Stops the node on `machine` with SIGTERM, and waits for it to exit.
    pub(super) async fn stop(&mut self, machine: u64) -> anyhow::Result<()> {
        let id = self.id(machine)?;
        self.fleet.signal(id, Signal::TERM)?;
        let fleet = &mut self.fleet;
        let poll = || std::future::ready(poll_exit(fleet, id));
        let end = until("the node's exit after SIGTERM", TAKEOVER_TIMEOUT, poll).await??;
        let reason = self.exit_reason(id);
        anyhow::ensure!(
            end.success(),
            "after SIGTERM the node exited with {end}: {reason}"
        );
        Ok(())
    }

    /// Waits for a node that cannot write to exit, and describes the exit.
    ///
    /// # Errors
    /// The node keeps running although it cannot persist data. It is then killed.
    pub(super) async fn wait_for_exit(&mut self, machine: u64) -> anyhow::Result<String> {
        let id = self.id(machine)?;
        let fleet = &mut self.fleet;
        let poll = || std::future::ready(poll_exit(fleet, id));
        let exit = until(
            "the node to exit after a write error",
            TAKEOVER_TIMEOUT,
            poll,
        )
        .await;
        if exit.is_err() {
            self.fleet.kill(id)?;
        }
        let status = exit??;
        let reason = self.exit_reason(id);
        Ok(format!("it exited with {status}: {reason}"))
    }

    /// Starts the node on `machine` with its existing data.
    pub(super) fn start(&mut self, machine: u64) -> anyhow::Result<()> {
        let id = self.id(machine)?;
        let peers: Vec<u64> = self.nodes.values().copied().collect();
        self.fleet.start(id, peers)
    }

    /// Starts a node on altered data. It must become ready, or exit and be replaced. Returns a description of the
    /// result.
    ///
    /// # Errors
    /// The node neither becomes ready nor exits. It is replaced in that case too.
    pub(super) async fn restart_or_replace(&mut self, machine: u64) -> anyhow::Result<String> {
        let id = self.id(machine)?;
        self.start(machine)?;
        let probes = self.fleet.probes(id)?;
        let fleet = &mut self.fleet;
        let poll = || {
            let ended = poll_exit(fleet, id);
            let probes = probes.clone();
            async move { ready_or_exited(ended, &probes).await }
        };
        let ready_or_exited = until("the node to become ready or exit", RECOVERY_TIMEOUT, poll);
        let what = match ready_or_exited.await {
            Ok(Ok(true)) => return Ok("it serves again".to_owned()),
            Ok(Ok(false)) => format!("it refused: {}", self.exit_reason(id)),
            Ok(Err(error)) => return Err(error),
            Err(error) => {
                self.fleet.kill(id)?;
                self.replace(machine).await?;
                return Err(error);
            }
        };
        let new = self.replace(machine).await?;
        Ok(format!("{what}; node {new} replaced it"))
    }

    /// Lets the node on `machine` run for a while, and then replaces it. Returns what happened, as text.
    pub(super) async fn observe_then_replace(&mut self, machine: u64) -> anyhow::Result<String> {
        self.wait_for_clients(&[machine]).await?;
        self.keep_fault_active().await;
        let id = self.id(machine)?;
        let what = match self.fleet.ended(id)? {
            Some(status) => format!("it ended with {status}: {}", self.exit_reason(id)),
            None => {
                self.fleet.kill(id)?;
                "it kept running".to_owned()
            }
        };
        self.wait_for_progress_without(machine).await?;
        let new = self.replace(machine).await?;
        Ok(format!("{what}; node {new} replaced it"))
    }

    /// Replaces the stopped node on `machine` with a new, empty node, and returns the new id.
    pub(super) async fn replace(&mut self, machine: u64) -> anyhow::Result<u64> {
        let old = self.id(machine)?;
        let new = self.next_id;
        self.next_id += 1;
        self.fleet.erase(old)?;
        self.fleet
            .place(new, self.environment.node_location(machine, new));
        let others: Vec<u64> = self
            .nodes
            .values()
            .copied()
            .filter(|id| *id != old)
            .collect();
        let via = *others.first().context("no other node")?;
        self.fleet.start(new, others)?;
        let operator = self.fleet.operator(via);
        let address = self.fleet.peer_address(new);
        let join = async || operator.join(new, address).await;
        until("the node to join", RECOVERY_TIMEOUT, async || {
            join().await.map_err(|error| format!("{error:#}"))
        })
        .await?;
        let remove = async || operator.remove(old).await;
        until("the node's removal", RECOVERY_TIMEOUT, async || {
            remove().await.map_err(|error| format!("{error:#}"))
        })
        .await?;
        self.nodes.insert(machine, new);
        Ok(new)
    }

    /// Waits for full recovery: all nodes are ready, all replicas are present and caught up, leaders are balanced, and
    /// all clients make progress.
    pub(super) async fn wait_until_settled(&self) -> anyhow::Result<()> {
        let nodes: Vec<u64> = self.nodes.values().copied().collect();
        settled(&self.fleet, &nodes, &self.work, RECOVERY_TIMEOUT).await
    }

    /// Returns a node's logged exit reason, or else its last log line. Aborted requests may be logged after the reason.
    pub(super) fn exit_reason(&self, id: u64) -> String {
        let log = self.fleet.log(id);
        let mut lines = log.lines().rev().filter(|line| !line.trim().is_empty());
        let last = lines.clone().next();
        let reason = lines.find(|line| line.starts_with("error: "));
        reason.or(last).unwrap_or("empty log").to_owned()
    }
}

/// Returns `true` if the node is ready and `false` if it has exited. The outer `Err` means that neither has happened
/// yet.
async fn ready_or_exited(
    ended: Result<anyhow::Result<ExitStatus>, &'static str>,
    probes: &Probes,
) -> Result<anyhow::Result<bool>, String> {
    if let Ok(ended) = ended {
        return Ok(ended.map(|_| false));
    }
    match probes.readiness().await {
        Ok(readiness) if readiness.ready => Ok(Ok(true)),
        Ok(readiness) => Err(format!("{:?}", readiness.reasons)),
        Err(error) => Err(error.to_string()),
    }
}

/// Returns a node's exit status. The outer `Err` means that the node is still running.
fn poll_exit(fleet: &mut Fleet, id: u64) -> Result<anyhow::Result<ExitStatus>, &'static str> {
    match fleet.ended(id) {
        Ok(Some(status)) => Ok(Ok(status)),
        Ok(None) => Err("still running"),
        Err(error) => Ok(Err(error)),
    }
}
