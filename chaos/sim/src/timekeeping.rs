//! Checks that nodes agree with the true time whenever they are required to.
//!
//! They are required to while fewer than half of the clocks are wrong or unreachable. Otherwise a node's wrong time
//! starts an uncertain period, which lasts until all nodes are correct again. Invariants that depend on time skip such
//! periods.

use std::collections::BTreeMap;
use std::ops::Range;

use roost_admin::TimeSource;
use roost_model::NodeId;

use super::history::History;
use super::network::SimNetwork;
use super::node::{Services, SimNode};
use super::plan::NODES;

/// By how many milliseconds the cluster's time may be off.
pub(super) const TOLERANCE: u64 = 1_000;
/// A clock counts as wrong if it is off by more than this many milliseconds.
const MAX_SKEW_MILLIS: u64 = 300;
/// Milliseconds that other nodes may take to notice a clock change.
const PROPAGATION_MILLIS: u64 = 5_000;

/// Periods in which some node's time was wrong, in simulated milliseconds.
#[derive(Debug, Clone, Default)]
pub(super) struct UncertainPeriods(Vec<Period>);

#[derive(Debug, Clone)]
struct Period {
    time: Range<u64>,
    /// The largest error in any node's time, in milliseconds.
    largest_error: u64,
}

/// Checks the nodes' time against the true simulated time.
#[derive(Debug, Default)]
pub(super) struct Timekeeping {
    uncertain_periods: UncertainPeriods,
    violations: Vec<String>,
    /// The simulated time until which each node's clock counts as wrong.
    wrong_until: BTreeMap<NodeId, u64>,
    /// Until when nodes may adopt a wrong time because no time source was reachable.
    no_source_until: u64,
    /// Why a wrong time is permitted. Kept until all nodes are correct.
    exemption: Option<Exemption>,
    /// Suppresses repeated reports until all nodes have the correct time again.
    is_reported: bool,
    /// When all running nodes last had the correct time.
    last_correct_at: u64,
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
enum Exemption {
    /// The time may be ahead or behind.
    Any(&'static str),
    /// The time may only be behind. A node that is ahead would drop data that it must keep.
    Behind(&'static str),
}

// === impl UncertainPeriods ===

impl UncertainPeriods {
    /// Returns one period with the given error.
    #[cfg(test)]
    pub(super) fn one(time: Range<u64>, largest_error: u64) -> Self {
        Self(vec![Period {
            time,
            largest_error,
        }])
    }

    /// Returns whether any period overlaps `from..=to`.
    pub(super) fn overlaps(&self, from: u64, to: u64) -> bool {
        self.overlapping(from, to).next().is_some()
    }

    /// Returns the largest error of the periods that overlap `from..=to`, in milliseconds.
    pub(super) fn largest_error(&self, from: u64, to: u64) -> u64 {
        let errors = self
            .overlapping(from, to)
            .map(|period| period.largest_error);
        errors.max().unwrap_or(0)
    }

    fn overlapping(&self, from: u64, to: u64) -> impl Iterator<Item = &Period> {
        let periods = self.0.iter();
        periods.filter(move |period| period.time.start <= to && from <= period.time.end)
    }

    /// Returns the period that is still open.
    fn open(&mut self) -> Option<&mut Period> {
        self.0
            .last_mut()
            .filter(|period| period.time.end == u64::MAX)
    }
}

// === impl Timekeeping ===

impl Timekeeping {
    /// Compares every node's time with the true time, and records uncertain periods and violations.
    pub(super) fn check_nodes(&mut self, world: &WorldView<'_>) {
        let now = world.now;
        let reason = self.reason(world, now);
        if !matches!(self.exemption, Some(Exemption::Any(_))) {
            self.exemption = reason.or(self.exemption);
        }
        let ahead: Vec<(NodeId, i64)> = world.nodes.values().filter_map(ahead).collect();
        let is_within = |bound, ahead: i64| ahead.unsigned_abs() <= bound;
        // A node that is paused cannot correct its time, and stays exempt.
        if ahead
            .iter()
            .all(|(_, ahead)| is_within(MAX_SKEW_MILLIS, *ahead))
        {
            self.exemption = reason;
        }
        let off = wrong_times(world);
        if !off.is_empty() {
            return self.record_errors(world, &off);
        }
        self.is_reported = false;
        self.last_correct_at = now;
        if let Some(period) = self.uncertain_periods.open() {
            period.time.end = now;
        }
    }

    /// Records an uncertain period if a node's time is wrong. A node can wake, act on a wrong time and exit between two
    /// calls of [`Timekeeping::check_nodes`].
    pub(super) fn observe(&mut self, world: &WorldView<'_>) {
        let off = wrong_times(world);
        let Some(error) = off.iter().map(|(_, ahead)| ahead.unsigned_abs()).max() else {
            return;
        };
        if let Some(period) = self.uncertain_periods.open() {
            period.largest_error = period.largest_error.max(error);
            return;
        }
        self.uncertain_periods.0.push(Period {
            time: self.last_correct_at..u64::MAX,
            largest_error: error,
        });
        let exemption = self.exemption.or_else(|| self.reason(world, world.now));
        let why = exemption.map_or("for no reason", Exemption::why);
        for (node, ahead) in off {
            let what = format_args!("the time of n{node} is off by {ahead} ms: {why}");
            world.history.note(what);
        }
    }

    /// Handles nodes whose time is wrong: records a violation unless the error is permitted.
    fn record_errors(&mut self, world: &WorldView<'_>, off: &[(NodeId, i64)]) {
        self.observe(world);
        let exemption = self.exemption;
        let is_exempt = |ahead| exemption.is_some_and(|exemption| exemption.covers(ahead));
        let mut faults = off.iter().filter(|(_, ahead)| !is_exempt(*ahead));
        if let Some((node, ahead)) = faults.next().filter(|_| !self.is_reported) {
            self.is_reported = true;
            let at = world.now;
            self.violations.push(format!(
                "at {at} the time of node {node} is off by {ahead} ms"
            ));
        }
    }

    /// Returns whether all clocks except that of `node` are correct, and peers have had time to notice.
    pub(super) fn all_correct_except(&self, node: NodeId, now: u64) -> bool {
        let mut wrong = self.wrong_until.iter();
        wrong.all(|(other, until)| *other == node || *until <= now)
    }

    /// Periods in which some node's time was wrong.
    pub(super) fn uncertain_periods(&self) -> &UncertainPeriods {
        &self.uncertain_periods
    }

    /// Describes the time errors that were not permitted.
    pub(super) fn violations(&self) -> &[String] {
        &self.violations
    }

    /// Why nodes may have a wrong time at this moment, if there is a reason.
    fn reason(&mut self, world: &WorldView<'_>, now: u64) -> Option<Exemption> {
        let nodes = || world.nodes.values();
        for node in nodes() {
            if node.clock().ahead().unsigned_abs() > MAX_SKEW_MILLIS {
                self.wrong_until.insert(node.id(), now + PROPAGATION_MILLIS);
            }
        }
        if !nodes().any(|node| is_time_source(world, node)) {
            self.no_source_until = now + PROPAGATION_MILLIS;
        }
        let wrong = self.wrong_until.values().filter(|until| **until > now);
        match wrong.count() as u64 {
            0 => None,
            wrong if 2 * wrong > NODES => Some(Exemption::Any("most clocks are wrong")),
            _ if now < self.no_source_until => Some(Exemption::Behind(
                "a clock was wrong while no time source was reachable",
            )),
            _ if nodes().any(|node| node.clock().lags_more_than(MAX_SKEW_MILLIS)) => {
                Some(Exemption::Behind("a virtual machine was paused"))
            }
            _ => None,
        }
    }
}

// === impl Exemption ===

impl Exemption {
    fn why(self) -> &'static str {
        match self {
            Exemption::Any(why) | Exemption::Behind(why) => why,
        }
    }

    /// Returns whether this permits an offset of `ahead` milliseconds.
    fn covers(self, ahead: i64) -> bool {
        match self {
            Exemption::Any(_) => true,
            Exemption::Behind(_) => ahead < 0,
        }
    }
}

/// Returns the nodes that are awake and whose time is off by more than [`TOLERANCE`], each with its offset.
fn wrong_times(world: &WorldView<'_>) -> Vec<(NodeId, i64)> {
    let awake = world.nodes.values().filter(|node| node.is_awake());
    let offsets = awake.filter_map(ahead);
    offsets
        .filter(|(_, ahead)| ahead.unsigned_abs() > TOLERANCE)
        .collect()
}

/// Returns how many milliseconds a node's time is ahead of the true time, or `None` if the node is not running or does
/// not know the time yet.
fn ahead(node: &SimNode) -> Option<(NodeId, i64)> {
    let services = node.services().filter(|services| has_time(services))?;
    let time = services.system.cluster().clock().now().as_millis() as i64;
    Some((
        node.id(),
        time - node.clock().true_time().as_millis() as i64,
    ))
}

fn has_time(services: &Services) -> bool {
    services.system.cluster().clocks().source != TimeSource::None
}

/// Whether a node can provide the time to starting nodes.
fn is_time_source(world: &WorldView<'_>, node: &SimNode) -> bool {
    let is_reachable = node.is_awake() && !world.network.is_disturbed(node.id());
    is_reachable && node.services().is_some_and(has_time)
}
