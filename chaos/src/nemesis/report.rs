mod markdown;
mod timeline;

use std::fmt;
use std::fs;
use std::path::Path;

use anyhow::Context;
use tokio::time::Instant;

use super::availability::Availability;
use super::hit::Effect;
use super::strike::Strike;
use super::{Fault, Goals, Plan};
use crate::mixed::{self, Done};
use timeline::Timeline;

/// The result of a run.
#[derive(Debug)]
pub struct Report {
    pub strikes: Vec<Strike>,
    pub availability: Availability,
    /// The report of the mixed workload; `None` if it failed to drain.
    pub work: Option<mixed::Report>,
    /// The capabilities that this host lacks.
    pub limits: Vec<String>,
    required: Vec<Fault>,
    goals: Goals,
    broken: Vec<String>,
    timeline: Timeline,
}

impl Report {
    pub(super) fn new(
        plan: &Plan,
        begin: Instant,
        strikes: Vec<Strike>,
        limits: Vec<String>,
        done: Option<Done>,
        broken: Vec<String>,
    ) -> Self {
        let (journals, operations, work) = match done {
            Some(done) => (done.journals, done.operations, Some(done.report)),
            None => (Vec::new(), Vec::new(), None),
        };
        // Without the devices' journals every wait would appear as zero, so report no availability in that case.
        let measured = if work.is_some() { &strikes[..] } else { &[] };
        Self {
            availability: Availability::new(measured, &journals),
            timeline: Timeline::new(begin, &strikes, &journals, &operations),
            strikes,
            work,
            limits,
            required: plan.required.clone(),
            goals: plan.goals,
            broken,
        }
    }

    /// Returns the supported or required faults that had no observed effect.
    pub fn missing(&self) -> Vec<Fault> {
        let mut faults = self.required.clone();
        let tried = self.strikes.iter();
        let permitted = tried.filter(|strike| !matches!(strike.effect, Effect::Skipped(_)));
        faults.extend(permitted.map(|strike| strike.fault));
        faults.sort_unstable();
        faults.dedup();
        faults.retain(|fault| !self.took_effect(|strike| strike.fault == *fault));
        faults
    }

    fn took_effect(&self, which: impl Fn(&Strike) -> bool) -> bool {
        let mut strikes = self.strikes.iter();
        strikes.any(|strike| which(strike) && strike.effect == Effect::Installed)
    }

    /// Describes all violated guarantees, missed goals and faults that failed to take effect.
    pub fn broken_promises(&self) -> Vec<String> {
        let mut broken = self.broken.clone();
        if let Some(work) = &self.work {
            broken.extend(work.broken_promises().iter().cloned());
        }
        let dropped = self.availability.dropped();
        broken.extend(
            dropped
                .iter()
                .map(|one| format!("a connection broke {one}")),
        );
        broken.extend(self.availability.missed(self.goals));
        let missing = self.missing();
        broken.extend(
            missing
                .iter()
                .map(|fault| format!("{fault} never took effect")),
        );
        if !self.took_effect(|_| true) {
            broken.push("no fault took effect".to_owned());
        }
        broken
    }

    /// Writes `report.md` and `timeline.svg` into a folder.
    ///
    /// # Errors
    /// A file cannot be written.
    pub fn write(&self, folder: &Path) -> anyhow::Result<()> {
        let write = |name: &str, text: String| {
            let path = folder.join(name);
            fs::write(&path, text).with_context(|| format!("cannot write {}", path.display()))
        };
        write("timeline.svg", self.timeline.svg())?;
        write("report.md", markdown::render(self))
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(work) = &self.work {
            writeln!(f, "{work}")?;
        }
        for limit in &self.limits {
            writeln!(f, "{limit}")?;
        }
        write!(f, "{}", self.availability)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::super::hit::Injection;
    use super::*;
    use crate::load::Stalls;
    use crate::nemesis::Glimpse;

    fn report(effect: Effect, required: &[Fault]) -> Report {
        let plan = Plan {
            faults: vec![Fault::Kill],
            required: required.to_vec(),
            ..Plan::default()
        };
        let injection = Injection {
            effect,
            ..Injection::skipped("")
        };
        let strikes = vec![Strike::new(Fault::Kill, injection)];
        Report::new(&plan, Instant::now(), strikes, Vec::new(), None, Vec::new())
    }

    #[test]
    fn a_supported_or_required_fault_without_effect_fails_the_run() {
        let skipped = || Effect::Skipped("not here".to_owned());
        let not_seen = || Effect::Indeterminate("not seen".to_owned());
        let missing = |hold, required: &[Fault]| report(hold, required).missing();
        assert_eq!(missing(Effect::Installed, &[Fault::Kill]), []);
        assert_eq!(missing(not_seen(), &[]), [Fault::Kill]);
        assert_eq!(missing(skipped(), &[]), []);
        assert_eq!(missing(skipped(), &[Fault::Kill]), [Fault::Kill]);
        assert_eq!(missing(Effect::Installed, &[Fault::Pause]), [Fault::Pause]);
        assert!(report(Effect::Installed, &[]).broken_promises().is_empty());
        let nothing = report(skipped(), &[]).broken_promises();
        assert_eq!(nothing, ["no fault took effect"]);
    }

    #[test]
    fn a_missed_goal_fails_a_run_unless_it_is_report_only() {
        let mut report = report(Effect::Installed, &[]);
        let longest = Duration::from_millis(700);
        report.availability.glimpses = vec![Glimpse {
            fault: Fault::Kill,
            others: Stalls {
                longest,
                ..Stalls::default()
            },
            hit: Stalls::default(),
            gap: Duration::ZERO,
            dropped: Vec::new(),
        }];
        let expected = "a device waited for 700 ms after kill, 500 ms at most";
        assert_eq!(report.broken_promises(), [expected]);
        for lenient in [Goals::Times(2), Goals::Told] {
            report.goals = lenient;
            assert!(report.broken_promises().is_empty());
        }
        assert!(report.to_string().contains("700 ms (goal 500 ms: MISSED)"));
    }

    #[test]
    fn an_aborted_run_reports_no_measurements() {
        let report = report(Effect::Installed, &[]);
        assert_eq!(report.to_string(), "no waits were measured");
    }

    #[test]
    fn a_failed_run_still_renders_its_report_and_timeline() {
        let report = report(Effect::Installed, &[]);
        assert!(markdown::render(&report).contains("| kill |"));
        assert!(report.timeline.svg().ends_with("</svg>\n"));
    }
}
