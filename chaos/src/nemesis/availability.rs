//! Device wait times and disconnects, per fault.

use std::fmt;
use std::time::Duration;

use super::Fault;
use super::goal::{Goal, Goals};
use super::hit::Effect;
use super::strike::Strike;
use crate::load::{Journal, Stalls};

/// The devices' view of one fault, from injection to recovery.
#[derive(Debug, Clone)]
pub struct Glimpse {
    pub fault: Fault,
    /// How long devices at nodes that were not hit waited for acknowledgements. A rolling restart hits every node, so
    /// in that case this covers all devices.
    pub others: Stalls,
    /// The waits of devices at nodes that were hit.
    pub hit: Stalls,
    /// The longest write outage of a partition that the devices counted in `others` observed.
    pub gap: Duration,
    /// Connections to other nodes that broke, with their reasons.
    pub dropped: Vec<String>,
}

/// Availability over a whole run.
#[derive(Debug, Clone, Default)]
pub struct Availability {
    pub glimpses: Vec<Glimpse>,
}

impl Availability {
    pub(super) fn new(strikes: &[Strike], journals: &[Journal]) -> Self {
        let took_effect = strikes
            .iter()
            .filter(|strike| !matches!(strike.effect, Effect::Skipped(_)));
        Self {
            glimpses: took_effect
                .map(|strike| measure_fault(strike, journals))
                .collect(),
        }
    }

    /// Describes the missed goals; empty when goals are only reported.
    pub(super) fn missed(&self, goals: Goals) -> Vec<String> {
        let Goals::Times(times) = goals else {
            return Vec::new();
        };
        let mut missed = Vec::new();
        for goal in Goal::all(|fault| self.longest(fault)) {
            let bound = goal.goal * times;
            if goal.longest > bound {
                let fault = goal.fault;
                let longest = goal.longest.as_millis();
                let what = format!("a device waited for {longest} ms after {fault}");
                missed.push(format!("{what}, {} ms at most", bound.as_millis()));
            }
        }
        missed
    }

    /// Returns the longest wait at unaffected nodes during this kind of fault, or `None` if it was never injected.
    pub fn longest(&self, fault: Fault) -> Option<Duration> {
        self.of(fault).map(|one| one.others.longest).max()
    }

    /// Returns the longest write outage of any partition during this kind of fault.
    pub fn gap(&self, fault: Fault) -> Duration {
        let gaps = self.of(fault).map(|one| one.gap);
        gaps.max().unwrap_or_default()
    }

    fn of(&self, fault: Fault) -> impl Iterator<Item = &Glimpse> {
        self.glimpses.iter().filter(move |one| one.fault == fault)
    }

    /// Describes the connections that broke although their node was not hit.
    pub fn dropped(&self) -> Vec<String> {
        let all = self.glimpses.iter();
        all.flat_map(|one| {
            let of = |why: &String| format!("during {}: {why}", one.fault);
            one.dropped.iter().map(of)
        })
        .collect()
    }
}

fn measure_fault(strike: &Strike, journals: &[Journal]) -> Glimpse {
    let was_hit = |journal: &&Journal| {
        let at = journal.node_at(strike.started_at);
        at.is_some_and(|node| strike.places.contains(&node))
    };
    let (hit, mut others): (Vec<&Journal>, Vec<&Journal>) = journals.iter().partition(was_hit);
    if matches!(strike.fault, Fault::RollingRestart) {
        others.clone_from(&hit);
    }
    let between = |some: &[&Journal]| Stalls::between(strike.started_at, strike.healed, some);
    let breaks = journals.iter().flat_map(|journal| {
        let breaks = journal.connections.iter().filter_map(|connection| {
            let (at, why) = connection.broken.as_ref()?;
            Some((connection.node, *at, why))
        });
        let elsewhere = breaks.filter(|(node, at, _)| {
            !strike.places.contains(node) && (strike.started_at..=strike.healed).contains(at)
        });
        elsewhere.map(|(node, _, why)| format!("{} at node {node}: {why}", journal.device))
    });
    // Cap the partition's gap at the device's own wait: the gap may only mean that all of the partition's active
    // devices were connected to a paused node.
    let gaps = others.iter().map(|journal| {
        let own = journal.longest_wait(strike.started_at, strike.healed);
        let shared = journal.flow.longest_gap(strike.started_at, strike.healed);
        own.min(shared)
    });
    Glimpse {
        fault: strike.fault,
        others: between(&others),
        hit: between(&hit),
        gap: gaps.max().unwrap_or_default(),
        dropped: breaks.collect(),
    }
}

impl fmt::Display for Availability {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.glimpses.is_empty() {
            return f.write_str("no waits were measured");
        }
        for goal in Goal::all(|fault| self.longest(fault)) {
            let verdict = if goal.is_reached() {
                "reached"
            } else {
                "MISSED"
            };
            let longest = goal.longest.as_millis();
            let limit = goal.goal.as_millis();
            let fault = goal.fault;
            let gap = self.gap(fault).as_millis();
            writeln!(
                f,
                "longest wait after {fault}: {longest} ms (goal {limit} ms: {verdict}); \
                 longest time without writes of a partition: {gap} ms"
            )?;
        }
        let dropped = self.dropped().len();
        let verdict = if dropped == 0 { "reached" } else { "MISSED" };
        write!(
            f,
            "connections to nodes that were not hit that broke: {dropped} (goal 0: {verdict})"
        )
    }
}
