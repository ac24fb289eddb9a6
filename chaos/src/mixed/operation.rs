//! An attempt, without the details that only the invariants need.

use tokio::time::Instant;

use super::journal::{Journal, Outcome};
use super::ledger::{Connection, Ledger};

/// One attempt of a device or one of its back ends.
#[derive(Debug)]
pub(crate) struct Operation {
    pub(crate) device: String,
    pub(crate) kind: &'static str,
    pub(crate) started_at: Instant,
    pub(crate) ended: Instant,
    pub(crate) outcome: &'static str,
    /// The failure reason, or empty if the attempt was acknowledged.
    pub(crate) why: String,
}

impl Ledger {
    /// Returns an operation for every attempt and for every broken connection.
    pub(super) fn operations(&self) -> Vec<Operation> {
        let device = self.device.as_str();
        let mut all = Vec::new();
        add(device, "report", &self.reports, &mut all);
        for journal in &self.desired {
            add(device, "desired", journal, &mut all);
        }
        for journal in &self.swaps {
            add(device, "desired-if-match", journal, &mut all);
        }
        add(device, "read", &self.reads, &mut all);
        add(device, "message", &self.messages, &mut all);
        add(device, "method", &self.methods, &mut all);
        for journal in &self.entries {
            add(device, "entry", journal, &mut all);
        }
        add(device, "access", &self.access, &mut all);
        add(device, "telemetry", &self.telemetry, &mut all);
        let breaks = self.sent.lock();
        all.extend(
            breaks
                .connections
                .iter()
                .filter_map(|one| disconnect_operation(device, one)),
        );
        all
    }
}

fn add<Q, A>(device: &str, kind: &'static str, journal: &Journal<Q, A>, all: &mut Vec<Operation>) {
    for attempt in journal.attempts().iter() {
        let outcome = match attempt.outcome {
            Outcome::Acked(_) => "acknowledged",
            Outcome::Refused(_) => "refused",
            Outcome::Unknown(_) => "unknown",
        };
        all.push(Operation {
            device: device.to_owned(),
            kind,
            started_at: attempt.started_at,
            ended: attempt.ended,
            outcome,
            why: attempt.why().unwrap_or_default().to_owned(),
        });
    }
}

fn disconnect_operation(device: &str, connection: &Connection) -> Option<Operation> {
    let (at, why) = connection.broken.as_ref()?;
    Some(Operation {
        device: device.to_owned(),
        kind: "connection",
        started_at: *at,
        ended: *at,
        outcome: "broken",
        why: format!("to node {}: {why}", connection.node),
    })
}
