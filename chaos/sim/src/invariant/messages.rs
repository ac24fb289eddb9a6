//! An accepted message is delivered, queued or dead-lettered. It is never delivered after its completion was
//! acknowledged, nor to a device that was deleted and registered again.

use std::collections::{BTreeMap, BTreeSet};

use roost_model::{ConnectionEpoch, FeedbackStatus};

use crate::audit::Audit;
use crate::clock::date;
use crate::history::{Access, Call, Operation, Outcome, Value};
use crate::timekeeping::{TOLERANCE, UncertainPeriods};

/// The outcomes of messages, as their senders and receivers saw them.
pub(super) struct Facts<'a> {
    /// Messages that may have been accepted, by number.
    pub(super) sent: BTreeMap<u64, &'a Operation>,
    completed: BTreeMap<u64, &'a Operation>,
    /// Messages that may have been completed.
    settled: BTreeSet<u64>,
    /// Device deletions that may have taken effect.
    deleted: Vec<(&'a str, &'a Operation)>,
    sessions: BTreeMap<(&'a str, ConnectionEpoch), &'a Operation>,
    pub(super) uncertain_periods: &'a UncertainPeriods,
}

pub(super) fn check(operations: &[Operation], audit: &Audit) -> Vec<String> {
    let facts = Facts::new(operations, &audit.uncertain_periods);
    let mut violations = Vec::new();
    let mut delivered = BTreeSet::new();
    for operation in operations {
        let (device, message, request) = match (&operation.call, operation.value()) {
            (Call::Receive { device }, Some(Value::Message(Some(message)))) => {
                (device, *message, operation)
            }
            (
                Call::Deliver {
                    device,
                    epoch,
                    message,
                },
                _,
            ) => {
                // The message may have been in flight since the session began.
                let session = facts.sessions.get(&(device.as_str(), *epoch));
                (device, *message, *session.unwrap_or(&operation))
            }
            _ => continue,
        };
        delivered.insert(message);
        let wrong = facts.delivery_violation(device, message, request);
        violations
            .extend(wrong.map(|why| format!("message {message} was given to {device}, {why}")));
    }
    let kept = |message| audit.waiting.contains(message) || audit.dead_letters.contains(message);
    for (message, sent) in &facts.sent {
        let is_present = delivered.contains(message) || kept(message);
        if sent.value().is_some() && !is_present && !audit.is_deleted && !facts.may_be_gone(sent) {
            violations.push(format!("message {message} is lost: {}", sent.call));
        }
        if kept(message) && facts.completed.contains_key(message) {
            violations.push(format!(
                "message {message} was completed but is still queued"
            ));
        }
    }
    violations
}

// === impl Facts ===

impl<'a> Facts<'a> {
    pub(super) fn new(
        operations: &'a [Operation],
        uncertain_periods: &'a UncertainPeriods,
    ) -> Facts<'a> {
        let mut facts = Facts {
            sent: BTreeMap::new(),
            completed: BTreeMap::new(),
            settled: BTreeSet::new(),
            deleted: Vec::new(),
            sessions: BTreeMap::new(),
            uncertain_periods,
        };
        for operation in operations {
            match (&operation.call, &operation.outcome) {
                (_, Outcome::Refused(_)) => {}
                (Call::Enqueue { message, .. }, _) => {
                    facts.sent.insert(*message, operation);
                }
                (Call::Complete { message, .. }, outcome) => {
                    facts.settled.insert(*message);
                    if matches!(outcome, Outcome::Done(_)) {
                        // Keep the first completion: no later request may receive the message.
                        facts.completed.entry(*message).or_insert(operation);
                    }
                }
                (Call::Admit { device, access }, _) if *access == Access::Deleted => {
                    facts.deleted.push((device, operation));
                }
                (Call::Attach { device, .. }, Outcome::Done(Value::Session(epoch))) => {
                    facts.sessions.insert((device, *epoch), operation);
                }
                _ => {}
            }
        }
        facts
    }

    /// Returns why delivering `message` to `device` in response to `request` is a violation, if it is one.
    fn delivery_violation(
        &self,
        device: &str,
        message: u64,
        request: &Operation,
    ) -> Option<&'static str> {
        let sent = self.sent.get(&message);
        let Some(sent) = sent.filter(|sent| device_of(sent) == Some(device)) else {
            return Some("although it was not the recipient");
        };
        let completed = self.completed.get(&message);
        if completed.is_some_and(|completed| completed.precedes(request)) {
            return Some("although it had been completed");
        }
        let mut deleted = self.deleted.iter().filter(|(whose, _)| *whose == device);
        let between = |deleted: &Operation| {
            deleted.value().is_some() && sent.precedes(deleted) && deleted.precedes(request)
        };
        let is_another = sent.value().is_some() && deleted.any(|(_, deleted)| between(deleted));
        is_another.then_some("although it was for a deleted device of that id")
    }

    /// Whether a message may have reached `status` by the simulated time `by`, in milliseconds.
    pub(super) fn can_end(&self, message: u64, status: FeedbackStatus, by: u64) -> bool {
        let Some(sent) = self.sent.get(&message) else {
            return false;
        };
        match status {
            FeedbackStatus::Success => self.settled.contains(&message),
            FeedbackStatus::Expired => {
                let expires_at = match &sent.call {
                    Call::Enqueue { expires_at, .. } => *expires_at,
                    _ => None,
                };
                let is_over = expires_at.is_some_and(|at| at <= date(by + TOLERANCE));
                is_over || self.uncertain_periods.overlaps(sent.asked_at, by)
            }
            // Receivers abandon some messages, so any message may reach the delivery limit.
            FeedbackStatus::DeliveryCountExceeded => true,
            FeedbackStatus::Rejected | FeedbackStatus::Purged => false,
        }
    }

    /// Returns whether a message may vanish silently: its device may have been deleted after the send, possibly by a
    /// late call of unknown outcome. Any message may expire while the cluster's time is uncertain.
    pub(super) fn may_be_gone(&self, sent: &Operation) -> bool {
        if self.uncertain_periods.overlaps(sent.asked_at, u64::MAX) {
            return true;
        }
        let later = |deleted: &Operation| deleted.value().is_none() || !deleted.precedes(sent);
        let mut deleted = self.deleted.iter();
        deleted.any(|(device, deleted)| device_of(sent) == Some(device) && later(deleted))
    }
}

fn device_of(sent: &Operation) -> Option<&str> {
    match &sent.call {
        Call::Enqueue { device, .. } => Some(device),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariant::testing::Fixture;

    fn enqueue(fixture: &Fixture, message: u64) {
        fixture.done(Call::Enqueue {
            device: "d".to_owned(),
            message,
            expires_at: None,
        });
    }

    fn deliver(fixture: &Fixture, device: &str, epoch: u64, message: u64) {
        fixture.done(Call::Deliver {
            device: device.to_owned(),
            epoch: ConnectionEpoch(epoch),
            message,
        });
    }

    fn complete(fixture: &Fixture, message: u64) {
        let device = "d".to_owned();
        fixture.done(Call::Complete { device, message });
    }

    fn admit(fixture: &Fixture, access: Access) {
        let device = "d".to_owned();
        fixture.done(Call::Admit { device, access });
    }

    #[test]
    fn losing_an_accepted_message_is_a_violation() {
        let fixture = Fixture::new();
        enqueue(&fixture, 1);
        assert_eq!(fixture.violations(check), 1);
        fixture.attach("d", 1);
        deliver(&fixture, "d", 1, 1);
        assert_eq!(fixture.violations(check), 0);
        enqueue(&fixture, 2);
        admit(&fixture, Access::Deleted);
        assert_eq!(fixture.violations(check), 0, "it went with its device");
    }

    #[test]
    fn a_message_is_pushed_to_its_own_device() {
        let fixture = Fixture::new();
        enqueue(&fixture, 1);
        fixture.attach("e", 1);
        deliver(&fixture, "e", 1, 1);
        assert_eq!(fixture.violations(check), 1);
    }

    #[test]
    fn a_completed_message_is_not_delivered_to_a_later_session() {
        let fixture = Fixture::new();
        enqueue(&fixture, 1);
        fixture.attach("d", 1);
        complete(&fixture, 1);
        // This delivery may have been in flight when the message was completed.
        deliver(&fixture, "d", 1, 1);
        assert_eq!(fixture.violations(check), 0);
        fixture.attach("d", 2);
        deliver(&fixture, "d", 2, 1);
        assert_eq!(fixture.violations(check), 1);
    }

    #[test]
    fn a_recreated_device_gets_no_earlier_messages() {
        let fixture = Fixture::new();
        enqueue(&fixture, 1);
        admit(&fixture, Access::Deleted);
        admit(&fixture, Access::Granted);
        enqueue(&fixture, 2);
        fixture.attach("d", 1);
        deliver(&fixture, "d", 1, 2);
        assert_eq!(fixture.violations(check), 0);
        deliver(&fixture, "d", 1, 1);
        assert_eq!(fixture.violations(check), 1);
    }
}
