//! The cleared alarms that a route worker has yet to send or repeat to the instances of an Alertmanager.

use std::collections::BTreeMap;
use std::time::Duration;

use roost_model::SequenceNumber;
use tokio::time::Instant;

use crate::node::sink::{ALERT_LIFETIME, AcceptingSince};

/// How long a cleared alarm is repeated. Source: Alertmanager's manual, "Alerts API", expectations from clients.
const REPEAT_TIME: Duration = Duration::from_secs(5 * 60);
/// The list exceeds this length by at most one page of events.
const MAX_CLEARED: usize = 1000;

/// An alarm's key and severity, which identify its alert.
pub(super) type AlertKey = (Vec<u8>, String);

#[derive(Debug)]
pub(super) struct ClearedAlarms<Event>(BTreeMap<AlertKey, Cleared<Event>>);

#[derive(Debug)]
struct Cleared<Event> {
    event: Event,
    sequence: SequenceNumber,
    listed_at: Instant,
    /// The instances that were sent the event in this round. Those whose value is still the same have accepted it.
    sent_to: Vec<AcceptingSince>,
    accepted_by: AcceptedBy,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum AcceptedBy {
    None,
    Some,
    All,
}

impl<Event> Cleared<Event> {
    fn count_accepted(&self, instances: &[AcceptingSince]) -> usize {
        let pairs = instances.iter().zip(&self.sent_to);
        pairs
            .filter(|(now, then)| now.is_some() && now == then)
            .count()
    }
}

impl<Event> Default for ClearedAlarms<Event> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<Event: Clone> ClearedAlarms<Event> {
    pub(super) fn insert(&mut self, key: AlertKey, sequence: SequenceNumber, event: Event) {
        let cleared = Cleared {
            event,
            sequence,
            listed_at: Instant::now(),
            sent_to: Vec::new(),
            accepted_by: AcceptedBy::None,
        };
        self.0.insert(key, cleared);
    }

    pub(super) fn remove(&mut self, key: &AlertKey) {
        self.0.remove(key);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Drops alarms beyond the limit. Returns `false` if too many remain that no instance has accepted.
    pub(super) fn trim(&mut self) -> bool {
        for dispensable in [AcceptedBy::All, AcceptedBy::Some] {
            let mut excess = self.0.len().saturating_sub(MAX_CLEARED);
            if excess > 0 {
                self.0.retain(|_, cleared| {
                    let is_dropped = excess > 0 && cleared.accepted_by == dispensable;
                    excess -= usize::from(is_dropped);
                    !is_dropped
                });
            }
        }
        self.0.len() <= MAX_CLEARED
    }

    /// Returns the first event that some instance has not accepted.
    pub(super) fn first_pending(&self) -> Option<SequenceNumber> {
        let pending = self
            .0
            .values()
            .filter(|cleared| cleared.accepted_by != AcceptedBy::All);
        pending.map(|cleared| cleared.sequence).min()
    }

    /// Returns how long the oldest alarm that no instance has accepted has waited.
    pub(super) fn longest_wait(&self) -> Option<Duration> {
        let held = self
            .0
            .values()
            .filter(|cleared| cleared.accepted_by == AcceptedBy::None);
        held.map(|cleared| cleared.listed_at.elapsed()).max()
    }

    /// Returns the events that one of the accepting `instances` has not had in this round.
    pub(super) fn due_for(&self, instances: &[AcceptingSince]) -> Vec<Event> {
        let accepting = instances.iter().flatten().count();
        let due = self
            .0
            .values()
            .filter(|cleared| cleared.count_accepted(instances) < accepting);
        due.map(|cleared| cleared.event.clone()).collect()
    }

    /// Records that all events that were due for `instances` have been sent.
    pub(super) fn record_sent(&mut self, instances: &[AcceptingSince]) {
        for cleared in self.0.values_mut() {
            cleared.sent_to.resize(instances.len(), None);
            for (sent_to, instance) in cleared.sent_to.iter_mut().zip(instances) {
                *sent_to = instance.or(*sent_to);
            }
        }
    }

    /// Records what the instances have accepted. Returns the number of events that were accepted for the first time.
    pub(super) fn record_accepted(&mut self, instances: &[AcceptingSince]) -> u64 {
        let mut delivered = 0;
        for cleared in self.0.values_mut() {
            let count = cleared.count_accepted(instances);
            if count > 0 && cleared.accepted_by == AcceptedBy::None {
                cleared.accepted_by = AcceptedBy::Some;
                delivered += 1;
            }
            if count > 0 && count == instances.len() {
                cleared.accepted_by = AcceptedBy::All;
            }
        }
        delivered
    }

    /// Drops the alarms that need no more repeats, and makes the others due.
    pub(super) fn end_round(&mut self) {
        self.0.retain(|_, cleared| {
            cleared.sent_to.clear();
            match cleared.accepted_by {
                AcceptedBy::None => true,
                AcceptedBy::Some => cleared.listed_at.elapsed() < ALERT_LIFETIME,
                AcceptedBy::All => cleared.listed_at.elapsed() < REPEAT_TIME,
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    fn list(count: usize) -> ClearedAlarms<u64> {
        let mut list = ClearedAlarms::default();
        for number in 0..count as u64 {
            list.insert(
                (Vec::new(), number.to_string()),
                SequenceNumber(number),
                number,
            );
        }
        list
    }

    #[tokio::test(start_paused = true)]
    async fn an_alarm_is_repeated_for_longer_while_an_instance_lacks_it() {
        let up = Some(Instant::now());
        for (instances, expected) in [([up, up], 5), ([up, None], 15), ([None, None], 60)] {
            let mut list = list(1);
            let mut minutes = 0;
            while minutes < 60 && !list.due_for(&[up, up]).is_empty() {
                list.record_sent(&instances);
                list.record_accepted(&instances);
                assert!(list.due_for(&instances).is_empty());
                assert_eq!(list.first_pending().is_some(), instances.contains(&None));
                advance(Duration::from_secs(60)).await;
                list.end_round();
                minutes += 1;
            }
            assert_eq!(minutes, expected);
        }
    }

    #[test]
    fn a_full_list_drops_only_alarms_that_an_instance_has_accepted() {
        let before = [Some(Instant::now())];
        let restarted = [Some(Instant::now() + REPEAT_TIME)];
        let mut list = list(MAX_CLEARED + 1);
        list.record_sent(&before);
        assert_eq!(list.record_accepted(&restarted), 0);
        assert!(!list.trim());

        list.record_sent(&restarted);
        assert_eq!(list.record_accepted(&restarted), MAX_CLEARED as u64 + 1);
        assert!(list.trim());
        assert_eq!(list.0.len(), MAX_CLEARED);
    }
}
