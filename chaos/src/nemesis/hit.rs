use std::fmt;

use tokio::time::Instant;

/// Whether a fault took effect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    /// Its effect was observed.
    Installed,
    /// Unsupported on this host, for the given reason.
    Skipped(String),
    /// Injected, but no effect was observed.
    Indeterminate(String),
}

/// The result of injecting one fault and reverting it.
#[derive(Debug, Clone)]
pub(super) struct Injection {
    /// The numbers of the affected machines. Disruption at any other machine counts as a violation.
    pub(super) machines: Vec<u64>,
    pub(super) started_at: Instant,
    /// When the fault was removed.
    pub(super) ended: Instant,
    pub(super) effect: Effect,
    /// The observations, as text.
    pub(super) note: String,
}

impl Injection {
    /// Returns the result for a fault that this host does not support.
    pub(super) fn skipped(why: impl Into<String>) -> Self {
        let now = Instant::now();
        Self {
            machines: Vec::new(),
            started_at: now,
            ended: now,
            effect: Effect::Skipped(why.into()),
            note: String::new(),
        }
    }
}

impl Effect {
    /// Returns `Installed` if the fault's effect was observed, and otherwise `Indeterminate` with the given reason.
    pub(super) fn installed_if(was_observed: bool, otherwise: impl Into<String>) -> Self {
        if was_observed {
            Self::Installed
        } else {
            Self::Indeterminate(otherwise.into())
        }
    }
}

impl fmt::Display for Effect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Installed => f.write_str("installed"),
            Self::Skipped(why) => write!(f, "skipped: {why}"),
            Self::Indeterminate(why) => write!(f, "indeterminate: {why}"),
        }
    }
}
