//! The reorder buffer for one session's desired-property changes.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;

/// Capacity for out-of-order changes. Any more are dropped, and fetched from the leader later.
const MAX_BUFFERED: usize = 32;

/// Orders a session's notifications by version and detects gaps.
#[derive(Debug, Default)]
pub(crate) struct DesiredFeed {
    /// The device's current version, or `None` while it is not subscribed.
    current: Option<u64>,
    /// Changes that wait for their predecessors to be forwarded.
    buffered: BTreeMap<u64, Bytes>,
    /// Missed changes that a catch-up request fetched from the leader. They are forwarded first, and replace the
    /// buffered ones up to their last version. Their versions increase, but may have gaps.
    missed: VecDeque<(u64, Bytes)>,
    /// The highest version that is known to exist but was not buffered.
    highest_dropped: u64,
    /// Whether a catch-up is running.
    pub(crate) is_catching_up: bool,
}

impl DesiredFeed {
    /// Creates a feed. `current` is the desired properties' version if the session starts out subscribed.
    pub(crate) fn new(current: Option<u64>) -> Self {
        Self {
            current,
            ..Self::default()
        }
    }

    /// Starts the feed: the device has subscribed, and reads `version` or a later one.
    pub(crate) fn subscribed(&mut self, version: u64) {
        // Changes that arrived before the subscription's response belong to the subscription.
        let first = self
            .buffered
            .keys()
            .next()
            .map(|first| first.saturating_sub(1));
        self.current = Some(first.map_or(version, |first| first.min(version)));
    }

    /// Resets the feed after the device has unsubscribed.
    pub(crate) fn unsubscribed(&mut self) {
        self.current = None;
        self.buffered.clear();
        self.missed.clear();
        self.highest_dropped = 0;
    }

    /// The version that a subscribed device is at.
    pub(crate) fn version(&self) -> Option<u64> {
        self.current
    }

    /// Buffers a change, unless the device already has its version.
    pub(crate) fn change(&mut self, version: u64, patch: Bytes) {
        if self.current.is_some_and(|current| version <= current) {
            return;
        }
        self.buffered.insert(version, patch);
        if self.buffered.len() > MAX_BUFFERED
            && let Some((dropped, _)) = self.buffered.pop_last()
        {
            self.highest_dropped = self.highest_dropped.max(dropped);
        }
    }

    /// Adds the result of a catch-up. `more` means that it is incomplete.
    pub(crate) fn missed(&mut self, notices: Vec<(u64, Bytes)>, more: bool) {
        let last = |notices: Option<&(u64, Bytes)>| notices.map(|(version, _)| *version);
        let newest = last(notices.last());
        let newest_queued = last(self.missed.back());
        if more {
            let next = newest
                .max(self.current)
                .map_or(0, |last| last.saturating_add(1));
            self.highest_dropped = self.highest_dropped.max(next);
        }
        if let Some(newest) =
            newest.filter(|newest| self.current.max(newest_queued) < Some(*newest))
            && self.current.is_some()
        {
            // The catch-up includes all changes up to `newest`.
            self.buffered.retain(|buffered, _| *buffered > newest);
            self.missed = notices.into();
        }
    }

    /// Forwards changes in version order until `push` refuses one, which stays buffered.
    pub(crate) fn advance(&mut self, mut push: impl FnMut(u64, Bytes) -> bool) {
        while let Some(current) = self.current
            && let Some((version, body)) = self.missed.front()
        {
            if *version > current {
                if !push(*version, body.clone()) {
                    return;
                }
                self.current = Some(*version);
            }
            self.missed.pop_front();
        }
        self.buffered
            .retain(|buffered, _| Some(*buffered) > self.current);
        while let Some(next) = self.current.map(|current| current.saturating_add(1))
            && let Some(patch) = self.buffered.remove(&next)
        {
            if !push(next, patch.clone()) {
                self.buffered.insert(next, patch);
                return;
            }
            self.current = Some(next);
        }
    }

    /// Returns whether a subscribed device is missing any known change.
    pub(crate) fn is_behind(&self) -> bool {
        let has_pending = !self.missed.is_empty() || !self.buffered.is_empty();
        self.current
            .is_some_and(|current| self.highest_dropped > current || has_pending)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn feed(current: u64) -> DesiredFeed {
        let mut feed = DesiredFeed::default();
        feed.subscribed(current);
        feed
    }

    fn body(text: &str) -> Bytes {
        Bytes::copy_from_slice(text.as_bytes())
    }

    fn drain_ready(feed: &mut DesiredFeed) -> Vec<u64> {
        let mut forwarded = Vec::new();
        feed.advance(|version, _| {
            forwarded.push(version);
            true
        });
        forwarded
    }

    #[test]
    fn changes_are_forwarded_once_in_version_order() {
        let mut feed = feed(4);
        for version in [6, 5, 6, 4, 8] {
            feed.change(version, body("x"));
        }
        assert_eq!(drain_ready(&mut feed), [5, 6]);
        assert!(feed.is_behind());
        feed.change(7, body("x"));
        assert_eq!(drain_ready(&mut feed), [7, 8]);
        assert!(!feed.is_behind());
    }

    /// Simulates a catch-up that contains all properties at `version`.
    fn send_snapshot(feed: &mut DesiredFeed, version: u64) {
        feed.missed(vec![(version, body("all"))], false);
    }

    #[test]
    fn missed_changes_are_forwarded_one_by_one_and_none_twice() {
        let mut feed = feed(4);
        for version in [5, 7, 9] {
            feed.change(version, body("x"));
        }
        assert_eq!(drain_ready(&mut feed), [5]);
        let again = |version| (version, body("again"));
        feed.missed([5, 6, 7].map(again).into(), true);
        assert_eq!(drain_ready(&mut feed), [6, 7]);
        assert!(feed.is_behind(), "the catch-up was incomplete");
        // Restoring a section may advance the version by more than one.
        feed.missed([8, 12].map(again).into(), false);
        assert_eq!(drain_ready(&mut feed), [8, 12]);
        assert!(!feed.is_behind());
    }

    #[test]
    fn a_snapshot_replaces_all_earlier_changes() {
        let mut feed = feed(4);
        for version in [6, 9] {
            feed.change(version, body("x"));
        }
        send_snapshot(&mut feed, 8);
        assert_eq!(drain_ready(&mut feed), [8, 9]);
        send_snapshot(&mut feed, 9);
        assert!(drain_ready(&mut feed).is_empty());
        assert!(!feed.is_behind());
    }

    #[test]
    fn a_change_before_the_subscriptions_answer_is_not_lost() {
        let mut feed = DesiredFeed::default();
        feed.change(6, body("x"));
        feed.change(7, body("x"));
        assert!(drain_ready(&mut feed).is_empty());
        feed.subscribed(7);
        assert_eq!(drain_ready(&mut feed), [6, 7]);
        feed.unsubscribed();
        feed.change(8, body("x"));
        assert!(drain_ready(&mut feed).is_empty());
        assert!(!feed.is_behind());
    }

    #[test]
    fn a_change_refused_by_the_inbox_is_fetched_again() {
        let mut feed = feed(1);
        feed.change(2, body("x"));
        feed.advance(|_, _| false);
        assert_eq!(feed.version(), Some(1));
        assert!(feed.is_behind());
        send_snapshot(&mut feed, 2);
        assert_eq!(drain_ready(&mut feed), [2]);
        assert!(!feed.is_behind());
    }

    #[test]
    fn a_pending_snapshot_is_not_replaced_by_a_patch_of_the_same_version() {
        let mut feed = feed(0);
        send_snapshot(&mut feed, 2);
        feed.advance(|_, _| false);
        assert_eq!(feed.version(), Some(0));
        feed.change(2, body("x"));
        let mut forwarded = Vec::new();
        feed.advance(|version, body| {
            forwarded.push((version, body));
            true
        });
        assert_eq!(forwarded, [(2, body("all"))]);
        assert!(!feed.is_behind());
    }

    #[test]
    fn a_change_dropped_during_a_catch_up_is_fetched_again() {
        let mut feed = feed(100);
        // These changes arrive while the catch-up for version 101 is in flight.
        for version in 102..142 {
            feed.change(version, body("x"));
        }
        feed.missed(vec![(101, body("x"))], false);
        assert_eq!(drain_ready(&mut feed).last(), Some(&133));
        assert!(feed.is_behind());
        send_snapshot(&mut feed, 141);
        assert_eq!(drain_ready(&mut feed), [141]);
        assert!(!feed.is_behind());
    }

    #[test]
    fn buffer_overflow_drops_changes_and_marks_the_feed_as_behind() {
        let mut feed = feed(0);
        for version in 2..100 {
            feed.change(version, body("x"));
        }
        assert_eq!(feed.buffered.len(), MAX_BUFFERED);
        assert!(feed.is_behind());
    }

    proptest! {
        #[test]
        fn forwarded_versions_increase_for_any_input(
            steps in prop::collection::vec((0u8..3, 1u64..20, any::<bool>()), 1..60)
        ) {
            let mut feed = feed(0);
            let mut last = 0;
            for (kind, version, has_capacity) in steps {
                match kind {
                    0 | 1 => feed.change(version, body("x")),
                    _ => send_snapshot(&mut feed, version),
                }
                let mut is_increasing = true;
                feed.advance(|version, _| {
                    if has_capacity {
                        is_increasing &= version > last;
                        last = version;
                    }
                    has_capacity
                });
                prop_assert!(is_increasing);
                prop_assert_eq!(feed.version(), Some(last));
            }
        }
    }
}
