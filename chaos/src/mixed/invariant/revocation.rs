use tokio::time::Instant;

use super::takeover::stored;
use super::{Facts, Findings};
use crate::mixed::journal::Attempt;
use crate::mixed::ledger::Access;

/// Once it was acknowledged that a device is disabled, it can neither connect nor have anything acknowledged
/// until somebody enables it, and its session is cut.
pub(super) fn check(facts: &Facts<'_>, findings: &mut Findings) {
    let ledger = facts.ledger;
    let access = ledger.access.attempts();
    let visits = ledger.visits.all();
    for (index, visit) in visits.iter().enumerate() {
        if is_shut(&access, visit.asked, visit.since) {
            let what = format!("session {index} was granted to a device that is disabled");
            findings.broken.push(what);
        }
        let mut acked = visit
            .messages
            .iter()
            .filter_map(|(sent, acked)| Some((*sent, (*acked)?)));
        if acked.any(|(sent, acked)| is_shut(&access, sent, acked)) {
            let what = format!("a message of session {index} was acknowledged");
            findings
                .broken
                .push(format!("{what}, whose device was disabled"));
        }
    }
    for disabled in access.iter().filter(|one| shuts(one)) {
        let mut before = visits.iter().filter(|one| one.since < disabled.begun);
        // The guest has one at a time.
        let last = before.next_back();
        if let Some(visit) = last.filter(|visit| facts.outlives(visit, disabled.ended)) {
            let what = format!("a session at node {} was not cut", visit.node);
            findings
                .broken
                .push(format!("{what} when its device was disabled"));
        }
        findings.evidence.revocations += 1;
    }
    stored("visit", &visits, facts.visits, &mut findings.broken);
}

fn shuts(attempt: &Attempt<Access, ()>) -> bool {
    attempt.asked == Access::Disabled && attempt.acked().is_some()
}

/// Returns whether the device was certainly disabled from `begun` to `ended`: disabling was acknowledged before, and no
/// attempt to enable it had started.
fn is_shut(access: &[Attempt<Access, ()>], begun: Instant, ended: Instant) -> bool {
    let before = access.partition_point(|one| one.ended < begun);
    let Some(shut) = access[..before].iter().rposition(shuts) else {
        return false;
    };
    let since = access[shut + 1..].iter();
    let mut since = since.take_while(|one| one.begun < ended);
    !since.any(|one| one.asked == Access::Granted && !one.is_refused())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mixed::invariant::case::{Case, runs};
    use crate::mixed::journal::Outcome;

    /// Disabled from 1 s on, enabled at 2 s, as far as anybody knows; one session with one message.
    fn broken(since: u64, sent: u64, over: u64, enabled: Outcome<()>) -> Vec<String> {
        let case = Case::default();
        let access = &case.ledger.access;
        let note = |asked, at, outcome| {
            access.attempts().push(Attempt {
                asked,
                begun: case.at(at),
                ended: case.at(at + 10),
                outcome,
            })
        };
        note(Access::Disabled, 1000, Outcome::Acked(()));
        note(Access::Granted, 2000, enabled);
        let message = [(sent, Some(sent + 5))];
        *case.ledger.visits.all() = vec![case.session(since, &message, over)];
        let runs = runs(&[(0, 0)]);
        case.check(check, |facts| facts.visits = &runs)
    }

    #[test]
    fn a_device_works_until_it_is_disabled_and_from_when_it_may_be_enabled_again() {
        let unknown = || Outcome::Unknown("no answer".to_owned());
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
        assert!(lasting[0].contains("was not cut"));
    }
}
