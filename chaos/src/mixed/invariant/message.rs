use std::collections::{BTreeMap, BTreeSet};

use super::{Facts, Findings};
use crate::mixed::journal::Outcome;
use crate::mixed::ledger::Delivery;
use crate::mixed::workload::feedback::{Batch, Record};

const SUCCESS: &str = "Success";

/// Checks that an acknowledged message is delivered and gets one feedback record, and that a refused message is not
/// delivered. A message whose outcome is unknown must have both a delivery and feedback, or neither.
pub(super) fn check(facts: &Facts<'_>, findings: &mut Findings) {
    let ledger = facts.ledger;
    let sent = ledger.sent.lock();
    let mut delivered: BTreeMap<&str, Vec<&Delivery>> = BTreeMap::new();
    for delivery in &sent.messages {
        delivered.entry(&delivery.id).or_default().push(delivery);
    }
    let feedback_by_message =
        feedback_by_message(ledger.device.as_str(), facts.batches, &mut findings.broken);
    let mut known = BTreeSet::new();
    for attempt in ledger.messages.attempts().iter() {
        let id = attempt.request.as_str();
        known.insert(id.to_owned());
        let received = delivered.get(id).map_or(0, Vec::len);
        let records = feedback_by_message
            .get(id)
            .map(Vec::as_slice)
            .unwrap_or_default();
        let broken = match &attempt.outcome {
            Outcome::Acked(_) if received == 0 => Some("was acknowledged but not delivered"),
            Outcome::Acked(_) if records.is_empty() => Some("was acknowledged but has no feedback"),
            Outcome::Refused(_) if received + records.len() > 0 => {
                Some("was refused but delivered")
            }
            Outcome::Unknown(_) if (received == 0) != records.is_empty() => {
                Some("has either a delivery or feedback, but not both")
            }
            _ => None,
        };
        let broken = broken.or((records.len() > 1).then_some("has two outcomes"));
        let failed = records.iter().any(|end| end.status != SUCCESS);
        if let Some(what) = broken.or(failed.then_some("was not completed")) {
            let outcome = &attempt.outcome;
            findings
                .broken
                .push(format!("message {id} {what}: {outcome:?}, {records:?}"));
        }
        findings.evidence.feedback += records.len() as u64;
        findings.evidence.redelivered += received.saturating_sub(1) as u64;
    }
    for id in delivered.keys().filter(|id| !known.contains(**id)) {
        findings
            .broken
            .push(format!("message {id} was delivered but never sent"));
    }
    let again = delivered
        .values()
        .filter(|all| twice_on_one_connection(all));
    findings.evidence.repeated += again.count() as u64;
}

/// Returns the distinct feedback outcomes of each message.
fn feedback_by_message(
    device: &str,
    batches: &[Batch],
    broken: &mut Vec<String>,
) -> BTreeMap<String, Vec<Record>> {
    let mut feedback_by_message: BTreeMap<String, Vec<Record>> = BTreeMap::new();
    let mut done = BTreeSet::new();
    for batch in batches {
        let matching = batch
            .records
            .iter()
            .filter(|record| record.device == device);
        let mut in_batch = BTreeSet::new();
        for record in matching {
            if done.contains(record) {
                broken.push(format!("{record:?} was redelivered after it was completed"));
            }
            if !in_batch.insert(record) {
                broken.push(format!("{record:?} appears in one batch twice"));
            }
            let records = feedback_by_message
                .entry(record.message.clone())
                .or_default();
            if !records.contains(record) {
                records.push(record.clone());
            }
        }
        if batch.completed {
            done.extend(in_batch);
        }
    }
    feedback_by_message
}

fn twice_on_one_connection(deliveries: &[&Delivery]) -> bool {
    let connections: BTreeSet<usize> = deliveries.iter().map(|one| one.connection).collect();
    connections.len() < deliveries.len()
}

/// Checks that the first delivery of an acknowledged message precedes that of every later message. A message of unknown
/// outcome may still be in flight when the next is accepted, so it may be delivered late.
pub(super) fn in_order(facts: &Facts<'_>, findings: &mut Findings) {
    let attempts = facts.ledger.messages.attempts();
    let deliveries = &facts.ledger.sent.lock().messages;
    let received: Vec<&str> = deliveries.iter().map(|one| one.id.as_str()).collect();
    let sent = attempts.iter().map(|one| {
        let acked = matches!(one.outcome, Outcome::Acked(_));
        (one.request.as_str(), acked)
    });
    if let Some((early, late)) = out_of_order(sent, &received) {
        let what = format!("message {early} came before {late} for the first time");
        findings.broken.push(what);
    }
}

/// Finds a message that overtook an earlier, acknowledged message, and returns both ids. `sent` yields each id and
/// whether it was acknowledged.
fn out_of_order<'a>(
    sent: impl Iterator<Item = (&'a str, bool)>,
    received: &[&'a str],
) -> Option<(&'a str, &'a str)> {
    let sent = sent.enumerate();
    let sent: BTreeMap<&str, (usize, bool)> = sent
        .map(|(index, (id, acked))| (id, (index, acked)))
        .collect();
    let mut seen = BTreeSet::new();
    let mut latest: Option<(usize, &str)> = None;
    for id in received.iter().copied().filter(|id| seen.insert(*id)) {
        let Some((index, acked)) = sent.get(id).copied() else {
            continue;
        };
        match latest {
            Some((before, early)) if before > index => {
                if acked {
                    return Some((early, id));
                }
            }
            _ => latest = Some((index, id)),
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(message: &str, at: &str) -> Record {
        Record {
            device: "d".to_owned(),
            message: message.to_owned(),
            status: SUCCESS.to_owned(),
            at: at.to_owned(),
        }
    }

    fn batch(records: &[(&str, &str)], completed: bool) -> Batch {
        let records = records.iter().map(|(message, at)| record(message, at));
        Batch {
            records: records.collect(),
            completed,
        }
    }

    #[test]
    fn feedback_is_redelivered_only_until_completed() {
        let mut broken = Vec::new();
        let again = [batch(&[("a", "1")], false), batch(&[("a", "1")], true)];
        let records = feedback_by_message("d", &again, &mut broken);
        assert_eq!((records["a"].len(), broken.len()), (1, 0));
        let completed = [batch(&[("a", "1")], true), batch(&[("a", "1")], true)];
        feedback_by_message("d", &completed, &mut broken);
        assert_eq!(broken.len(), 1);
        feedback_by_message("d", &[batch(&[("a", "1"), ("a", "1")], true)], &mut broken);
        assert_eq!(broken.len(), 2);
    }

    #[test]
    fn a_message_that_was_settled_twice_has_two_feedback_records() {
        let twice = [batch(&[("a", "1")], true), batch(&[("a", "2")], true)];
        let records = feedback_by_message("d", &twice, &mut Vec::new());
        assert_eq!(records["a"], [record("a", "1"), record("a", "2")]);
        assert!(feedback_by_message("e", &twice, &mut Vec::new()).is_empty());
    }

    #[test]
    fn only_a_message_of_unknown_outcome_may_be_overtaken() {
        let received = ["a", "c", "d", "b", "a"];
        let order =
            |acked: [bool; 4]| out_of_order(["a", "b", "c", "d"].into_iter().zip(acked), &received);
        assert_eq!(order([true; 4]), Some(("d", "b")));
        assert_eq!(order([true, false, true, true]), None);
        assert_eq!(order([false, true, false, false]), Some(("d", "b")));
    }

    #[test]
    fn a_message_that_comes_twice_on_one_connection_is_counted() {
        let delivery = |connection| Delivery {
            id: "a".to_owned(),
            connection,
        };
        let first = delivery(0);
        let second = delivery(1);
        assert!(!twice_on_one_connection(&[&first, &second]));
        assert!(twice_on_one_connection(&[&first, &second, &second]));
    }
}
