use std::fmt;
use std::time::Duration;

use crate::mixed;
use crate::routes::Delivery;

/// The result of a run.
#[derive(Debug)]
pub struct Report {
    pub steps: Vec<Step>,
    /// The deliveries to route endpoints.
    pub deliveries: Vec<Delivery>,
    /// The report of the mixed workload.
    pub work: mixed::Report,
}

/// A completed step, including the cluster's recovery.
#[derive(Debug, Clone)]
pub struct Step {
    pub what: String,
    pub took: Duration,
}

impl Report {
    /// Describes every violated guarantee; empty if all held.
    pub fn broken_promises(&self) -> &[String] {
        self.work.broken_promises()
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:>6.1} s  {}", self.took.as_secs_f64(), self.what)
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for step in &self.steps {
            writeln!(f, "{step}")?;
        }
        for one in &self.deliveries {
            writeln!(
                f,
                "routed to {}: {} events, {} repeats",
                one.target, one.arrived, one.repeats
            )?;
        }
        write!(f, "{}", self.work)
    }
}
