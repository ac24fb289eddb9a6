//! The simulated faults.

use std::fmt;

use roost_model::{DeviceId, Identity, NodeId, partition_of};

use crate::disk::{Database, Loss};
use crate::node::{PauseKind, SimNode};
use crate::plan::PARTITIONS;
use crate::workload::DEVICES;
use crate::world::World;

/// A temporary fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fault {
    /// A node's process ends, and starts again later.
    Crash { node: NodeId, loss: Loss },
    /// All processes end at once.
    PowerCut { loss: Loss },
    /// A node is asked to stop, and starts again.
    Restart { node: NodeId },
    /// One more node joins.
    Join,
    /// A node is removed permanently.
    Leave { node: NodeId },
    /// A node is removed permanently and another one takes its place.
    Replace { node: NodeId },
    /// A process or its machine is paused.
    Pause { node: NodeId, pause: PauseKind },
    /// All traffic to and from a node is blocked.
    Isolate { node: NodeId },
    /// Traffic from one node to another is blocked; the other direction works.
    OneWay { from: NodeId, to: NodeId },
    /// Bytes from one node to another take up to `longest` milliseconds.
    SlowPath {
        from: NodeId,
        to: NodeId,
        longest: u64,
    },
    /// The connections that `from` opened to `to` are reset.
    BreakLink { from: NodeId, to: NodeId },
    /// The actors of the first hub's devices on a node each panic on their next request.
    ActorPanics { node: NodeId },
    /// A node's writes and flushes take up to `longest` milliseconds.
    SlowDisk { node: NodeId, longest: u64 },
    /// The log of one node, or of all, is written at a limited rate.
    DiskBandwidth {
        node: Option<NodeId>,
        bytes_per_milli: u64,
    },
    /// A node's log writes neither succeed nor fail.
    HungDisk { node: NodeId },
    /// A node's next write to one of its databases fails.
    FailDisk { node: NodeId, database: Database },
    /// A node's disk is full.
    FullDisk { node: NodeId },
    /// A node's clock is ahead by `ahead` milliseconds, or behind if that is negative.
    WrongClock { node: NodeId, ahead: i64 },
    /// All clocks but one are skewed, as if set by the same faulty time server.
    WrongClocks { spared: NodeId, ahead: i64 },
}

// === impl Fault ===

impl Fault {
    pub(crate) fn install(self, world: &mut World) -> anyhow::Result<()> {
        match self {
            Fault::Crash { node, loss } => world.crash(node, loss)?,
            Fault::PowerCut { loss } => {
                let nodes: Vec<NodeId> = world.nodes.keys().copied().collect();
                for node in nodes {
                    world.crash(node, loss)?;
                }
            }
            Fault::Join => world.join()?,
            Fault::Leave { node } => world.leave(node),
            Fault::Replace { node } => {
                world.leave(node);
                world.join()?;
            }
            Fault::BreakLink { from, to } => world.network.reset_connection(from, to),
            Fault::ActorPanics { node } => with_node(world, node, inject_panics),
            Fault::Restart { node } => with_node(world, node, SimNode::stop),
            Fault::FailDisk { node, database } => {
                with_node(world, node, |node| node.disk().fail(database));
            }
            Fault::Pause { .. }
            | Fault::Isolate { .. }
            | Fault::OneWay { .. }
            | Fault::SlowPath { .. }
            | Fault::SlowDisk { .. }
            | Fault::DiskBandwidth { .. }
            | Fault::HungDisk { .. }
            | Fault::FullDisk { .. }
            | Fault::WrongClock { .. }
            | Fault::WrongClocks { .. } => self.set(world, true),
        }
        Ok(())
    }

    /// Removes the fault, preserving overlapping effects of the active faults in `others`.
    pub(crate) fn remove(self, world: &mut World, others: &[Fault]) -> anyhow::Result<()> {
        match self {
            Fault::Crash { .. } | Fault::PowerCut { .. } => {
                let nodes: Vec<NodeId> = world.nodes.keys().copied().collect();
                let free = |node: &NodeId| !others.iter().any(|other| other.keeps_down(*node));
                let mut ended = nodes.into_iter().filter(|node| self.keeps_down(*node));
                ended.try_for_each(|node| {
                    if free(&node) {
                        world.start(node)
                    } else {
                        Ok(())
                    }
                })?;
            }
            // The effects of these faults are not undone.
            Fault::Restart { .. }
            | Fault::Join
            | Fault::Leave { .. }
            | Fault::Replace { .. }
            | Fault::BreakLink { .. }
            | Fault::ActorPanics { .. }
            | Fault::FailDisk { .. } => {}
            Fault::Pause { .. }
            | Fault::Isolate { .. }
            | Fault::OneWay { .. }
            | Fault::SlowPath { .. }
            | Fault::SlowDisk { .. }
            | Fault::DiskBandwidth { .. }
            | Fault::HungDisk { .. }
            | Fault::FullDisk { .. }
            | Fault::WrongClock { .. }
            | Fault::WrongClocks { .. } => {
                self.set(world, false);
                others.iter().for_each(|other| other.set(world, true));
            }
        }
        Ok(())
    }

    /// Returns whether this fault keeps node `id` stopped.
    fn keeps_down(self, id: NodeId) -> bool {
        match self {
            Fault::Crash { node, .. } => node == id,
            Fault::PowerCut { .. } => true,
            _ => false,
        }
    }

    /// Enables or disables a lasting fault. A no-op for instantaneous ones.
    fn set(self, world: &mut World, is_active: bool) {
        match self {
            Fault::Isolate { node } => {
                for other in world.nodes.keys().filter(|other| **other != node) {
                    world.network.block(node, *other, is_active);
                    world.network.block(*other, node, is_active);
                }
            }
            Fault::Pause { node, pause } => {
                with_node(world, node, |node| {
                    node.set_pause(is_active.then_some(pause))
                });
            }
            Fault::OneWay { from, to } => world.network.block(from, to, is_active),
            Fault::SlowPath { from, to, longest } => {
                let longest = is_active.then_some(longest);
                world.network.slow_down(from, to, longest);
            }
            Fault::SlowDisk { node, longest } => {
                let longest = is_active.then_some(longest);
                with_node(world, node, |node| node.disk().slow_down(longest));
            }
            Fault::DiskBandwidth {
                node,
                bytes_per_milli,
            } => {
                let limit = is_active.then_some(bytes_per_milli);
                for (id, target) in &mut world.nodes {
                    if node.is_none_or(|node| node == *id) {
                        target.disk().limit_bandwidth(limit);
                    }
                }
            }
            Fault::HungDisk { node } => {
                with_node(world, node, |node| node.disk().freeze(is_active))
            }
            Fault::FullDisk { node } => with_node(world, node, |node| node.disk().fill(is_active)),
            Fault::WrongClock { node, ahead } => {
                let ahead = if is_active { ahead } else { 0 };
                with_node(world, node, |node| node.clock().set_ahead(ahead));
            }
            Fault::WrongClocks { spared, ahead } => {
                let ahead = if is_active { ahead } else { 0 };
                let wrong = world.nodes.values().filter(|node| node.id() != spared);
                wrong.for_each(|node| node.clock().set_ahead(ahead));
            }
            _ => {}
        }
    }
}

fn with_node(world: &mut World, node: NodeId, act: impl FnOnce(&mut SimNode)) {
    if let Some(node) = world.nodes.get_mut(&node) {
        act(node);
    }
}

fn inject_panics(node: &mut SimNode) {
    let Some(services) = node.services() else {
        return;
    };
    let devices = (0..DEVICES).filter_map(|number| DeviceId::parse(&format!("d{number}")).ok());
    for device in devices {
        let partition = partition_of(&device, PARTITIONS);
        let identity = Identity::device(device);
        services.system.inject_device_panic(partition, identity);
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Fault::Crash { node, loss } => write!(f, "crash of n{node}, {loss}"),
            Fault::PowerCut { loss } => write!(f, "power cut, {loss}"),
            Fault::Restart { node } => write!(f, "restart of n{node}"),
            Fault::Join => f.write_str("one more node"),
            Fault::Leave { node } => write!(f, "removal of n{node}"),
            Fault::Replace { node } => write!(f, "replacement of n{node}"),
            Fault::Pause { node, pause } => write!(f, "pause of n{node}: {pause}"),
            Fault::Isolate { node } => write!(f, "isolation of n{node}"),
            Fault::OneWay { from, to } => write!(f, "blocked path from n{from} to n{to}"),
            Fault::SlowPath { from, to, longest } => {
                write!(f, "slow path from n{from} to n{to}, {longest} ms")
            }
            Fault::BreakLink { from, to } => write!(f, "broken link from n{from} to n{to}"),
            Fault::ActorPanics { node } => write!(f, "panics of device actors at n{node}"),
            Fault::SlowDisk { node, longest } => write!(f, "slow disk at n{node}, {longest} ms"),
            Fault::DiskBandwidth {
                node,
                bytes_per_milli,
            } => match node {
                Some(node) => write!(f, "disk of {bytes_per_milli} kB/s at n{node}"),
                None => write!(f, "disks of {bytes_per_milli} kB/s at all nodes"),
            },
            Fault::FailDisk { node, database } => write!(f, "failing {database} at n{node}"),
            Fault::HungDisk { node } => write!(f, "hung disk at n{node}"),
            Fault::FullDisk { node } => write!(f, "full disk at n{node}"),
            Fault::WrongClock { node, ahead } => write!(f, "clock of n{node} off by {ahead} ms"),
            Fault::WrongClocks { spared, ahead } => {
                write!(f, "all clocks but that of n{spared} off by {ahead} ms")
            }
        }
    }
}
