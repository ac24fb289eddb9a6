//! A sender receives feedback for each message. Feedback is redelivered only until it is completed.

use std::collections::{BTreeMap, BTreeSet};

use super::messages::Facts;
use crate::audit::Audit;
use crate::history::{Call, End, Operation, Value};

pub(super) fn check(operations: &[Operation], audit: &Audit) -> Vec<String> {
    let facts = Facts::new(operations, &audit.uncertain_periods);
    let mut violations = Vec::new();
    let mut known: BTreeMap<u64, End> = BTreeMap::new();
    let mut read: BTreeMap<u64, &Operation> = BTreeMap::new();
    for operation in operations {
        if let (Call::CompleteFeedback { messages }, Some(_)) = (&operation.call, operation.value())
        {
            for message in messages {
                read.entry(*message).or_insert(operation);
            }
        }
    }
    for (operation, end) in received(operations) {
        let message = end.message;
        if *known.entry(message).or_insert(end) != end {
            violations.push(format!("message {message} has two outcomes"));
        }
        if !facts.can_end(message, end.status, operation.answered_at) {
            let status = end.status;
            violations.push(format!("message {message} cannot have become {status:?}"));
        }
        if read
            .get(&message)
            .is_some_and(|read| read.precedes(operation))
        {
            violations.push(format!(
                "feedback for message {message} was redelivered after it had been read"
            ));
        }
    }
    let missing_feedback = missing_feedback(&facts, operations, audit);
    violations.extend(missing_feedback.map(|message| format!("no feedback for message {message}")));
    violations
}

/// Every feedback record that was received, with the operation that received it.
fn received(operations: &[Operation]) -> impl Iterator<Item = (&Operation, End)> {
    operations.iter().flat_map(|operation| {
        let ends = match operation.value() {
            Some(Value::Feedback(ends)) => ends.as_slice(),
            _ => &[],
        };
        ends.iter().map(move |end| (operation, *end))
    })
}

/// Returns the finished messages that have no feedback yet.
pub(super) fn missing_feedback(
    facts: &Facts<'_>,
    operations: &[Operation],
    audit: &Audit,
) -> impl Iterator<Item = u64> {
    // A wrong clock can give feedback a future timestamp, which holds it and all later feedback back until that time.
    let is_held_up = facts.uncertain_periods.overlaps(0, u64::MAX);
    let received: BTreeSet<u64> = received(operations).map(|(_, end)| end.message).collect();
    facts.sent.iter().filter_map(move |(message, sent)| {
        let ended =
            sent.value().is_some() && !audit.waiting.contains(message) && !facts.may_be_gone(sent);
        (ended && !audit.is_deleted && !is_held_up && !received.contains(message))
            .then_some(*message)
    })
}

#[cfg(test)]
mod tests {
    use roost_model::{FeedbackStatus, Timestamp};

    use super::*;
    use crate::history::Outcome;
    use crate::invariant::testing::Fixture;

    /// A message that its device has completed.
    fn completed() -> Fixture {
        let fixture = Fixture::new();
        let device = || "d".to_owned();
        fixture.done(Call::Enqueue {
            device: device(),
            message: 1,
            expires_at: None,
        });
        let device = device();
        fixture.done(Call::Complete { device, message: 1 });
        fixture
    }

    fn receive_feedback(fixture: &Fixture, status: FeedbackStatus, at: u64) {
        let end = End {
            message: 1,
            status,
            at: Timestamp(at),
        };
        let open = fixture.begin(Call::ReceiveFeedback);
        open.end(Outcome::Done(Value::Feedback(vec![end])));
    }

    #[test]
    fn feedback_repeats_until_it_is_completed() {
        let fixture = completed();
        assert_eq!(fixture.violations(check), 1, "feedback is missing");
        receive_feedback(&fixture, FeedbackStatus::Success, 1);
        receive_feedback(&fixture, FeedbackStatus::Success, 1);
        assert_eq!(fixture.violations(check), 0);
        let messages = vec![1];
        fixture.done(Call::CompleteFeedback { messages });
        assert_eq!(fixture.violations(check), 0);
        receive_feedback(&fixture, FeedbackStatus::Success, 1);
        assert_eq!(fixture.violations(check), 1);
    }

    #[test]
    fn a_message_has_exactly_one_valid_final_status() {
        let fixture = completed();
        receive_feedback(&fixture, FeedbackStatus::Success, 1);
        receive_feedback(&fixture, FeedbackStatus::Success, 2);
        assert_eq!(fixture.violations(check), 1, "it was completed twice");
        let fixture = completed();
        receive_feedback(&fixture, FeedbackStatus::Expired, 1);
        assert_eq!(fixture.violations(check), 1, "it does not expire");
    }
}
