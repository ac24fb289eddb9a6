//! The invariants, one per file. Each checks the records of one device and describes the violations.

mod acked;
#[cfg(test)]
mod case;
mod feed;
mod history;
mod message;
mod method;
mod refusal;
mod registry;
mod revocation;
mod swap;
mod takeover;
mod telemetry;
mod version;

use std::time::Duration;

use serde_json::Value;
use tokio::time::Instant;

use super::evidence::Evidence;
use super::history::History;
use super::hit::Excuse;
use super::ledger::Ledger;
use super::session::Session;
use super::workload::feedback::Batch;
use crate::load::Run;

/// How long an invalidated session may stay open on a busy machine.
const CUT: Duration = Duration::from_secs(10);

/// All that is known of one device.
#[derive(Debug)]
pub(super) struct Facts<'a> {
    pub(super) ledger: &'a Ledger,
    pub(super) history: &'a History,
    /// Its twin in the end, as each node tells it.
    pub(super) twins: &'a [Value],
    /// Feedback about messages to all devices.
    pub(super) batches: &'a [Batch],
    /// Its registry entry in the end, as each node tells it.
    pub(super) entries: &'a [Value],
    /// The stored events of the identity that is always connected again, of the guest, and of the device itself.
    pub(super) rivals: &'a [Run],
    pub(super) visits: &'a [Run],
    pub(super) telemetry: &'a [Run],
    /// When nodes were hit.
    pub(super) excuses: Vec<Excuse>,
}

type Invariant = fn(&Facts<'_>, &mut Findings);

/// The findings of a device's invariants.
#[derive(Debug, Default)]
pub(super) struct Findings {
    pub(super) broken: Vec<String>,
    pub(super) evidence: Evidence,
}

impl<'a> Facts<'a> {
    /// Without what nodes and the event stream say of the device.
    pub(super) fn new(
        ledger: &'a Ledger,
        history: &'a History,
        batches: &'a [Batch],
        excuses: &[Excuse],
    ) -> Self {
        Self {
            ledger,
            history,
            twins: &[],
            batches,
            entries: &[],
            rivals: &[],
            visits: &[],
            telemetry: &[],
            excuses: excuses.to_vec(),
        }
    }

    /// Returns whether a session invalidated at `moment` stayed open too long. A node under a fault may learn of it
    /// late.
    fn outlives(&self, session: &Session, moment: Instant) -> bool {
        let bound = moment + CUT;
        let excused = self.excuses.iter().any(|excuse| {
            excuse.node == session.node && excuse.from <= bound && excuse.to >= moment
        });
        !excused && session.over.is_none_or(|over| over > bound)
    }
}

/// Checks all invariants for a device.
pub(super) fn check(facts: &Facts<'_>) -> Findings {
    let all: [Invariant; 12] = [
        history::check,
        acked::check,
        version::check,
        swap::check,
        feed::check,
        message::check,
        message::in_order,
        method::check,
        refusal::check,
        registry::check,
        takeover::check,
        revocation::check,
    ];
    hold(&all, facts)
}

/// The same for a device of an SDK, which has a twin that nobody changes. The SDK hands messages to several
/// threads at once, so their order cannot be seen.
pub(super) fn check_sdk(facts: &Facts<'_>) -> Findings {
    let all: [Invariant; 4] = [
        telemetry::check,
        message::check,
        method::check,
        refusal::check,
    ];
    hold(&all, facts)
}

fn hold(invariants: &[Invariant], facts: &Facts<'_>) -> Findings {
    let mut findings = Findings::default();
    for invariant in invariants {
        invariant(facts, &mut findings);
    }
    let device = &facts.ledger.device;
    for broken in &mut findings.broken {
        *broken = format!("{device}: {broken}");
    }
    findings
}
