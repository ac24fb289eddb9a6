use std::fmt;
use std::time::Duration;

use tokio::time::Instant;

use super::Fault;
use super::hit::{Effect, Injection};
use crate::mixed::Exemption;

/// A disconnect may lag its cause by this much.
const GRACE: Duration = Duration::from_secs(2);

/// A fault, and the cluster's recovery from it.
#[derive(Debug, Clone)]
pub struct Strike {
    pub fault: Fault,
    /// The numbers of the simulated machines that the fault affected.
    pub places: Vec<u64>,
    pub(super) started_at: Instant,
    pub(super) ended: Instant,
    /// When the cluster had recovered.
    pub(super) healed: Instant,
    /// Whether the fault took effect.
    pub effect: Effect,
    pub note: String,
}

impl Strike {
    pub(super) fn new(fault: Fault, injection: Injection) -> Self {
        Self {
            fault,
            places: injection.machines,
            started_at: injection.started_at,
            ended: injection.ended,
            healed: Instant::now(),
            effect: injection.effect,
            note: injection.note,
        }
    }

    /// Returns the cluster's recovery time.
    pub fn recovery(&self) -> Duration {
        self.healed - self.ended
    }

    pub(super) fn exemptions(&self) -> impl Iterator<Item = Exemption> {
        self.places.iter().map(|node| Exemption {
            node: *node,
            from: self.started_at,
            to: self.healed + GRACE,
        })
    }
}

impl fmt::Display for Strike {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.fault)?;
        if !self.places.is_empty() {
            write!(f, " at {:?}", self.places)?;
        }
        write!(f, ": {}", self.effect)?;
        if !self.note.is_empty() {
            write!(f, "; {}", self.note)?;
        }
        match self.effect {
            Effect::Skipped(_) => Ok(()),
            _ => write!(
                f,
                "; lasted {:.1} s, the cluster recovered {:.1} s later",
                (self.ended - self.started_at).as_secs_f64(),
                self.recovery().as_secs_f64()
            ),
        }
    }
}
