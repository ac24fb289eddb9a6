use std::fmt;
use std::time::Duration;

use super::evidence::Evidence;
use super::hit::{Exemption, Hit};
use super::invariant::{self, Facts};
use super::journal::Tally;
use crate::load::Findings;

const HEADER: &str =
    "workload                attempts     acked   refused   unknown   longest pause";

/// The result of a run.
#[derive(Debug)]
pub struct Report {
    /// The duration of the workload.
    pub duration: Duration,
    pub hits: Vec<Hit>,
    /// The attempt counts for each kind of operation.
    pub tallies: Vec<(&'static str, Tally)>,
    /// Counts of the operations that the invariants checked.
    pub evidence: Evidence,
    /// Acknowledged commits of Kafka groups.
    pub commits: u64,
    /// The audit result for the devices that only send telemetry.
    pub telemetry: Findings,
    /// Peak throughput in acknowledged messages per second, if measured.
    pub peak: Option<f64>,
    pub(super) exemptions: Vec<Exemption>,
    broken: Vec<String>,
}

impl Report {
    pub(super) fn new(
        duration: Duration,
        hits: Vec<Hit>,
        exemptions: Vec<Exemption>,
        broken: Vec<String>,
    ) -> Self {
        Self {
            duration,
            hits,
            tallies: Vec::new(),
            evidence: Evidence::default(),
            commits: 0,
            telemetry: Findings::default(),
            peak: None,
            exemptions,
            broken,
        }
    }

    /// Adds the result of the telemetry audit.
    pub(super) fn audit(&mut self, telemetry: Findings) {
        self.broken.extend(telemetry.broken.iter().cloned());
        self.telemetry = telemetry;
    }

    /// Adds one device's counts and violations.
    pub(super) fn add(&mut self, facts: &Facts<'_>, findings: invariant::Findings) {
        self.broken.extend(findings.broken);
        self.evidence = self.evidence.and(findings.evidence);
        let tallies = facts.ledger.tallies();
        if self.tallies.is_empty() {
            self.tallies = tallies.map(|(name, _)| (name, Tally::default())).into();
        }
        for ((_, sum), (_, tally)) in self.tallies.iter_mut().zip(tallies) {
            *sum = sum.and(tally);
        }
        self.dropped(facts);
    }

    /// Reports connections that broke while their node was healthy.
    fn dropped(&mut self, facts: &Facts<'_>) {
        let sent = facts.ledger.sent.lock();
        let breaks = sent.connections.iter().filter_map(|one| {
            let (at, why) = one.broken.as_ref()?;
            Some((one.node, *at, why))
        });
        for (node, at, why) in breaks {
            if !self
                .exemptions
                .iter()
                .any(|exemption| exemption.covers(node, at))
            {
                let device = &facts.ledger.device;
                let what = format!("{device}: its connection to node {node} broke: {why}");
                self.broken.push(what);
            }
        }
    }

    /// Adds violations that were found elsewhere.
    pub(crate) fn add_violations(&mut self, broken: impl IntoIterator<Item = String>) {
        self.broken.extend(broken);
    }

    /// Describes every violated guarantee; empty if all held.
    pub fn broken_promises(&self) -> &[String] {
        &self.broken
    }

    /// Returns the attempt counts for one kind of operation.
    pub fn tally(&self, name: &str) -> Tally {
        let mut tallies = self.tallies.iter();
        let found = tallies.find(|(found, _)| *found == name);
        found.map(|(_, tally)| *tally).unwrap_or_default()
    }
}

/// Prints a failed step and adds it to `broken`, so that the remaining checks can still run.
pub(super) fn record_failure<T>(
    step: &str,
    outcome: anyhow::Result<T>,
    broken: &mut Vec<String>,
) -> Option<T> {
    if let Err(error) = &outcome {
        println!("  FAILED {step}: {error:#}");
        broken.push(format!("{step}: {error:#}"));
    }
    outcome.ok()
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{HEADER}")?;
        for (name, tally) in &self.tallies {
            let Tally {
                attempts,
                acked,
                refused,
                unknown,
                stall,
            } = tally;
            let stall = stall.as_millis();
            write!(
                f,
                "{name:<22} {attempts:>9} {acked:>9} {refused:>9} {unknown:>9}"
            )?;
            writeln!(f, "   {stall:>10} ms")?;
        }
        let seconds = self.duration.as_secs_f64();
        let breaks = self.evidence.broken_connections;
        writeln!(
            f,
            "{seconds:.0} s of work; connections of devices that broke: {breaks}"
        )?;
        write!(f, "{}", self.evidence)?;
        writeln!(f, "{} Kafka commits", self.commits)?;
        let Findings {
            acked,
            stored,
            sent_again,
            ..
        } = &self.telemetry;
        writeln!(
            f,
            "telemetry: {acked} acknowledged, {stored} stored, {sent_again} of them again"
        )?;
        if let Some(peak) = self.peak {
            #[expect(clippy::cast_precision_loss, reason = "only displayed")]
            let rate = *acked as f64 / seconds;
            writeln!(
                f,
                "{peak:.0} messages per second at the peak, {rate:.0} on average"
            )?;
        }
        write!(f, "broken promises: {}", self.broken.len())
    }
}

#[cfg(test)]
mod tests {
    use super::record_failure;

    #[test]
    fn a_failed_step_becomes_a_violation_with_its_cause() {
        let mut broken = Vec::new();
        let failed = Err(anyhow::anyhow!("503").context("no page"));
        assert_eq!(record_failure::<u8>("events", failed, &mut broken), None);
        assert_eq!(record_failure("jobs", Ok(7), &mut broken), Some(7));
        assert_eq!(broken, ["events: no page: 503"]);
    }
}
