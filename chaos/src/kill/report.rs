use std::fmt;
use std::time::Duration;

use crate::harness::Replicas;
use crate::load::{Findings, Journal, Stalls};

use super::hit::KillRecord;
use super::round::Round;

const HEADER: &str = "
                  longest (median) pause of devices at survivors
round victim led        after the kill    after the restart   dropped   recovery";

/// The result of a run.
#[derive(Debug, Clone)]
pub struct Report {
    /// How long devices published.
    pub load: Duration,
    pub rounds: Vec<Round>,
    pub findings: Findings,
    /// The final comparison of all replicas.
    pub replicas: Replicas,
}

impl Report {
    pub(super) fn new(
        load: Duration,
        records: &[KillRecord],
        journals: &[Journal],
        findings: Findings,
        replicas: Replicas,
    ) -> Self {
        let rounds = records
            .iter()
            .map(|record| Round::new(record, journals))
            .collect();
        Self {
            load,
            rounds,
            findings,
            replicas,
        }
    }

    /// Describes every violated guarantee; empty if all held.
    pub fn broken_promises(&self) -> Vec<String> {
        let mut broken = self.findings.broken.clone();
        broken.extend(self.replicas.broken.iter().cloned());
        for (number, round) in (1..).zip(&self.rounds) {
            for (when, stalls) in [
                ("kill", &round.after_kill),
                ("restart", &round.after_restart),
            ] {
                if stalls.longest >= Stalls::LIMIT {
                    let stall = stalls.longest.as_millis();
                    let device = &stalls.device;
                    let what = format!("{device}, at a survivor, stalled for {stall} ms");
                    broken.push(format!("round {number}, after the {when}: {what}"));
                }
            }
            for dropped in &round.dropped {
                broken.push(format!(
                    "round {number}: a survivor's connection broke: {dropped}"
                ));
            }
        }
        broken
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{HEADER}")?;
        for (number, round) in (1..).zip(&self.rounds) {
            let Round {
                victim,
                led,
                after_kill,
                after_restart,
                dropped,
                recovery,
            } = round;
            write!(f, "{number:>5} {victim:>6} {led:>3}")?;
            for stalls in [after_kill, after_restart] {
                let longest = stalls.longest.as_millis();
                let median = stalls.median.as_millis();
                write!(f, "  {longest:>7} ({median:>5}) ms")?;
            }
            writeln!(
                f,
                "   {:>7} {:>8.1} s",
                dropped.len(),
                recovery.as_secs_f64()
            )?;
        }
        let worst = self
            .rounds
            .iter()
            .map(Round::longest_stall)
            .max()
            .unwrap_or_default();
        let Findings {
            acked,
            stored,
            sent_again,
            broken,
        } = &self.findings;
        let seconds = self.load.as_secs_f64();
        #[expect(clippy::cast_precision_loss, reason = "only displayed")]
        let rate = *acked as f64 / seconds;
        writeln!(
            f,
            "{acked} messages acknowledged in {seconds:.0} s ({rate:.0}/s)"
        )?;
        writeln!(
            f,
            "{stored} stored, {sent_again} of them sent again after a reconnect"
        )?;
        writeln!(
            f,
            "longest pause of a device at a surviving node: {} ms",
            worst.as_millis()
        )?;
        writeln!(f, "messages lost or out of order: {}", broken.len())?;
        let Replicas { compared, broken } = &self.replicas;
        write!(
            f,
            "replicas compared: {compared}, partitions that differ: {}",
            broken.len()
        )
    }
}
