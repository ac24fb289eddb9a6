//! Goals for how long devices wait during a fault, and how they are enforced.

use std::time::Duration;

use super::Fault;

/// The faults that devices at other nodes should hardly notice, each with the longest wait allowed for such a device.
const GOALS: [(Fault, Duration); 5] = [
    (Fault::SlowDisk, Duration::from_secs(15)),
    (Fault::Kill, Duration::from_millis(500)),
    (Fault::Pause, Duration::from_secs(2)),
    (Fault::IsolatedLeader, Duration::from_secs(2)),
    (Fault::RollingRestart, Duration::from_millis(500)),
];

/// How the run treats a wait that is longer than the goal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Goals {
    /// The run fails if a wait exceeds this multiple of the goal: 1 on an idle machine, more on a busy one.
    Times(u32),
    /// Missed goals are only reported.
    Told,
}

/// A goal and the measured wait.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Goal {
    pub(super) fault: Fault,
    pub(super) goal: Duration,
    pub(super) longest: Duration,
}

impl Goal {
    /// Returns the goals that have a measurement; `longest` returns the longest wait under a fault.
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
