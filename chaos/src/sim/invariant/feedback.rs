//! A sender receives feedback for each message. Feedback is redelivered only until it is completed.

use std::collections::{BTreeMap, BTreeSet};

use super::messages::Facts;
use crate::sim::audit::Audit;
use crate::sim::history::{Call, End, Operation, Value};

pub(super) fn check(operations: &[Operation], audit: &Audit) -> Vec<String> {
    let facts = Facts::new(operations, &audit.doubts);
    let mut breaches = Vec::new();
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
    for (operation, end) in told(operations) {
        let message = end.message;
        if *known.entry(message).or_insert(end) != end {
            breaches.push(format!("message {message} came to an end twice"));
        }
        if !facts.can_end(message, end.status, operation.answered_at) {
            let status = end.status;
            breaches.push(format!("message {message} cannot have become {status:?}"));
        }
        if read
            .get(&message)
            .is_some_and(|read| read.precedes(operation))
        {
            breaches.push(format!(
                "the end of message {message} was told again after it had been read"
            ));
        }
    }
    let untold = untold(&facts, operations, audit);
    breaches
        .extend(untold.map(|message| format!("nobody was told what became of message {message}")));
    breaches
}

/// Every feedback record that was received, with the operation that received it.
fn told(operations: &[Operation]) -> impl Iterator<Item = (&Operation, End)> {
    operations.iter().flat_map(|operation| {
        let ends = match operation.value() {
            Some(Value::Feedback(ends)) => ends.as_slice(),
            _ => &[],
        };
        ends.iter().map(move |end| (operation, *end))
    })
}

/// Returns the finished messages that have no feedback yet.
pub(super) fn untold(
    facts: &Facts<'_>,
    operations: &[Operation],
    audit: &Audit,
) -> impl Iterator<Item = u64> {
    // Feedback that was dated ahead is held back until that time, and so is all feedback behind it.
    let is_held_up = facts.doubts.touch(0, u64::MAX);
    let told: BTreeSet<u64> = told(operations).map(|(_, end)| end.message).collect();
    facts.sent.iter().filter_map(move |(message, sent)| {
        let ended =
            sent.value().is_some() && !audit.waiting.contains(message) && !facts.may_be_gone(sent);
        (ended && !audit.is_deleted && !is_held_up && !told.contains(message)).then_some(*message)
    })
}

#[cfg(test)]
mod tests {
    use roost_model::{FeedbackStatus, Timestamp};

    use super::*;
    use crate::sim::history::Outcome;
    use crate::sim::invariant::testing::Story;

    /// A message that its device has completed.
    fn completed() -> Story {
        let story = Story::new();
        let device = || "d".to_owned();
        story.done(Call::Enqueue {
            device: device(),
            message: 1,
            expires_at: None,
        });
        let device = device();
        story.done(Call::Complete { device, message: 1 });
        story
    }

    fn receive_feedback(story: &Story, status: FeedbackStatus, at: u64) {
        let end = End {
            message: 1,
            status,
            at: Timestamp(at),
        };
        let open = story.begin(Call::ReceiveFeedback);
        open.end(Outcome::Done(Value::Feedback(vec![end])));
    }

    #[test]
    fn feedback_repeats_until_it_is_completed() {
        let story = completed();
        assert_eq!(story.breaches(check), 1, "he was not told");
        receive_feedback(&story, FeedbackStatus::Success, 1);
        receive_feedback(&story, FeedbackStatus::Success, 1);
        assert_eq!(story.breaches(check), 0);
        let messages = vec![1];
        story.done(Call::CompleteFeedback { messages });
        assert_eq!(story.breaches(check), 0);
        receive_feedback(&story, FeedbackStatus::Success, 1);
        assert_eq!(story.breaches(check), 1);
    }

    #[test]
    fn a_message_has_exactly_one_valid_final_status() {
        let story = completed();
        receive_feedback(&story, FeedbackStatus::Success, 1);
        receive_feedback(&story, FeedbackStatus::Success, 2);
        assert_eq!(story.breaches(check), 1, "it was completed twice");
        let story = completed();
        receive_feedback(&story, FeedbackStatus::Expired, 1);
        assert_eq!(story.breaches(check), 1, "it does not expire");
    }
}
