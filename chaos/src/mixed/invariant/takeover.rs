use tokio::time::Instant;

use super::{Facts, Findings};
use crate::load::{Connection, Run, compare};
use crate::mixed::session::Session;

/// Checks that only an identity's newest session is valid. A replaced session is closed, its later messages are not
/// acknowledged, and messages are stored in session order.
pub(super) fn check(facts: &Facts<'_>, findings: &mut Findings) {
    let sessions = facts.ledger.takeover_sessions.all();
    let newer = sessions.iter().skip(1);
    for (index, (session, newer)) in sessions.iter().zip(newer).enumerate() {
        if let Some(number) = acked_after(session, newer.since) {
            let what = format!("message {number} of session {index} was acknowledged");
            findings
                .broken
                .push(format!("{what}, which a newer one had replaced"));
        }
        if facts.outlives(session, newer.since) {
            let node = session.node;
            let what = format!("session {index}, at node {node}, was not closed");
            findings.broken.push(format!("{what} when it was replaced"));
        }
        findings.evidence.takeovers += 1;
    }
    stored(
        "session",
        &sessions,
        facts.takeover_sessions,
        &mut findings.broken,
    );
}

/// Returns the index of the first acknowledged message that was sent after `moment`.
pub(super) fn acked_after(session: &Session, moment: Instant) -> Option<usize> {
    let mut messages = session.messages.iter();
    messages.position(|(sent, acked)| *sent > moment && acked.is_some())
}

/// Compares the sessions' stored messages with those that they sent.
pub(super) fn stored(what: &str, sessions: &[Session], runs: &[Run], broken: &mut Vec<String>) {
    let connections = sessions.iter().map(|session| Connection {
        node: session.node,
        since: session.since,
        first: 0,
        sent: session.messages.len() as u64,
        acked: session
            .messages
            .iter()
            .filter(|one| one.1.is_some())
            .count() as u64,
        broken: None,
    });
    let connections: Vec<Connection> = connections.collect();
    let mut found = Vec::new();
    // Every session numbers its messages from 0.
    compare(&connections, runs, &mut found);
    broken.extend(found.iter().map(|found| format!("{what}s: {found}")));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mixed::Exemption;
    use crate::mixed::invariant::case::{Fixture, runs};

    /// Returns the violations for two sessions, of which the later is granted after one second.
    fn broken(first: &[(u64, Option<u64>)], ended_at: u64, stored: &[(u64, usize)]) -> Vec<String> {
        let fixture = Fixture::default();
        *fixture.ledger.takeover_sessions.all() = vec![
            fixture.session(0, first, ended_at),
            fixture.session(1000, &[(1100, Some(1110))], 90_000),
        ];
        let runs = runs(stored);
        fixture.check(check, |facts| facts.takeover_sessions = &runs)
    }

    #[test]
    fn a_replaced_session_may_close_late_and_without_its_last_acknowledgement() {
        let first = [(100, Some(110)), (900, Some(1100)), (1050, None)];
        let stored = [(0, 0), (1, 0), (0, 1)];
        assert_eq!(broken(&first, 1200, &stored), [""; 0]);
    }

    #[test]
    fn two_simultaneously_active_sessions_are_reported() {
        let acked = broken(&[(1050, Some(1060))], 1200, &[(0, 0), (0, 1)]);
        assert!(acked[0].contains("message 0 of session 0 was acknowledged"));
        let uncut = broken(&[(100, Some(110))], 60_000, &[(0, 0), (0, 1)]);
        assert!(uncut[0].contains("was not closed"));
        let disorder = broken(&[(100, Some(110))], 1200, &[(0, 1), (0, 0)]);
        assert!(disorder[0].contains("of an older connection"));
    }

    #[test]
    fn a_session_at_a_faulty_node_is_exempt() {
        let fixture = Fixture::default();
        *fixture.ledger.takeover_sessions.all() = vec![
            fixture.session(0, &[], 60_000),
            fixture.session(1000, &[], 90_000),
        ];
        let exemption = |node| Exemption {
            node,
            from: fixture.at(500),
            to: fixture.at(59_000),
        };
        let exempt = |node| fixture.check(check, |facts| facts.exemptions = vec![exemption(node)]);
        assert_eq!(exempt(1), [""; 0]);
        assert_eq!(exempt(2).len(), 1);
    }
}
