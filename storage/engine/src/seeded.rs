//! Deliberate bugs that test whether the simulation's checks find them.
//!
//! No bug is active until [`SeededBug::plant`] is called. The simulation does so on request; a node cannot. Packages
//! are built with the feature `no-seeded-bugs`, so they do not contain the branches at all.

use std::sync::atomic::{AtomicU8, Ordering};

/// The discriminant of the enabled bug plus one, or 0 if no bug is enabled. The numbers of [`SeededSiteBug`] follow
/// those of [`SeededBug`].
static PLANTED: AtomicU8 = AtomicU8::new(0);

/// A deliberate violation of a guarantee.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SeededBug {
    /// The log reports entries as durable as soon as they are queued.
    AckBeforeFsync,
    /// A proposal is not bound to the term in which it was decided.
    UnfencedProposal,
    /// Events of a superseded session are stored.
    UnfencedSession,
    /// A leader serves reads without confirming with a quorum that it is still the leader.
    StaleRead,
    /// The log is purged before the state that replaces it is on disk.
    LostPurgeBound,
    /// Retransmitted events are stored twice.
    SkippedDedup,
    /// A message that was completed is delivered once more.
    DoubleDelivery,
    /// The hub's time is the leader's own clock.
    OwnClock,
}

/// A deliberate violation of a guarantee of failovers or copies. It is a separate type because [`SeededBug`] is exhaustive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SeededSiteBug {
    /// A partition accepts writes after its log is sealed.
    UnsealedFailover,
    /// A snapshot reuses events by their sequence numbers, without comparing their content.
    UncomparedRange,
}

impl SeededBug {
    /// All seeded bugs.
    pub const ALL: [SeededBug; 8] = [
        SeededBug::AckBeforeFsync,
        SeededBug::UnfencedProposal,
        SeededBug::UnfencedSession,
        SeededBug::StaleRead,
        SeededBug::LostPurgeBound,
        SeededBug::SkippedDedup,
        SeededBug::DoubleDelivery,
        SeededBug::OwnClock,
    ];

    /// Returns the bug's name on the simulation's command line.
    pub fn name(self) -> &'static str {
        match self {
            SeededBug::AckBeforeFsync => "ack-before-fsync",
            SeededBug::UnfencedProposal => "unfenced-proposal",
            SeededBug::UnfencedSession => "unfenced-session",
            SeededBug::StaleRead => "stale-read",
            SeededBug::LostPurgeBound => "lost-purge-bound",
            SeededBug::SkippedDedup => "skipped-dedup",
            SeededBug::DoubleDelivery => "double-delivery",
            SeededBug::OwnClock => "own-clock",
        }
    }

    /// Enables this bug for the process, replacing any other. Has no effect with the feature `no-seeded-bugs`.
    pub fn plant(self) {
        PLANTED.store(self as u8 + 1, Ordering::Relaxed);
    }

    /// Returns whether this bug is enabled.
    #[inline]
    pub fn is_in(self) -> bool {
        !cfg!(feature = "no-seeded-bugs") && PLANTED.load(Ordering::Relaxed) == self as u8 + 1
    }
}

impl SeededSiteBug {
    /// All seeded bugs of this type.
    pub const ALL: [Self; 2] = [Self::UnsealedFailover, Self::UncomparedRange];

    /// Same as [`SeededBug::name`].
    pub fn name(self) -> &'static str {
        match self {
            Self::UnsealedFailover => "unsealed-failover",
            Self::UncomparedRange => "uncompared-range",
        }
    }

    /// Same as [`SeededBug::plant`].
    pub fn plant(self) {
        PLANTED.store(self.number(), Ordering::Relaxed);
    }

    /// Same as [`SeededBug::is_in`].
    #[inline]
    pub fn is_in(self) -> bool {
        !cfg!(feature = "no-seeded-bugs") && PLANTED.load(Ordering::Relaxed) == self.number()
    }

    fn number(self) -> u8 {
        SeededBug::ALL.len() as u8 + self as u8 + 1
    }
}
