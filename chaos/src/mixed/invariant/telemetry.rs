use super::{Facts, Findings};
use crate::load::Run;

/// Checks the telemetry of an SDK that resends unacknowledged messages, on a new connection or the same one:
/// every acknowledged message is stored at least once, and its first copy precedes all later messages.
pub(super) fn check(facts: &Facts<'_>, findings: &mut Findings) {
    let attempts = facts.ledger.telemetry.attempts();
    let acked: Vec<bool> = attempts.iter().map(|one| one.acked().is_some()).collect();
    findings
        .broken
        .extend(first_missing(&acked, facts.telemetry));
    findings.evidence.sdk_messages += acked.iter().filter(|acked| **acked).count() as u64;
}

/// Describes the first message that is missing, out of order or was never sent. `acked` has one entry per sent message.
fn first_missing(acked: &[bool], stored: &[Run]) -> Option<String> {
    let number = |number: u64| usize::try_from(number).unwrap_or(usize::MAX);
    let mut next = 0;
    for run in stored {
        let first = number(run.first);
        let end = number(run.end);
        if end > acked.len() {
            return Some(format!("message {} was stored but never sent", end - 1));
        }
        if let Some(passed) = (next..first).find(|number| acked[*number]) {
            return Some(format!(
                "message {passed} was acknowledged and is not stored before message {first}"
            ));
        }
        next = next.max(end);
    }
    let lost = (next..acked.len()).find(|number| acked[*number])?;
    Some(format!("message {lost} was acknowledged and is not stored"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mixed::invariant::case::runs;

    /// Messages 0 to 4 were sent, and all but 2 acknowledged.
    fn missing(stored: &[u64]) -> Option<String> {
        let stored: Vec<_> = stored.iter().map(|number| (*number, 0)).collect();
        first_missing(&[true, true, false, true, true], &runs(&stored))
    }

    #[test]
    fn duplicates_and_late_or_lost_unacknowledged_messages_are_allowed() {
        for fine in [&[0, 1, 2, 3, 4][..], &[0, 1, 3, 4], &[0, 0, 1, 3, 2, 3, 4]] {
            assert_eq!(missing(fine), None);
        }
    }

    #[test]
    fn a_lost_or_late_acknowledged_message_is_reported() {
        for broken in [
            &[0, 1, 2, 3][..],
            &[0, 2, 3, 4],
            &[1, 0, 2, 3, 4],
            &[0, 1, 2, 3, 4, 5],
        ] {
            assert!(missing(broken).is_some(), "{broken:?}");
        }
    }
}
