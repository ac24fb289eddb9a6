use std::fmt;

use tokio::time::Instant;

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
    pub(super) started_at: Instant,
    /// When the fault was removed.
    pub(super) ended: Instant,
    pub(super) hold: Hold,
    /// The observations, as text.
    pub(super) note: String,
}

impl Hit {
    /// Returns the result for a fault that this machine does not support.
    pub(super) fn skipped(why: impl Into<String>) -> Self {
        let now = Instant::now();
        Self {
            places: Vec::new(),
            started_at: now,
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

impl fmt::Display for Hold {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Installed => f.write_str("installed"),
            Self::Skipped(why) => write!(f, "skipped: {why}"),
            Self::Indeterminate(why) => write!(f, "indeterminate: {why}"),
        }
    }
}
