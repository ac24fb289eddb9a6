use super::journal::{Connection, Journal};
use super::stored::{Run, Stored};

/// The result of comparing the event stream with the acknowledgements.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Findings {
    /// The number of acknowledged messages.
    pub acked: u64,
    /// The number of stored events.
    pub stored: u64,
    /// The number of messages that were stored twice. This is allowed if the first attempt was never acknowledged and
    /// the device resent the message on its next connection.
    pub sent_again: u64,
    /// A description of each violation.
    pub broken: Vec<String>,
}

/// Compares the devices' journals with all telemetry of the hub.
pub(crate) fn audit(journals: &[Journal], mut stored: Stored) -> Findings {
    let mut findings = Findings {
        stored: stored.events,
        ..Findings::default()
    };
    for journal in journals {
        let device = journal.device.as_str();
        let runs = stored.remove(device);
        findings.acked += journal.acked();
        let first_new = findings.broken.len();
        findings.sent_again += compare(&journal.connections, &runs, &mut findings.broken);
        for broken in &mut findings.broken[first_new..] {
            *broken = format!("{device}: {broken}");
        }
    }
    let unknown = stored.remaining_devices();
    let unknown = unknown.map(|device| format!("events of the unknown device {device}"));
    findings.broken.extend(unknown);
    findings.broken.extend(stored.unexpected);
    findings
}

/// Checks a device's events, in storage order, against its connections. Each connection must have stored a prefix of
/// what it sent that includes every acknowledged message.
///
/// Returns the number of messages that more than one connection stored.
pub(crate) fn compare(connections: &[Connection], stored: &[Run], broken: &mut Vec<String>) -> u64 {
    if !stored.is_sorted_by_key(|run| run.connection) {
        broken
            .push("events of an older connection are stored after those of a newer one".to_owned());
    }
    for (index, connection) in connections.iter().enumerate() {
        let mut runs = stored.iter().filter(|run| run.connection == index);
        let first = connection.first;
        let sent = connection.first + connection.sent;
        let end = match runs.next() {
            None => first,
            Some(run) if run.first == first && run.end <= sent => run.end,
            Some(run) => {
                let from = run.first;
                let to = run.end - 1;
                let what = format!("connection {index} stored {from} to {to}");
                broken.push(format!("{what}, and had sent {first}..{sent}"));
                continue;
            }
        };
        if let Some(run) = runs.next() {
            let next = run.first;
            broken.push(format!("connection {index} stored {next} instead of {end}"));
        }
        let acked = first + connection.acked;
        if end < acked {
            let last = acked - 1;
            broken.push(format!(
                "connection {index} lost acknowledged messages: {end} to {last}, or some of them"
            ));
        }
    }
    if stored.iter().any(|run| run.connection >= connections.len()) {
        broken.push("events of unknown connections".to_owned());
    }
    repeated(stored)
}

/// Counts duplicates, excluding each first occurrence.
fn repeated(stored: &[Run]) -> u64 {
    let mut runs = stored.to_vec();
    runs.sort_unstable_by_key(|run| run.first);
    let mut repeated = 0;
    let mut end = 0;
    for run in runs {
        repeated += end.min(run.end).saturating_sub(run.first);
        end = end.max(run.end);
    }
    repeated
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;

    use super::*;

    fn connection(first: u64, sent: u64, acked: u64) -> Connection {
        Connection {
            node: 1,
            since: Instant::now(),
            first,
            sent,
            acked,
            broken: None,
        }
    }

    /// Builds ranges from pairs of message number and connection index, given in storage order.
    fn runs(stored: &[(u64, usize)]) -> Vec<Run> {
        let mut runs = Vec::new();
        for (number, connection) in stored {
            Run::record(&mut runs, *connection, *number);
        }
        runs
    }

    fn broken(connections: &[Connection], stored: &[(u64, usize)]) -> Vec<String> {
        let mut broken = Vec::new();
        compare(connections, &runs(stored), &mut broken);
        broken
    }

    /// Sent 0 to 4, acknowledged 0 to 2; then 3 to 5 on a second connection, all acknowledged.
    fn two_connections() -> [Connection; 2] {
        [connection(0, 5, 3), connection(3, 3, 3)]
    }

    #[test]
    fn unacknowledged_messages_may_be_stored_again_after_a_reconnect() {
        for first in [3, 4, 5] {
            let mut stored: Vec<_> = (0..first).map(|number| (number, 0)).collect();
            stored.extend((3..6).map(|number| (number, 1)));
            let mut violations = Vec::new();
            let again = compare(&two_connections(), &runs(&stored), &mut violations);
            assert_eq!((again, violations), (first - 3, Vec::new()));
        }
    }

    #[test]
    fn a_missing_acknowledged_message_is_reported() {
        for (stored, lost) in [
            (&[(0, 0), (1, 0), (3, 1), (4, 1), (5, 1)][..], "2 to 2"),
            (&[(0, 0), (1, 0), (2, 0)], "3 to 5"),
            (&[(3, 1), (4, 1), (5, 1)], "0 to 2"),
        ] {
            let violations = broken(&two_connections(), stored);
            let expected = format!("lost acknowledged messages: {lost}");
            assert!(
                violations.iter().any(|text| text.contains(&expected)),
                "{violations:?}"
            );
        }
        let hole = [(0, 0), (2, 0), (3, 1), (4, 1), (5, 1)];
        assert!(!broken(&two_connections(), &hole).is_empty());
    }

    #[test]
    fn reordering_within_and_across_connections_is_reported() {
        let swapped = [(0, 0), (2, 0), (1, 0), (3, 1), (4, 1), (5, 1)];
        assert!(!broken(&two_connections(), &swapped).is_empty());
        let late = [(0, 0), (1, 0), (2, 0), (3, 1), (3, 0), (4, 1), (5, 1)];
        assert!(!broken(&two_connections(), &late).is_empty());
    }

    #[test]
    fn one_connection_must_not_store_a_message_twice() {
        let twice = [(0, 0), (1, 0), (2, 0), (2, 0), (3, 1), (4, 1), (5, 1)];
        assert!(!broken(&two_connections(), &twice).is_empty());
    }

    #[test]
    fn events_that_nobody_sent_are_reported() {
        assert!(!broken(&[connection(0, 1, 1)], &[(0, 0), (1, 0)]).is_empty());
        assert!(!broken(&[connection(0, 1, 1)], &[(0, 0), (1, 7)]).is_empty());
    }
}
