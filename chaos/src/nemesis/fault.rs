//! Faults for real clusters, one per file. Each waits for the unaffected nodes to make progress, stays active for a
//! while, verifies that it took effect, and is then reverted.

mod bandwidth;
mod bit_flip;
mod clock_shift;
mod damage;
mod delay;
mod disk_full;
mod failing_disk;
mod isolated_leader;
mod kill;
mod loss;
mod minority;
mod one_way;
mod partition;
mod pause;
mod replacement;
mod rollback;
mod rolling_restart;
mod separation;
mod slow_disk;
mod torn_page;
mod truncation;
mod wake_up;
mod wrong_clock;

use std::fmt;
use std::str::FromStr;

use anyhow::Context;

use super::hit::Injection;
use super::scene::Testbed;

/// A kind of fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
    Kill,
    Pause,
    Partition,
    OneWay,
    IsolatedLeader,
    Minority,
    Delay,
    Loss,
    Bandwidth,
    DiskFull,
    SlowDisk,
    FailingDisk,
    BitFlip,
    Truncation,
    TornPage,
    Rollback,
    RollingRestart,
    Replacement,
    ClockShift,
    WakeUp,
}

impl Fault {
    pub const ALL: [Self; 20] = [
        Self::Kill,
        Self::Pause,
        Self::Partition,
        Self::OneWay,
        Self::IsolatedLeader,
        Self::Minority,
        Self::Delay,
        Self::Loss,
        Self::Bandwidth,
        Self::DiskFull,
        Self::SlowDisk,
        Self::FailingDisk,
        Self::BitFlip,
        Self::Truncation,
        Self::TornPage,
        Self::Rollback,
        Self::RollingRestart,
        Self::Replacement,
        Self::ClockShift,
        Self::WakeUp,
    ];

    /// Returns the fault's name as used on the command line and in reports.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Kill => "kill",
            Self::Pause => "pause",
            Self::Partition => "partition",
            Self::OneWay => "one-way",
            Self::IsolatedLeader => "isolated-leader",
            Self::Minority => "minority",
            Self::Delay => "delay",
            Self::Loss => "loss",
            Self::Bandwidth => "bandwidth",
            Self::DiskFull => "disk-full",
            Self::SlowDisk => "slow-disk",
            Self::FailingDisk => "failing-disk",
            Self::BitFlip => "bit-flip",
            Self::Truncation => "truncation",
            Self::TornPage => "torn-page",
            Self::Rollback => "rollback",
            Self::RollingRestart => "rolling-restart",
            Self::Replacement => "replacement",
            Self::ClockShift => "clock-shift",
            Self::WakeUp => "wake-up",
        }
    }

    /// Returns whether the fault changes a node's clock.
    pub(super) const fn sets_clocks(self) -> bool {
        matches!(self, Self::ClockShift | Self::WakeUp)
    }

    /// Returns the number of forms that the fault takes. The cluster recovers after each.
    pub(super) const fn rounds(self) -> usize {
        match self {
            Self::DiskFull => disk_full::ROUNDS,
            _ => 1,
        }
    }

    /// Injects one round of the fault and then reverts it.
    ///
    /// # Errors
    /// The cluster fails to make progress. The fault is reverted regardless.
    pub(super) async fn inject(
        self,
        testbed: &mut Testbed,
        round: usize,
    ) -> anyhow::Result<Injection> {
        let result = match self {
            Self::Kill => kill::inject(testbed).await,
            Self::Pause => pause::inject(testbed).await,
            Self::Partition => partition::inject(testbed).await,
            Self::OneWay => one_way::inject(testbed).await,
            Self::IsolatedLeader => isolated_leader::inject(testbed).await,
            Self::Minority => minority::inject(testbed).await,
            Self::Delay => delay::inject(testbed).await,
            Self::Loss => loss::inject(testbed).await,
            Self::Bandwidth => bandwidth::inject(testbed).await,
            Self::DiskFull => disk_full::inject(testbed, round).await,
            Self::SlowDisk => slow_disk::inject(testbed).await,
            Self::FailingDisk => failing_disk::inject(testbed).await,
            Self::BitFlip => bit_flip::inject(testbed).await,
            Self::Truncation => truncation::inject(testbed).await,
            Self::TornPage => torn_page::inject(testbed).await,
            Self::Rollback => rollback::inject(testbed).await,
            Self::RollingRestart => rolling_restart::inject(testbed).await,
            Self::Replacement => replacement::inject(testbed).await,
            Self::ClockShift => clock_shift::inject(testbed).await,
            Self::WakeUp => wake_up::inject(testbed).await,
        };
        result.with_context(|| self.name())
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Fault {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let found = Self::ALL.into_iter().find(|fault| fault.name() == text);
        found.ok_or_else(|| {
            let names: Vec<&str> = Self::ALL.iter().map(|fault| fault.name()).collect();
            format!("unknown fault; expected one of {}", names.join(", "))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_fault_parses_from_its_name() {
        for fault in Fault::ALL {
            assert_eq!(fault.name().parse(), Ok(fault));
        }
        assert!("flood".parse::<Fault>().is_err());
    }
}
