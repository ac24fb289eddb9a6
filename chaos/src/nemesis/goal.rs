//! Goals for how long devices wait during a fault, and how they are enforced.

use std::time::Duration;

use super::Fault;

/// The faults that devices at other nodes should hardly notice, and the longest that one of them may wait.
const GOALS: [(Fault, Duration); 5] = [
    (Fault::SlowDisk, Duration::from_secs(15)),
    (Fault::Kill, Duration::from_millis(500)),
    (Fault::Pause, Duration::from_secs(2)),
    (Fault::IsolatedLeader, Duration::from_secs(2)),
    (Fault::RollingRestart, Duration::from_millis(500)),
];

/// The consequence of a wait that is longer than the goal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Goals {
    /// The run has failed if it waited for more than so many times the goal: once on a machine that has nothing
    /// else to do, a few times on one that has.
    Times(u32),
    /// It is told, and that is all.
    Told,
}

/// One goal, and how it went.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Goal {
    pub(super) fault: Fault,
    pub(super) goal: Duration,
    pub(super) longest: Duration,
}

impl Goal {
    /// All goals of which something is known; `longest` gives the longest wait under a fault.
    pub(super) fn all(longest: impl Fn(Fault) -> Option<Duration>) -> Vec<Self> {
        let known = GOALS.into_iter().filter_map(|(fault, goal)| {
            let longest = longest(fault)?;
            Some(Self {
                fault,
                goal,
                longest,
            })
        });
        known.collect()
    }

    pub(super) fn is_reached(&self) -> bool {
        self.longest <= self.goal
    }
}
