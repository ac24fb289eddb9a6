use std::fmt;
use std::time::Duration;

use tokio::time::Instant;

use super::Fault;
use super::hit::{Hit, Hold};
use crate::mixed::Excuse;

/// A disconnect may lag its cause by this much.
const GRACE: Duration = Duration::from_secs(2);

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
