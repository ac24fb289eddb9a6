//! Checks that nodes agree with the true time whenever they are required to.
//!
//! They must as long as fewer than half of the clocks are wrong or away. When some node has another time, and more
//! clocks were wrong than that, the time is in doubt until all nodes know it again: what rests on right clocks is
//! not asked for meanwhile.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use roost_cluster::TimeSource;
use roost_model::{Level, NodeId};

use super::history::History;
use super::network::SimNetwork;
use super::node::{Services, SimNode};
use super::plan::NODES;

/// By how many milliseconds the cluster's time may be off.
pub(super) const TOLERANCE: u64 = 1_000;
/// A clock that is off by more milliseconds is wrong.
const WRONG: u64 = 300;
/// Milliseconds that other nodes may take to notice a clock change.
const HEARSAY: u64 = 5_000;

/// Periods in which some node's time was wrong, in simulated milliseconds.
#[derive(Debug, Clone, Default)]
pub(super) struct Doubts(Vec<Range<u64>>);

/// Checks the nodes' time against the world's.
#[derive(Debug, Default)]
pub(super) struct Timekeeping {
    doubts: Doubts,
    breaches: Vec<String>,
    /// Until when a clock counts as wrong.
    wrong_until: BTreeMap<NodeId, u64>,
    /// Until when nodes may take a wrong time for lack of somebody who knows it.
    nobody_knew_until: u64,
    /// Why nodes need not know the time, until all do.
    excuse: Option<Excuse>,
    /// Suppresses repeated reports until all nodes have the correct time again.
    is_told: bool,
    /// When all that ran knew the time last.
    known_at: u64,
    /// By how many milliseconds a node's time has been off at most.
    largest_error: u64,
}

/// The parts of the world that a check reads.
#[derive(Debug)]
pub(super) struct WorldView<'a> {
    pub(super) now: u64,
    pub(super) nodes: &'a BTreeMap<NodeId, SimNode>,
    pub(super) network: &'a SimNetwork,
    pub(super) history: &'a History,
}

/// Why a node's time may be wrong, and in which direction.
#[derive(Debug, Clone, Copy)]
enum Excuse {
    /// It may be ahead or behind.
    Any(&'static str),
    /// It may be behind. A node that is ahead would drop data that it must keep.
    Behind(&'static str),
}

// === impl Doubts ===

impl Doubts {
    /// Whether the time was in doubt at some moment between these, both included.
    pub(super) fn touch(&self, from: u64, to: u64) -> bool {
        let mut doubts = self.0.iter();
        doubts.any(|doubt| doubt.start <= to && from <= doubt.end)
    }

    /// Returns the period that is still open.
    fn open(&mut self) -> Option<&mut Range<u64>> {
        self.0.last_mut().filter(|doubt| doubt.end == u64::MAX)
    }
}

// === impl Timekeeping ===

impl Timekeeping {
    /// Looks at the time of every node.
    pub(super) fn check_nodes(&mut self, world: &WorldView<'_>) {
        let now = world.now;
        let reason = self.reason(world, now);
        if !matches!(self.excuse, Some(Excuse::Any(_))) {
            self.excuse = reason.or(self.excuse);
        }
        let ahead: Vec<(NodeId, i64)> = world.nodes.values().filter_map(ahead).collect();
        let is_within = |bound, ahead: i64| ahead.unsigned_abs() <= bound;
        // A node that stands still cannot correct its time, and keeps its excuse.
        if ahead.iter().all(|(_, ahead)| is_within(WRONG, *ahead)) {
            self.excuse = reason;
        }
        let mut off = ahead;
        off.retain(|(node, ahead)| world.nodes[node].is_awake() && !is_within(TOLERANCE, *ahead));
        if !off.is_empty() {
            return self.doubt(world, &off);
        }
        self.is_told = false;
        self.known_at = now;
        if let Some(doubt) = self.doubts.open() {
            doubt.end = now;
        }
    }

    /// Handles nodes whose time is wrong: records a violation unless the error is permitted.
    fn doubt(&mut self, world: &WorldView<'_>, off: &[(NodeId, i64)]) {
        let excuse = self.excuse;
        let errors = off.iter().map(|(_, ahead)| ahead.unsigned_abs());
        self.largest_error = errors.fold(self.largest_error, u64::max);
        if self.doubts.open().is_none() {
            self.doubts.0.push(self.known_at..u64::MAX);
            let why = excuse.map_or("for no reason", Excuse::why);
            for (node, ahead) in off {
                let what = format_args!("the time of n{node} is off by {ahead} ms: {why}");
                world.history.note(what);
            }
        }
        let is_excused = |ahead| excuse.is_some_and(|excuse| excuse.covers(ahead));
        let mut faults = off.iter().filter(|(_, ahead)| !is_excused(*ahead));
        if let Some((node, ahead)) = faults.next().filter(|_| !self.is_told) {
            self.is_told = true;
            let at = world.now;
            self.breaches.push(format!(
                "at {at} the time of node {node} is off by {ahead} ms"
            ));
        }
    }

    /// Whether all clocks are right, and known to be, that of one node aside.
    pub(super) fn is_right_but(&self, node: NodeId, now: u64) -> bool {
        let mut wrong = self.wrong_until.iter();
        wrong.all(|(other, until)| *other == node || *until <= now)
    }

    /// Periods in which the time was in doubt.
    pub(super) fn doubts(&self) -> &Doubts {
        &self.doubts
    }

    /// By how much a node's time has been off at most.
    pub(super) fn largest_error(&self) -> Duration {
        Duration::from_millis(self.largest_error)
    }

    /// Nodes that did not know the time although they had to.
    pub(super) fn breaches(&self) -> &[String] {
        &self.breaches
    }

    /// Why nodes may not know the time at this moment, if there is a reason.
    fn reason(&mut self, world: &WorldView<'_>, now: u64) -> Option<Excuse> {
        let nodes = || world.nodes.values();
        for node in nodes() {
            if node.clock().ahead().unsigned_abs() > WRONG {
                self.wrong_until.insert(node.id(), now + HEARSAY);
            }
        }
        if !nodes().any(|node| knows_the_time(world, node)) {
            self.nobody_knew_until = now + HEARSAY;
        }
        let wrong = self.wrong_until.values().filter(|until| **until > now);
        match wrong.count() as u64 {
            0 => None,
            wrong if 2 * wrong > NODES => Some(Excuse::Any("most clocks are wrong")),
            _ if nodes().any(|node| node.level() == Level::FIRST) => Some(Excuse::Any(
                "the first release goes by its own clock, and does not tell it",
            )),
            _ if now < self.nobody_knew_until => Some(Excuse::Behind(
                "a clock was wrong when nobody could tell the time",
            )),
            _ if nodes().any(|node| node.clock().has_missed(WRONG)) => {
                Some(Excuse::Behind("a virtual machine stood still"))
            }
            _ => None,
        }
    }
}

// === impl Excuse ===

impl Excuse {
    fn why(self) -> &'static str {
        match self {
            Excuse::Any(why) | Excuse::Behind(why) => why,
        }
    }

    /// Returns whether this permits an offset of `ahead` milliseconds.
    fn covers(self, ahead: i64) -> bool {
        match self {
            Excuse::Any(_) => true,
            Excuse::Behind(_) => ahead < 0,
        }
    }
}

/// By how many milliseconds a node's time is ahead of the world's. None for one that does not run, or does not know the
/// time yet.
fn ahead(node: &SimNode) -> Option<(NodeId, i64)> {
    let services = node.services().filter(|services| has_time(services))?;
    let time = services.system.cluster().clock().now().as_millis() as i64;
    Some((node.id(), time - node.clock().right().as_millis() as i64))
}

fn has_time(services: &Services) -> bool {
    services.system.cluster().clocks().source != TimeSource::None
}

/// Whether a node can tell others the time when they start.
fn knows_the_time(world: &WorldView<'_>, node: &SimNode) -> bool {
    let is_there = node.is_awake() && !world.network.is_disturbed(node.id());
    is_there && node.services().is_some_and(has_time)
}
