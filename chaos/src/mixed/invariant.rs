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
use super::hit::Exemption;
use super::ledger::Ledger;
use super::session::Session;
use super::workload::feedback::Batch;
use crate::load::Run;

/// How long an invalidated session may stay open on a busy machine.
const DISCONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// The inputs of the invariants for one device.
#[derive(Debug)]
pub(super) struct Facts<'a> {
    pub(super) ledger: &'a Ledger,
    pub(super) history: &'a History,
    /// The device's twin at the end of the run, as read from each node.
    pub(super) twins: &'a [Value],
    /// Feedback about messages to all devices.
    pub(super) batches: &'a [Batch],
    /// The device's registry entry at the end of the run, as read from each node.
    pub(super) entries: &'a [Value],
    /// The stored telemetry of three identities: the one that tests session takeover, the one that is repeatedly
    /// disabled (the guest), and the device itself.
    pub(super) takeover_sessions: &'a [Run],
    pub(super) guest_sessions: &'a [Run],
    pub(super) telemetry: &'a [Run],
    /// The periods in which nodes were under a fault.
    pub(super) exemptions: Vec<Exemption>,
}

type Invariant = fn(&Facts<'_>, &mut Findings);

/// The findings of a device's invariants.
#[derive(Debug, Default)]
pub(super) struct Findings {
    pub(super) broken: Vec<String>,
    pub(super) evidence: Evidence,
}

impl<'a> Facts<'a> {
    /// Creates the inputs with empty twins, registry entries and events.
    pub(super) fn new(
        ledger: &'a Ledger,
        history: &'a History,
        batches: &'a [Batch],
        exemptions: &[Exemption],
    ) -> Self {
        Self {
            ledger,
            history,
            twins: &[],
            batches,
            entries: &[],
            takeover_sessions: &[],
            guest_sessions: &[],
            telemetry: &[],
            exemptions: exemptions.to_vec(),
        }
    }

    /// Returns whether a session invalidated at `moment` stayed open too long. A node under a fault may learn of the
    /// invalidation late, so its sessions are exempt.
    fn outlives(&self, session: &Session, moment: Instant) -> bool {
        let bound = moment + DISCONNECT_TIMEOUT;
        let exempt = self.exemptions.iter().any(|exemption| {
            exemption.node == session.node && exemption.from <= bound && exemption.to >= moment
        });
        !exempt && session.ended_at.is_none_or(|ended_at| ended_at > bound)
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
    check_all(&all, facts)
}

/// Checks the invariants for an SDK device, whose twin never changes. The SDK hands messages to several
/// threads at once, so their order cannot be seen.
pub(super) fn check_sdk(facts: &Facts<'_>) -> Findings {
    let all: [Invariant; 4] = [
        telemetry::check,
        message::check,
        method::check,
        refusal::check,
    ];
    check_all(&all, facts)
}

fn check_all(invariants: &[Invariant], facts: &Facts<'_>) -> Findings {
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
