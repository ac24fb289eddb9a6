//! The impact of each step on the clients.

use std::fmt;
use std::time::Duration;

use tokio::time::Instant;

use crate::load::{Findings, Journal};

/// The result of a run.
#[derive(Debug)]
pub struct Report {
    holds_goals: bool,
    rows: Vec<Row>,
    findings: Findings,
}

/// One measured step.
#[derive(Debug)]
pub(super) struct Row {
    pub(super) name: &'static str,
    pub(super) span: (Instant, Instant),
    /// The longest time in which no new connection was served, and the goal for it.
    pub(super) gap: Duration,
    pub(super) goal: Option<Duration>,
    /// The time from the step until the last idle device noticed its disconnect, or `None` if the idle devices stay
    /// connected.
    pub(super) idle_closed_after: Option<Duration>,
    pub(super) two_owners: Option<Duration>,
    /// The number of reconnects allowed per device, if the step has a limit, and the highest number observed.
    pub(super) reconnects_allowed: Option<usize>,
    pub(super) reconnects: usize,
    pub(super) note: String,
}

impl Report {
    pub(super) fn new(holds_goals: bool) -> Report {
        Report {
            holds_goals,
            rows: Vec::new(),
            findings: Findings::default(),
        }
    }

    pub(super) fn add(&mut self, row: Row) {
        self.rows.push(row);
    }

    pub(super) fn conclude(&mut self, journals: &[Journal], findings: Findings) {
        self.findings = findings;
        for row in &mut self.rows {
            let breaks = |journal: &Journal| journal.dropped(None, row.span.0, row.span.1).len();
            row.reconnects = journals.iter().map(breaks).max().unwrap_or(0);
        }
    }

    /// Describes every violated guarantee and missed goal.
    pub fn broken_promises(&self) -> Vec<String> {
        let mut broken = self.findings.broken.clone();
        for row in &self.rows {
            let name = row.name;
            if let Some(overlap) = row
                .two_owners
                .filter(|overlap| *overlap > roost_cluster::ADDRESS_RIGHT)
            {
                broken.push(format!("{name}: two machines answered for {overlap:?}"));
            }
            if row
                .reconnects_allowed
                .is_some_and(|allowed| row.reconnects > allowed)
            {
                broken.push(format!(
                    "{name}: a device reconnected {} times",
                    row.reconnects
                ));
            }
            if self.holds_goals && row.goal.is_some_and(|goal| row.gap > goal) {
                broken.push(format!("{name}: new connections waited for {:?}", row.gap));
            }
        }
        broken
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = |time: Option<Duration>| {
            time.map_or("–".to_owned(), |time| {
                format!("{:.2} s", time.as_secs_f64())
            })
        };
        writeln!(
            f,
            "| | new connections wait | idle devices know | two owners | reconnects |"
        )?;
        writeln!(f, "|---|---:|---:|---:|---:|")?;
        for row in &self.rows {
            let [gap, idle, owners] =
                [Some(row.gap), row.idle_closed_after, row.two_owners].map(time);
            writeln!(
                f,
                "| {} | {gap} | {idle} | {owners} | {} |",
                row.name, row.reconnects
            )?;
        }
        for row in self.rows.iter().filter(|row| !row.note.is_empty()) {
            write!(f, "\n{}: {}", row.name, row.note)?;
        }
        write!(
            f,
            "\n{} messages acknowledged, {} stored",
            self.findings.acked, self.findings.stored
        )
    }
}
