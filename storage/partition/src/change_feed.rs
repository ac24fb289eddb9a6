//! Tells a leader which identities have changed, so that it evaluates conditions for these alone.
//!
//! The feed is not persisted. A consumer starts with a full scan, and rescans if it falls too far behind.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use roost_model::Identity;

/// With more pending identities than this, a feed drops them all and reports an overflow.
const MAX_WAITING: usize = 65_536;

/// What has changed about an identity.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Change {
    /// It was created, or its twin or record changed.
    Document,
    /// Only its reported properties changed.
    Report,
    /// It has connected or subscribed.
    Session,
}

/// The identities that have changed since the feed was opened, each once. Dropping it closes it.
#[derive(Debug, Clone)]
pub struct ChangeFeed(Arc<Mutex<Waiting>>);

#[derive(Debug, Default)]
struct Waiting {
    with_sessions: bool,
    /// Whether each has only changed its reported properties.
    identities: BTreeMap<Identity, bool>,
    has_overflowed: bool,
}

/// The open feeds of one replica.
#[derive(Debug, Default)]
pub(crate) struct ChangeFeeds(Mutex<Vec<Weak<Mutex<Waiting>>>>);

impl ChangeFeed {
    /// Removes and returns up to `limit` identities, whose changes are already visible to readers.
    pub fn take(&self, limit: usize) -> Vec<Identity> {
        self.take_classified(limit).into_keys().collect()
    }

    /// Like [`ChangeFeed::take`], and maps each identity to whether only its reported properties have changed.
    pub fn take_classified(&self, limit: usize) -> BTreeMap<Identity, bool> {
        let mut waiting = self.0.lock();
        std::iter::from_fn(|| waiting.identities.pop_first())
            .take(limit)
            .collect()
    }

    /// Returns whether changes were dropped since the last call.
    pub fn take_overflow(&self) -> bool {
        std::mem::take(&mut self.0.lock().has_overflowed)
    }
}

impl ChangeFeeds {
    pub(crate) fn open(&self, with_sessions: bool) -> ChangeFeed {
        let waiting = Arc::new(Mutex::new(Waiting {
            with_sessions,
            ..Waiting::default()
        }));
        self.0.lock().push(Arc::downgrade(&waiting));
        ChangeFeed(waiting)
    }

    /// Notifies the open feeds. Must be called after the changes are written.
    pub(crate) fn publish(&self, changes: &[(Identity, Change)]) {
        if changes.is_empty() {
            return;
        }
        self.0.lock().retain(|feed| {
            let Some(feed) = feed.upgrade() else {
                return false;
            };
            let waiting = &mut *feed.lock();
            for (identity, change) in changes {
                if waiting.with_sessions || *change != Change::Session {
                    let is_report = waiting.identities.entry(identity.clone()).or_insert(true);
                    *is_report &= *change == Change::Report;
                }
            }
            if waiting.identities.len() > MAX_WAITING {
                waiting.identities = BTreeMap::new();
                waiting.has_overflowed = true;
            }
            true
        });
    }
}
