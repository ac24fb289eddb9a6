//! The reorder buffer for one session's desired-property changes.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;

/// Capacity for out-of-order changes. Any more are dropped, and fetched from the leader later.
const MAX_BUFFERED: usize = 32;

/// Orders a session's notifications by version and detects gaps.
#[derive(Debug, Default)]
pub(crate) struct DesiredFeed {
    /// The device's current version, or `None` while it is not subscribed.
    at: Option<u64>,
    /// Changes that wait for their predecessors to be forwarded.
    early: BTreeMap<u64, Bytes>,
    /// Changes from a catch-up. They are forwarded first, and replace the early ones up to their
    /// last version. Versions rise, and may skip.
    missed: VecDeque<(u64, Bytes)>,
    /// The highest version that is known to exist but was not buffered.
    lost: u64,
    /// Whether a catch-up is running.
    pub(crate) asking: bool,
}

impl DesiredFeed {
    /// `at` is the version of a session that is subscribed from its start.
    pub(crate) fn new(at: Option<u64>) -> Self {
        Self {
            at,
            ..Self::default()
        }
    }

    /// Starts the feed: the device has subscribed, and reads `version` or a later one.
    pub(crate) fn subscribed(&mut self, version: u64) {
        // Changes that arrived before the subscription's response belong to the subscription.
        let first = self
            .early
            .keys()
            .next()
            .map(|first| first.saturating_sub(1));
        self.at = Some(first.map_or(version, |first| first.min(version)));
    }

    /// The device is no longer subscribed.
    pub(crate) fn unsubscribed(&mut self) {
        self.at = None;
        self.early.clear();
        self.missed.clear();
        self.lost = 0;
    }

    /// The version that a subscribed device is at.
    pub(crate) fn version(&self) -> Option<u64> {
        self.at
    }

    /// Buffers a change, unless the device already has its version.
    pub(crate) fn change(&mut self, version: u64, patch: Bytes) {
        if self.at.is_some_and(|at| version <= at) {
            return;
        }
        self.early.insert(version, patch);
        if self.early.len() > MAX_BUFFERED
            && let Some((dropped, _)) = self.early.pop_last()
        {
            self.lost = self.lost.max(dropped);
        }
    }

    /// Adds the result of a catch-up. `more` means that it is incomplete.
    pub(crate) fn missed(&mut self, notices: Vec<(u64, Bytes)>, more: bool) {
        let last = |notices: Option<&(u64, Bytes)>| notices.map(|(version, _)| *version);
        let newest = last(notices.last());
        let known = last(self.missed.back());
        if more {
            let next = newest.max(self.at).map_or(0, |last| last.saturating_add(1));
            self.lost = self.lost.max(next);
        }
        if let Some(newest) = newest.filter(|newest| self.at.max(known) < Some(*newest))
            && self.at.is_some()
        {
            // The catch-up includes all changes up to `newest`.
            self.early.retain(|early, _| *early > newest);
            self.missed = notices.into();
        }
    }

    /// Forwards due changes until `push` refuses one, which stays due.
    pub(crate) fn advance(&mut self, mut push: impl FnMut(u64, Bytes) -> bool) {
        while let Some(at) = self.at
            && let Some((version, body)) = self.missed.front()
        {
            if *version > at {
                if !push(*version, body.clone()) {
                    return;
                }
                self.at = Some(*version);
            }
            self.missed.pop_front();
        }
        self.early.retain(|early, _| Some(*early) > self.at);
        while let Some(next) = self.at.map(|at| at.saturating_add(1))
            && let Some(patch) = self.early.remove(&next)
        {
            if !push(next, patch.clone()) {
                self.early.insert(next, patch);
                return;
            }
            self.at = Some(next);
        }
    }

    /// Returns whether a subscribed device is missing any known change.
    pub(crate) fn is_behind(&self) -> bool {
        let waits = !self.missed.is_empty() || !self.early.is_empty();
        self.at.is_some_and(|at| self.lost > at || waits)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn feed(at: u64) -> DesiredFeed {
        let mut feed = DesiredFeed::default();
        feed.subscribed(at);
        feed
    }

    fn body(text: &str) -> Bytes {
        Bytes::copy_from_slice(text.as_bytes())
    }

    fn due(feed: &mut DesiredFeed) -> Vec<u64> {
        let mut handed = Vec::new();
        feed.advance(|version, _| {
            handed.push(version);
            true
        });
        handed
    }

    #[test]
    fn changes_are_forwarded_once_in_version_order() {
        let mut feed = feed(4);
        for version in [6, 5, 6, 4, 8] {
            feed.change(version, body("x"));
        }
        assert_eq!(due(&mut feed), [5, 6]);
        assert!(feed.is_behind());
        feed.change(7, body("x"));
        assert_eq!(due(&mut feed), [7, 8]);
        assert!(!feed.is_behind());
    }

    /// The leader sends all properties, at this version.
    fn whole(feed: &mut DesiredFeed, version: u64) {
        feed.missed(vec![(version, body("all"))], false);
    }

    #[test]
    fn missed_changes_are_forwarded_one_by_one_and_none_twice() {
        let mut feed = feed(4);
        for version in [5, 7, 9] {
            feed.change(version, body("x"));
        }
        assert_eq!(due(&mut feed), [5]);
        let again = |version| (version, body("again"));
        feed.missed([5, 6, 7].map(again).into(), true);
        assert_eq!(due(&mut feed), [6, 7]);
        assert!(feed.is_behind(), "there is more");
        // Restoring a section may advance the version by more than one.
        feed.missed([8, 12].map(again).into(), false);
        assert_eq!(due(&mut feed), [8, 12]);
        assert!(!feed.is_behind());
    }

    #[test]
    fn a_snapshot_replaces_all_earlier_changes() {
        let mut feed = feed(4);
        for version in [6, 9] {
            feed.change(version, body("x"));
        }
        whole(&mut feed, 8);
        assert_eq!(due(&mut feed), [8, 9]);
        whole(&mut feed, 9);
        assert!(due(&mut feed).is_empty());
        assert!(!feed.is_behind());
    }

    #[test]
    fn a_change_before_the_subscriptions_answer_is_not_lost() {
        let mut feed = DesiredFeed::default();
        feed.change(6, body("x"));
        feed.change(7, body("x"));
        assert!(due(&mut feed).is_empty());
        feed.subscribed(7);
        assert_eq!(due(&mut feed), [6, 7]);
        feed.unsubscribed();
        feed.change(8, body("x"));
        assert!(due(&mut feed).is_empty());
        assert!(!feed.is_behind());
    }

    #[test]
    fn a_change_that_the_inbox_does_not_take_is_asked_for() {
        let mut feed = feed(1);
        feed.change(2, body("x"));
        feed.advance(|_, _| false);
        assert_eq!(feed.version(), Some(1));
        assert!(feed.is_behind());
        whole(&mut feed, 2);
        assert_eq!(due(&mut feed), [2]);
        assert!(!feed.is_behind());
    }

    #[test]
    fn a_snapshot_that_the_inbox_does_not_take_is_not_replaced_by_the_last_of_its_changes() {
        let mut feed = feed(0);
        whole(&mut feed, 2);
        feed.advance(|_, _| false);
        assert_eq!(feed.version(), Some(0));
        feed.change(2, body("x"));
        let mut handed = Vec::new();
        feed.advance(|version, body| {
            handed.push((version, body));
            true
        });
        assert_eq!(handed, [(2, body("all"))]);
        assert!(!feed.is_behind());
    }

    #[test]
    fn a_change_dropped_while_the_leader_is_asked_is_asked_for_again() {
        let mut feed = feed(100);
        // The leader had read 101 when the others came.
        for version in 102..142 {
            feed.change(version, body("x"));
        }
        feed.missed(vec![(101, body("x"))], false);
        assert_eq!(due(&mut feed).last(), Some(&133));
        assert!(feed.is_behind());
        whole(&mut feed, 141);
        assert_eq!(due(&mut feed), [141]);
        assert!(!feed.is_behind());
    }

    #[test]
    fn buffer_overflow_drops_changes_and_marks_the_feed_as_behind() {
        let mut feed = feed(0);
        for version in 2..100 {
            feed.change(version, body("x"));
        }
        assert_eq!(feed.early.len(), MAX_BUFFERED);
        assert!(feed.is_behind());
    }

    proptest! {
        #[test]
        fn forwarded_versions_increase_for_any_input(
            steps in prop::collection::vec((0u8..3, 1u64..20, any::<bool>()), 1..60)
        ) {
            let mut feed = feed(0);
            let mut last = 0;
            for (kind, version, room) in steps {
                match kind {
                    0 | 1 => feed.change(version, body("x")),
                    _ => whole(&mut feed, version),
                }
                let mut rising = true;
                feed.advance(|version, _| {
                    if room {
                        rising &= version > last;
                        last = version;
                    }
                    room
                });
                prop_assert!(rising);
                prop_assert_eq!(feed.version(), Some(last));
            }
        }
    }
}
