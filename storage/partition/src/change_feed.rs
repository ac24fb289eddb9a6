//! Tracks changed identities, so that the leader evaluates conditions only for those.
//!
//! The feed is not persisted. A consumer starts with a full scan, and rescans if it falls too far behind.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use roost_model::Identity;

/// With more pending identities than this, a feed drops them all and reports an overflow.
const MAX_PENDING: usize = 65_536;

/// The kind of change to an identity.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Change {
    /// It was created, or its twin or record changed.
    Document,
    /// Only its reported properties changed.
    Report,
    /// It has connected or subscribed.
    Session,
    /// A message, a timer or a request has raised or cleared one of its alarms on values.
    AlarmEvaluated,
    /// A request, or a change of the device or the rule, has cleared one of its alarms on values.
    AlarmCleared,
}

/// The identities that have changed since the feed was opened, each once. The feed closes on drop.
#[derive(Debug, Clone)]
pub struct ChangeFeed(Arc<Mutex<Pending>>);

#[derive(Debug, Default)]
struct Pending {
    /// The kind of change that the feed follows besides those to documents.
    extra: Option<Change>,
    /// Maps each identity to whether only its reported properties changed.
    identities: BTreeMap<Identity, bool>,
    has_overflowed: bool,
}

/// The open feeds of one replica.
#[derive(Debug, Default)]
pub(crate) struct ChangeFeeds(Mutex<Vec<Weak<Mutex<Pending>>>>);

impl ChangeFeed {
    /// Removes and returns up to `limit` identities, whose changes are already visible to readers.
    pub fn take(&self, limit: usize) -> Vec<Identity> {
        self.take_classified(limit).into_keys().collect()
    }

    /// Like [`ChangeFeed::take`], and maps each identity to whether only its reported properties have changed.
    pub fn take_classified(&self, limit: usize) -> BTreeMap<Identity, bool> {
        let mut pending = self.0.lock();
        std::iter::from_fn(|| pending.identities.pop_first())
            .take(limit)
            .collect()
    }

    /// Returns whether changes were dropped since the last call.
    pub fn take_overflow(&self) -> bool {
        std::mem::take(&mut self.0.lock().has_overflowed)
    }
}

impl ChangeFeeds {
    pub(crate) fn open(&self, extra: Option<Change>) -> ChangeFeed {
        let pending = Arc::new(Mutex::new(Pending {
            extra,
            ..Pending::default()
        }));
        self.0.lock().push(Arc::downgrade(&pending));
        ChangeFeed(pending)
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
            let pending = &mut *feed.lock();
            for (identity, change) in changes {
                if matches!(change, Change::Document | Change::Report)
                    || pending.extra == Some(*change)
                {
                    let is_report = pending.identities.entry(identity.clone()).or_insert(true);
                    *is_report &= *change == Change::Report;
                }
            }
            if pending.identities.len() > MAX_PENDING {
                pending.identities = BTreeMap::new();
                pending.has_overflowed = true;
            }
            true
        });
    }
}
