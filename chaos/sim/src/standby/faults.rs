//! Faults at both sites and on the link: shortly after the steps of a failover, and at any other time.

use roost_cluster::Role;
use roost_model::{NodeId, PartitionId};

use super::link::LinkFault;
use super::sites::{Sites, hub_at};
use crate::disk::Loss;
use crate::nemesis::{Fault, Nemesis};
use crate::node::{PauseKind, SimNode};
use crate::plan::{NODES, PARTITIONS};
use crate::random::Random;
use crate::site::Site;
use crate::world::World;

/// The share of the steps that a fault follows. A failover has about 14 steps.
const STEP_PERCENT: u64 = 15;
/// The longest time from a step to its fault, in milliseconds.
const LONGEST_DELAY: u64 = 200;
/// How long a crash after a step, or a fault of the link, lasts in milliseconds.
const MIN_FAULT_MILLIS: u64 = 100;
const MAX_FAULT_MILLIS: u64 = 3_000;
/// The mean interval between faults of the link that follow no step, in milliseconds.
const LINK_FAULT_INTERVAL: u64 = 5_000;

/// When faults are injected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Timing {
    Never,
    /// Only after steps, which leaves time for more failovers.
    AfterSteps,
    /// Also at any other time.
    Anytime,
}

/// Injects the faults of both sites and the link.
#[derive(Debug)]
pub(super) struct Faults {
    random: Random,
    nemeses: [Nemesis; 2],
    timing: Timing,
    /// The simulated times of the faults that follow recent steps.
    scheduled: Vec<u64>,
}

impl Faults {
    pub(super) fn new(seed: u64) -> Faults {
        let nemesis = |site: Site| Nemesis::new(Random::new(seed, &format!("nemesis of {site}")));
        let mut faults = Faults {
            random: Random::new(seed, "faults of sites"),
            nemeses: Site::ALL.map(nemesis),
            timing: Timing::Never,
            scheduled: Vec::new(),
        };
        faults.set_timing(Timing::Never);
        faults
    }

    pub(super) fn set_timing(&mut self, timing: Timing) {
        self.timing = timing;
        for nemesis in &mut self.nemeses {
            nemesis.allows = match timing {
                Timing::Anytime => is_allowed,
                Timing::Never | Timing::AfterSteps => |_| false,
            };
        }
    }

    /// Decides whether a fault follows the step that was taken at `now`.
    pub(super) fn follow_step(&mut self, now: u64) {
        if self.timing != Timing::Never && self.random.chance(STEP_PERCENT) {
            let delay = self.random.magnitude(1, LONGEST_DELAY);
            self.scheduled.push(now + delay - 1);
        }
    }

    /// Injects and removes the faults that are due.
    pub(super) fn step(&mut self, sites: &mut Sites) -> anyhow::Result<()> {
        for (site, nemesis) in Site::ALL.into_iter().zip(&mut self.nemeses) {
            nemesis.step(sites.world_mut(site))?;
        }
        if self.timing == Timing::Anytime && self.random.between(1, LINK_FAULT_INTERVAL) == 1 {
            self.disturb_link(sites);
        }
        let now = sites.now();
        let due = self.scheduled.extract_if(.., |at| *at <= now).count();
        for _ in 0..due {
            if self.random.chance(30) {
                self.disturb_link(sites);
            } else {
                self.crash(sites)?;
            }
        }
        Ok(())
    }

    /// Stops injecting faults, and removes those of the nodes. The link stays as it is.
    pub(super) fn heal_nodes(&mut self, sites: &mut Sites) -> anyhow::Result<()> {
        self.set_timing(Timing::Never);
        self.scheduled.clear();
        for (site, nemesis) in Site::ALL.into_iter().zip(&mut self.nemeses) {
            nemesis.heal(sites.world_mut(site))?;
        }
        Ok(())
    }

    fn disturb_link(&mut self, sites: &Sites) {
        let kinds = [
            LinkFault::Silent,
            LinkFault::Resets,
            LinkFault::LosesResponses,
        ];
        let fault = *self.random.pick(&kinds);
        let until = sites.now() + self.random.magnitude(MIN_FAULT_MILLIS, MAX_FAULT_MILLIS);
        if sites.link.disturb(fault, until) {
            sites.history.note(format_args!("{fault} until {until}"));
        }
    }

    /// Crashes a node of either site, mostly a partition's leader, or else all nodes of a site.
    fn crash(&mut self, sites: &mut Sites) -> anyhow::Result<()> {
        let site = *self.random.pick(&Site::ALL);
        let until = sites.now() + self.random.magnitude(MIN_FAULT_MILLIS, MAX_FAULT_MILLIS);
        let world = sites.world_mut(site);
        let losses = [Loss::Nothing, Loss::Unsynced, Loss::TornWrite];
        let loss = *self.random.pick(&losses);
        let partition = PartitionId(self.random.between(0, u64::from(PARTITIONS) - 1) as u16);
        let any = NodeId(self.random.between(1, NODES));
        let fault = match self.random.between(0, 99) {
            0..15 => Fault::PowerCut { loss },
            15..40 => Fault::Crash { node: any, loss },
            _ => Fault::Crash {
                node: leader(world, partition).unwrap_or(any),
                loss,
            },
        };
        self.nemeses[site.index()].inject(world, fault, until)
    }
}

/// Excludes the faults that change a site's addresses, make its time wrong, or may cost the standby its slot.
fn is_allowed(fault: Fault) -> bool {
    match fault {
        Fault::Crash { loss, .. } => loss != Loss::FlippedBit,
        Fault::Pause { pause, .. } => pause == PauseKind::Process,
        Fault::PowerCut { .. }
        | Fault::Restart { .. }
        | Fault::Isolate { .. }
        | Fault::OneWay { .. }
        | Fault::SlowPath { .. }
        | Fault::BreakLink { .. }
        | Fault::ActorPanics { .. }
        | Fault::SlowDisk { .. }
        | Fault::DiskBandwidth { .. }
        | Fault::FailDisk { .. } => true,
        Fault::Join
        | Fault::Leave { .. }
        | Fault::Replace { .. }
        | Fault::HungDisk { .. }
        | Fault::FullDisk { .. }
        | Fault::WrongClock { .. }
        | Fault::WrongClocks { .. } => false,
    }
}

/// Returns a node that considers itself the leader of one of the hub's partitions.
fn leader(world: &World, partition: PartitionId) -> Option<NodeId> {
    let leads = |node: &&SimNode| {
        let replica = hub_at(node).and_then(|system| system.cluster_hub().partition(partition));
        replica.is_some_and(|replica| matches!(*replica.role().borrow(), Role::Leader { .. }))
    };
    world.nodes.values().find(leads).map(SimNode::id)
}
