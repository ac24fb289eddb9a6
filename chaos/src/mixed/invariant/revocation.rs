use tokio::time::Instant;

use super::takeover::stored;
use super::{Facts, Findings};
use crate::mixed::journal::Attempt;
use crate::mixed::ledger::Access;

/// Checks that disabling a device takes effect as soon as the request is acknowledged. The device's session must be
/// closed, and until it is enabled again it can neither connect nor have messages acknowledged.
pub(super) fn check(facts: &Facts<'_>, findings: &mut Findings) {
    let ledger = facts.ledger;
    let access = ledger.access.attempts();
    let guest_sessions = ledger.guest_sessions.all();
    for (index, session) in guest_sessions.iter().enumerate() {
        if is_disabled(&access, session.requested_at, session.since) {
            let what = format!("session {index} was granted to a device that is disabled");
            findings.broken.push(what);
        }
        let mut acked = session
            .messages
            .iter()
            .filter_map(|(sent, acked)| Some((*sent, (*acked)?)));
        if acked.any(|(sent, acked)| is_disabled(&access, sent, acked)) {
            let what = format!("a message of session {index} was acknowledged");
            findings
                .broken
                .push(format!("{what}, whose device was disabled"));
        }
    }
    for disabled in access.iter().filter(|one| is_acked_disable(one)) {
        let mut before = guest_sessions
            .iter()
            .filter(|one| one.since < disabled.started_at);
        // The device has one session at a time, so only the last one can still be open.
        let last = before.next_back();
        if let Some(session) = last.filter(|session| facts.outlives(session, disabled.ended)) {
            let what = format!("a session at node {} was not closed", session.node);
            findings
                .broken
                .push(format!("{what} when its device was disabled"));
        }
        findings.evidence.revocations += 1;
    }
    stored(
        "visit",
        &guest_sessions,
        facts.guest_sessions,
        &mut findings.broken,
    );
}

fn is_acked_disable(attempt: &Attempt<Access, ()>) -> bool {
    attempt.request == Access::Disabled && attempt.acked().is_some()
}

/// Returns whether the device was certainly disabled from `started_at` to `ended`: disabling was acknowledged before,
/// and no attempt to enable it had started.
fn is_disabled(access: &[Attempt<Access, ()>], started_at: Instant, ended: Instant) -> bool {
    let before = access.partition_point(|one| one.ended < started_at);
    let Some(disabled_index) = access[..before].iter().rposition(is_acked_disable) else {
        return false;
    };
    let since = access[disabled_index + 1..].iter();
    let mut since = since.take_while(|one| one.started_at < ended);
    !since.any(|one| one.request == Access::Granted && !one.is_refused())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mixed::invariant::case::{Fixture, runs};
    use crate::mixed::journal::Outcome;

    /// Disabled from 1 s on, enabled at 2 s with the outcome `enabled`; one session with one message.
    fn broken(since: u64, sent: u64, ended_at: u64, enabled: Outcome<()>) -> Vec<String> {
        let fixture = Fixture::default();
        let access = &fixture.ledger.access;
        let record = |request, at, outcome| {
            access.attempts().push(Attempt {
                request,
                started_at: fixture.at(at),
                ended: fixture.at(at + 10),
                outcome,
            })
        };
        record(Access::Disabled, 1000, Outcome::Acked(()));
        record(Access::Granted, 2000, enabled);
        let message = [(sent, Some(sent + 5))];
        *fixture.ledger.guest_sessions.all() = vec![fixture.session(since, &message, ended_at)];
        let runs = runs(&[(0, 0)]);
        fixture.check(check, |facts| facts.guest_sessions = &runs)
    }

    #[test]
    fn a_device_works_until_it_is_disabled_and_from_when_it_may_be_enabled_again() {
        let unknown = || Outcome::Unknown("no response".to_owned());
        assert_eq!(broken(500, 900, 1100, Outcome::Acked(())), [""; 0]);
        assert_eq!(broken(500, 1005, 1100, Outcome::Acked(())), [""; 0]);
        assert_eq!(broken(2001, 2002, 90_000, unknown()), [""; 0]);
    }

    #[test]
    fn a_disabled_device_that_stays_active_is_reported() {
        let refused = || Outcome::Refused("412".to_owned());
        let message = broken(500, 1500, 1600, Outcome::Acked(()));
        assert!(message[0].contains("a message of session 0 was acknowledged"));
        let connected = broken(2500, 2600, 3000, refused());
        assert!(connected[0].contains("session 0 was granted"));
        let lasting = broken(500, 900, 60_000, Outcome::Acked(()));
        assert!(lasting[0].contains("was not closed"));
    }
}
