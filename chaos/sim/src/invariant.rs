//! The invariants of a run, one per file. Each checks a hub's history against the recovered cluster's final state,
//! and returns the violations.

mod credentials;
mod dates;
mod durable;
mod exclusion;
mod feedback;
mod fence;
mod forced;
mod groups;
mod isolation;
mod messages;
mod methods;
mod notices;
mod offsets;
mod order;
mod queue;
mod registers;
mod replicas;
mod retention;
mod revocation;
mod routes;
mod sessions;
mod sites;
#[cfg(test)]
mod testing;
mod upgrade;

use roost_model::HubId;

use super::audit::Audit;
use super::history::{Operation, Record};
use super::world::World;
use messages::Facts;

pub(super) use exclusion::{Claim, check as check_exclusion};
pub(super) use forced::{ForcedFailover, check as check_forced_failover};
pub(super) use isolation::{check_meta, leftovers};
pub(super) use offsets::{check as check_offsets, stored_events};
pub(super) use queue::check as check_queues;
pub(super) use replicas::{are_in_sync as replicas_are_in_sync, check as check_replicas};
pub(super) use sites::difference as difference_of_sites;

/// An invariant check that returns its violations.
type Check = fn(&[Operation], &Audit) -> Vec<String>;

const CHECKS: &[(&str, Check)] = &[
    (
        "acknowledged events are stored exactly once",
        durable::check,
    ),
    (
        "events are in the order in which they were sent",
        order::check,
    ),
    (
        "the newest session of a device is the only one",
        sessions::check,
    ),
    ("registers are linearizable", registers::check),
    ("messages are delivered at least once", messages::check),
    ("senders get feedback for every message", feedback::check),
    ("twin notifications are in version order", notices::check),
    ("a method is performed once at most", methods::check),
    ("a disabled or deleted device stays out", revocation::check),
    ("proposals for a stale term are rejected", fence::check),
    ("events stay until they are old", retention::check),
    ("routed events arrive or are dead-lettered", routes::check),
    ("events carry their arrival time", dates::check),
    ("credentials are valid until expiry", credentials::check),
    (
        "an upgrade is finished only when all nodes support it",
        upgrade::check,
    ),
];

const GROUPS: &str = "consumer groups and checkpoints are stored";
const ISOLATION: &str = "no hub sees anything of another";
/// The names of the invariants that are checked while the simulation runs.
const TIME: &str = "cluster time is correct while most clocks are";
const ORDER_OF_DATES: &str = "dates of events never go back";

/// Returns whether every finished message has produced feedback.
pub(super) fn is_feedback_complete(operations: &[Operation], audit: &Audit) -> bool {
    let facts = Facts::new(operations, &audit.uncertain_periods);
    feedback::missing_feedback(&facts, operations, audit)
        .next()
        .is_none()
}

/// Checks all client-visible invariants of one hub and returns the violations.
pub(super) fn check_hub(hub: HubId, operations: &[Operation], audit: &Audit) -> Vec<String> {
    let found = CHECKS
        .iter()
        .map(|(promise, check)| (*promise, check(operations, audit)));
    let mut violations = Vec::new();
    for (promise, found) in found.chain([(ISOLATION, isolation::check(hub, operations, audit))]) {
        violations.extend(found.iter().map(|what| format!("{promise}: {what}")));
    }
    violations
}

/// Returns the acknowledged consumer groups and checkpoints that are lost, as violations.
pub(super) fn check_groups(records: &[Record], audit: &Audit) -> Vec<String> {
    let lost = groups::check(records, audit);
    lost.iter()
        .map(|what| format!("{GROUPS}: {what}"))
        .collect()
}

/// Returns the violations of the invariants about cluster time and event timestamps.
pub(super) fn check_time(world: &World) -> Vec<String> {
    let mut violations = Vec::new();
    let describe = |promise, what: &String| format!("{promise}: {what}");
    let time = world.timekeeping.violations().iter();
    violations.extend(time.map(|what| describe(TIME, what)));
    let dates = world.streams.violations();
    violations.extend(dates.map(|what| describe(ORDER_OF_DATES, what)));
    violations
}
