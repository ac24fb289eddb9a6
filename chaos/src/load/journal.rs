use std::sync::Arc;
use std::time::Duration;

use roost_model::DeviceId;
use tokio::time::Instant;

use super::flow::{Flow, MIN_RECORDED_WAIT, Wait};

/// A device's sent and acknowledged messages. Its size depends on connections and long waits, not on the message count.
///
/// Messages are numbered from 0, and acknowledged in order.
#[derive(Debug)]
pub(crate) struct Journal {
    pub(crate) device: DeviceId,
    pub(crate) connections: Vec<Connection>,
    /// The long waits for an acknowledgement, ordered by end time.
    pub(crate) waits: Vec<Wait>,
    pub(crate) begin: Instant,
    /// The number of acknowledgements in each second since `begin`.
    pub(crate) by_second: Vec<u32>,
    acked: u64,
    /// When the current wait for an acknowledgement began.
    waits_since: Option<Instant>,
    /// The write availability tracker. If the device's partition is known, all its devices share one tracker.
    pub(crate) flow: Arc<Flow>,
    /// Whether the device is registered with `flow` as awaiting an acknowledgement.
    awaits_ack: bool,
}

/// One connection of a device.
#[derive(Debug, Clone)]
pub(crate) struct Connection {
    /// The node at the other end.
    pub(crate) node: u64,
    pub(crate) since: Instant,
    /// The sequence number of the first message sent on this connection.
    pub(crate) first: u64,
    /// The number of messages sent on this connection. They are numbered consecutively.
    pub(crate) sent: u64,
    /// The number of messages acknowledged on this connection.
    pub(crate) acked: u64,
    /// When and why the connection broke, if it did.
    pub(crate) broken: Option<(Instant, String)>,
}

impl Journal {
    pub(crate) fn new(device: DeviceId) -> Self {
        Self {
            device,
            connections: Vec::new(),
            waits: Vec::new(),
            begin: Instant::now(),
            by_second: Vec::new(),
            acked: 0,
            waits_since: None,
            flow: Arc::default(),
            awaits_ack: false,
        }
    }

    /// Returns the number of acknowledged messages.
    pub(crate) fn acked(&self) -> u64 {
        self.acked
    }

    /// Records a new connection, which resumes at the first unacknowledged message.
    pub(crate) fn connected(&mut self, node: u64) {
        self.connections.push(Connection {
            node,
            since: Instant::now(),
            first: self.acked,
            sent: 0,
            acked: 0,
            broken: None,
        });
    }

    /// Records that the next message is being sent. Returns the message number and the connection index.
    pub(crate) fn record_send(&mut self) -> Option<(u64, usize)> {
        let number = self.connections.len().checked_sub(1)?;
        let connection = &mut self.connections[number];
        connection.sent += 1;
        let now = Instant::now();
        self.waits_since.get_or_insert(now);
        if !std::mem::replace(&mut self.awaits_ack, true) {
            self.flow.record_wait(now);
        }
        Some((connection.first + connection.sent - 1, number))
    }

    pub(crate) fn acknowledged(&mut self) {
        self.acknowledged_at(Instant::now());
    }

    fn acknowledged_at(&mut self, now: Instant) {
        self.acked += 1;
        let second = now.saturating_duration_since(self.begin).as_secs();
        let second = usize::try_from(second).unwrap_or_default();
        self.by_second
            .resize(self.by_second.len().max(second + 1), 0);
        self.by_second[second] += 1;
        let length = self.waits_since.map_or(Duration::ZERO, |since| now - since);
        if length >= MIN_RECORDED_WAIT {
            self.waits.push(Wait { until: now, length });
        }
        self.waits_since = None;
        if let Some(connection) = self.connections.last_mut() {
            connection.acked += 1;
            self.awaits_ack = connection.sent > connection.acked;
            self.waits_since = self.awaits_ack.then_some(now);
        }
        self.flow.acknowledged(now, self.awaits_ack);
    }

    /// Returns whether any sent message is still unacknowledged.
    pub(super) fn awaits_ack(&self) -> bool {
        self.awaits_ack
    }

    /// Records a disconnect. The wait counts from `due`, when the device next has a message to send.
    pub(crate) fn record_disconnect(&mut self, why: String, due: Instant) {
        let now = Instant::now();
        self.waits_since.get_or_insert(due.max(now));
        if let Some(connection) = self.connections.last_mut() {
            connection.broken = Some((now, why));
        }
    }

    /// Returns the longest wait that ended between `begin` and `end`.
    pub(crate) fn longest_wait(&self, begin: Instant, end: Instant) -> Duration {
        Wait::longest(&self.waits, begin, end)
    }

    /// Returns the node of the last connection that was opened at or before `moment`.
    pub(crate) fn node_at(&self, moment: Instant) -> Option<u64> {
        let count = self
            .connections
            .partition_point(|connection| connection.since <= moment);
        Some(self.connections[..count].last()?.node)
    }

    /// Describes the connections to nodes other than `victim` that broke between `begin` and `end`.
    pub(crate) fn dropped(&self, victim: Option<u64>, begin: Instant, end: Instant) -> Vec<String> {
        let others = self.connections.iter().filter(|c| Some(c.node) != victim);
        let breaks = others.filter_map(|connection| connection.broken.as_ref());
        let during = breaks.filter(|(at, _)| (begin..=end).contains(at));
        during
            .map(|(_, why)| format!("{}: {why}", self.device))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wait_starts_at_the_send_and_counts_in_the_period_where_it_ends() {
        let mut journal = Journal::new("d".parse().unwrap());
        journal.connected(1);
        journal.record_send();
        let zero = journal.waits_since.unwrap();
        let at = |millis| zero + Duration::from_millis(millis);
        journal.record_send();
        journal.acknowledged_at(at(10));
        // After this acknowledgement nothing is pending, so the idle time is not a wait.
        journal.acknowledged_at(at(400));
        journal.record_send();
        journal.waits_since = Some(at(1000));
        journal.acknowledged_at(at(1600));
        let longest = |begin, end| journal.longest_wait(at(begin), at(end)).as_millis();
        assert_eq!(longest(0, 9), 0);
        assert_eq!(longest(0, 500), 390);
        assert_eq!(longest(399, 2000), 600);
        assert_eq!(longest(401, 1599), 0);
        assert_eq!(
            (journal.acked(), journal.by_second.iter().sum::<u32>()),
            (3, 3)
        );
    }

    #[test]
    fn a_disconnected_device_waits_from_when_its_next_message_is_due() {
        let mut journal = Journal::new("d".parse().unwrap());
        journal.connected(1);
        journal.record_send();
        journal.acknowledged();
        let due = Instant::now() + Duration::from_secs(2);
        journal.record_disconnect("gone".to_owned(), due);
        journal.connected(2);
        journal.record_send();
        journal.acknowledged_at(due + Duration::from_secs(3));
        assert_eq!(journal.waits[0].length, Duration::from_secs(3));
    }
}
