//! The invariants of a run, one promise per file. Each looks at a hub's whole history and at what the healed cluster
//! says in the end, and names every violation that it finds.

mod credentials;
mod dates;
mod durable;
mod feedback;
mod fence;
mod isolation;
mod messages;
mod methods;
mod notices;
mod order;
mod registers;
mod replicas;
mod retention;
mod revocation;
mod routes;
mod sessions;
#[cfg(test)]
mod testing;
mod upgrade;

use roost_model::UnitId;

use super::audit::Audit;
use super::history::Operation;
use super::world::World;
use messages::Facts;

pub(super) use isolation::{check_meta, leftovers};
pub(super) use replicas::{are_level as replicas_are_level, check as check_replicas};

/// An invariant check that returns its violations.
type Check = fn(&[Operation], &Audit) -> Vec<String>;

const CHECKS: &[(&str, Check)] = &[
    ("what was acknowledged is stored, once", durable::check),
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
    ("senders are told what became of messages", feedback::check),
    (
        "changes are told in the order of their versions",
        notices::check,
    ),
    ("a method is performed once at most", methods::check),
    ("a disabled or deleted device stays out", revocation::check),
    (
        "what was decided in one term is not written in another",
        fence::check,
    ),
    ("events stay until they are old", retention::check),
    ("routed events arrive or are dead-lettered", routes::check),
    ("events are dated when they come", dates::check),
    ("credentials count until they run out", credentials::check),
    (
        "an upgrade is finished when all nodes know it",
        upgrade::check,
    ),
];

const ISOLATION: &str = "no hub sees anything of another";
/// Promises that the world checks while it runs.
const TIME: &str = "nodes know the time while most clocks are right";
const ORDER_OF_DATES: &str = "dates of events never go back";

/// Returns whether every finished message has produced feedback.
pub(super) fn is_feedback_complete(operations: &[Operation], audit: &Audit) -> bool {
    let facts = Facts::new(operations, &audit.doubts);
    feedback::untold(&facts, operations, audit).next().is_none()
}

/// Every violation of a promise to the clients of one hub.
pub(super) fn check_hub(hub: UnitId, operations: &[Operation], audit: &Audit) -> Vec<String> {
    let found = CHECKS
        .iter()
        .map(|(promise, check)| (*promise, check(operations, audit)));
    let mut breaches = Vec::new();
    for (promise, found) in found.chain([(ISOLATION, isolation::check(hub, operations, audit))]) {
        breaches.extend(found.iter().map(|what| format!("{promise}: {what}")));
    }
    breaches
}

/// Every violation of a promise about the cluster's time.
pub(super) fn check_time(world: &World) -> Vec<String> {
    let mut breaches = Vec::new();
    let told = |promise, what: &String| format!("{promise}: {what}");
    let time = world.timekeeping.breaches().iter();
    breaches.extend(time.map(|what| told(TIME, what)));
    let dates = world.streams.breaches();
    breaches.extend(dates.map(|what| told(ORDER_OF_DATES, what)));
    breaches
}
