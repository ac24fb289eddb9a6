//! The nemesis injects faults into a simulated world, and removes them again.

mod fault;

use std::collections::BTreeMap;

use roost_cluster::Role;
use roost_model::{NodeId, PartitionId};

use super::disk::{Database, Loss};
use super::node::PauseKind;
use super::plan::PARTITIONS;
use super::random::Random;
use super::world::World;
pub(super) use fault::Fault;

/// The interval between faults, in milliseconds.
const MIN_INTERVAL: u64 = 200;
const MAX_INTERVAL: u64 = 3_000;
/// How long a fault lasts, in milliseconds.
const MIN_FAULT_MILLIS: u64 = 50;
const MAX_FAULT_MILLIS: u64 = 5_000;
/// Maximum duration of a clock fault. It is longer than for other faults, because a wrong clock goes unnoticed.
const MAX_SKEW_DURATION: u64 = 20_000;
/// Maximum duration of a hung disk, chosen so that most hangs outlast the stall timeout.
const LONGEST_HANG: u64 = 25_000;
/// The range of the clock skew in milliseconds: from one second to ten years.
const MIN_SKEW: u64 = 1_000;
const MAX_SKEW: u64 = 10 * 365 * 24 * 60 * 60 * 1000;

/// Injects randomly chosen faults, and removes each after a random duration.
#[derive(Debug)]
pub(super) struct Nemesis {
    random: Random,
    next_at: u64,
    /// Decides whether a randomly chosen fault is injected or skipped.
    pub(super) allows: fn(Fault) -> bool,
    /// The installed faults, by the time at which they end.
    active: BTreeMap<u64, Vec<Fault>>,
}

// === impl Nemesis ===

impl Nemesis {
    pub(super) fn new(random: Random) -> Nemesis {
        Nemesis {
            random,
            next_at: 0,
            allows: |_| true,
            active: BTreeMap::new(),
        }
    }

    /// Injects and removes the faults that are due.
    pub(super) fn step(&mut self, world: &mut World) -> anyhow::Result<()> {
        let now = world.time.now();
        while let Some(due) = self.active.first_entry().filter(|due| *due.key() <= now) {
            for fault in due.remove() {
                world.history.note(format_args!("end of {fault}"));
                fault.remove(world, &self.active())?;
            }
        }
        if self.next_at == 0 {
            self.next_at = now + self.random.between(MIN_INTERVAL, MAX_INTERVAL);
        }
        if now >= self.next_at {
            self.next_at = now + self.random.between(MIN_INTERVAL, MAX_INTERVAL);
            if let Some(fault) = self.draw(world).filter(|fault| (self.allows)(*fault)) {
                let longest = match fault {
                    Fault::WrongClock { .. } => MAX_SKEW_DURATION,
                    Fault::HungDisk { .. } => LONGEST_HANG,
                    _ => MAX_FAULT_MILLIS,
                };
                let until = now + self.random.between(MIN_FAULT_MILLIS, longest);
                self.inject(world, fault, until)?;
            }
        }
        Ok(())
    }

    /// Installs a fault that [`Nemesis::step`] removes at the simulated time `until`.
    pub(super) fn inject(
        &mut self,
        world: &mut World,
        fault: Fault,
        until: u64,
    ) -> anyhow::Result<()> {
        world.history.note(format_args!("begin of {fault}"));
        fault.install(world)?;
        self.active.entry(until).or_default().push(fault);
        Ok(())
    }

    /// Removes all faults.
    pub(super) fn heal(&mut self, world: &mut World) -> anyhow::Result<()> {
        self.active.clear();
        world.heal()
    }

    fn active(&self) -> Vec<Fault> {
        self.active.values().flatten().copied().collect()
    }

    fn draw(&mut self, world: &World) -> Option<Fault> {
        let nodes: Vec<NodeId> = world.nodes.keys().copied().collect();
        let node = *self.random.pick(&nodes);
        let others: Vec<NodeId> = nodes.iter().copied().filter(|id| *id != node).collect();
        let other = *self.random.pick(&others);
        let leader = self.leader(world).unwrap_or(node);
        let (node, other) = if !self.random.chance(40) {
            (node, other)
        } else if leader == other {
            (leader, node)
        } else {
            (leader, other)
        };
        if world.conditions.clocks_together && self.random.chance(30) {
            return self.draw_clock(world, node);
        }
        match self.random.between(0, 99) {
            0..42 => self.draw_termination(world, node),
            42..58 => self.draw_clock(world, node),
            _ => Some(self.draw_degradation(node, other)),
        }
    }

    /// Draws a fault that terminates processes.
    fn draw_termination(&mut self, world: &World, node: NodeId) -> Option<Fault> {
        let runs = world.nodes.get(&node).is_some_and(|node| node.is_running());
        // Restart more often during an upgrade, because a node changes its release only when it restarts.
        let restarts = if world.upgrade.may_run_old_release() {
            20
        } else {
            5
        };
        let power_cut = [Loss::Unsynced, Loss::TornWrite, Loss::MissingPages];
        let fault = match self.random.between(0, 45 + restarts) {
            0..20 if runs => Fault::Crash {
                node,
                loss: if self.random.chance(25) {
                    Loss::Nothing
                } else {
                    *self.random.pick(&power_cut)
                },
            },
            // This destroys the node's data, and no other node may lose its data until this one is replaced.
            20..22 if runs && world.may_lose_data() => Fault::Crash {
                node,
                loss: Loss::FlippedBit,
            },
            22..31 => Fault::PowerCut {
                loss: *self.random.pick(&power_cut),
            },
            31..34 if world.may_join() => Fault::Replace { node },
            34..35 if world.may_join() => Fault::Join,
            31..35 if world.may_leave() => Fault::Leave { node },
            35..40 if runs => Fault::FailDisk {
                node,
                database: *self.random.pick(&[Database::Log, Database::State]),
            },
            40..43 => Fault::FullDisk { node },
            43.. if runs => Fault::Restart { node },
            _ => return None,
        };
        Some(fault)
    }

    /// Draws a fault that slows or blocks links or disks, or makes actors panic.
    fn draw_degradation(&mut self, node: NodeId, other: NodeId) -> Fault {
        match self.random.between(0, 48) {
            0..9 => Fault::Isolate { node },
            9..12 => Fault::BreakLink {
                from: node,
                to: other,
            },
            12..19 => Fault::OneWay {
                from: node,
                to: other,
            },
            19..25 => Fault::OneWay {
                from: other,
                to: node,
            },
            25..35 => Fault::SlowPath {
                from: node,
                to: other,
                longest: self.random.between(20, 800),
            },
            drawn @ 39..41 => Fault::DiskBandwidth {
                node: (drawn == 39).then_some(node),
                bytes_per_milli: self.random.between(5, 200),
            },
            41..44 => Fault::HungDisk { node },
            44.. => Fault::ActorPanics { node },
            _ => Fault::SlowDisk {
                node,
                longest: self.random.between(10, 1_500),
            },
        }
    }

    /// Draws a clock fault.
    fn draw_clock(&mut self, world: &World, node: NodeId) -> Option<Fault> {
        let pause = match self.random.between(0, 99) {
            0..25 => PauseKind::Process,
            25..40 => PauseKind::Machine,
            40..50 => PauseKind::VirtualMachine,
            _ => return self.draw_wrong_clock(world, node),
        };
        Some(Fault::Pause { node, pause })
    }

    fn draw_wrong_clock(&mut self, world: &World, node: NodeId) -> Option<Fault> {
        let by = self.random.magnitude(MIN_SKEW, MAX_SKEW) as i64;
        let ahead = if self.random.chance(50) { by } else { -by };
        if world.conditions.clocks_together && self.random.chance(50) {
            return Some(Fault::WrongClocks {
                spared: node,
                ahead,
            });
        }
        let is_allowed = world.conditions.clocks_together
            || world.timekeeping.all_correct_except(node, world.time.now());
        is_allowed.then_some(Fault::WrongClock { node, ahead })
    }

    /// Returns a node that considers itself the leader of a randomly chosen partition.
    fn leader(&mut self, world: &World) -> Option<NodeId> {
        let partition = PartitionId(self.random.between(0, u64::from(PARTITIONS) - 1) as u16);
        let leads = |services: &super::node::Services| {
            let handle = services.system.cluster_hub().partition(partition);
            handle.is_some_and(|handle| matches!(*handle.role().borrow(), Role::Leader { .. }))
        };
        let services = world.nodes.values().filter_map(|node| node.services());
        services
            .filter(|services| leads(services))
            .map(|services| services.node)
            .next()
    }
}
