use std::fmt;
use std::time::Duration;

use tokio::time::Instant;

use super::Fault;
use crate::mixed::Excuse;

/// A disconnect may lag its cause by this much.
const GRACE: Duration = Duration::from_secs(2);

/// Whether a fault took effect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Hold {
    /// Its effect was observed.
    Installed,
    /// Unsupported on this machine, for the given reason.
    Skipped(String),
    /// Injected, but no effect was observed.
    Indeterminate(String),
}

/// The effects of a fault, as its injector reports them.
#[derive(Debug, Clone)]
pub(super) struct Hit {
    /// The affected nodes. Disruption at any other node counts as a violation.
    pub(super) places: Vec<u64>,
    pub(super) begun: Instant,
    /// When the fault was removed.
    pub(super) ended: Instant,
    pub(super) hold: Hold,
    /// The observations, as text.
    pub(super) note: String,
}

/// A fault, and how the cluster came through.
#[derive(Debug, Clone)]
pub struct Strike {
    pub fault: Fault,
    /// The places of the nodes that it hit.
    pub places: Vec<u64>,
    pub(super) begun: Instant,
    pub(super) ended: Instant,
    /// When the cluster had recovered.
    pub(super) healed: Instant,
    pub hold: Hold,
    pub note: String,
}

impl Hit {
    /// A fault that this machine does not permit.
    pub(super) fn skipped(why: impl Into<String>) -> Self {
        let now = Instant::now();
        Self {
            places: Vec::new(),
            begun: now,
            ended: now,
            hold: Hold::Skipped(why.into()),
            note: String::new(),
        }
    }
}

impl Hold {
    /// Returns `Installed` if `seen`, and `Indeterminate` otherwise.
    pub(super) fn seen(seen: bool, otherwise: impl Into<String>) -> Self {
        if seen {
            Self::Installed
        } else {
            Self::Indeterminate(otherwise.into())
        }
    }
}

impl Strike {
    pub(super) fn new(fault: Fault, hit: Hit) -> Self {
        Self {
            fault,
            places: hit.places,
            begun: hit.begun,
            ended: hit.ended,
            healed: Instant::now(),
            hold: hit.hold,
            note: hit.note,
        }
    }

    /// Returns the cluster's recovery time.
    pub fn recovery(&self) -> Duration {
        self.healed - self.ended
    }

    pub(super) fn excuses(&self) -> impl Iterator<Item = Excuse> {
        self.places.iter().map(|node| Excuse {
            node: *node,
            from: self.begun,
            to: self.healed + GRACE,
        })
    }
}

impl fmt::Display for Hold {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Installed => f.write_str("installed"),
            Self::Skipped(why) => write!(f, "skipped: {why}"),
            Self::Indeterminate(why) => write!(f, "indeterminate: {why}"),
        }
    }
}

impl fmt::Display for Strike {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.fault)?;
        if !self.places.is_empty() {
            write!(f, " at {:?}", self.places)?;
        }
        write!(f, ": {}", self.hold)?;
        if !self.note.is_empty() {
            write!(f, "; {}", self.note)?;
        }
        match self.hold {
            Hold::Skipped(_) => Ok(()),
            _ => write!(
                f,
                "; lasted {:.1} s, all was as before {:.1} s later",
                (self.ended - self.begun).as_secs_f64(),
                self.recovery().as_secs_f64()
            ),
        }
    }
}
