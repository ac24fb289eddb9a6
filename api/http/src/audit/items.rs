//! The identities that a bulk change affected, as the audit log lists them: `created: a b; deleted: c`.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use roost_actors::PutMode;
use roost_actors::client::BulkOperation;
use roost_model::Identity;

/// The size limit of one list, below the 2,048 bytes of details that the hub stores.
const MAX_LIST_BYTES: usize = 2000;
/// The maximum number of operations tracked at once. It is twice the number that an importer buffers for 128
/// partitions. An import exceeds it only if one partition lags far behind.
const MAX_PENDING: usize = 200_000;

/// The effect of an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Effect {
    Created,
    Updated,
    CreatedOrUpdated,
    TwinUpdated,
    KeysChanged,
    Deleted,
    /// The operation may or may not have been applied.
    Unconfirmed,
}

/// One identity or enrollment of a bulk change.
#[derive(Debug, Clone)]
pub(crate) struct ChangedItem {
    pub(crate) effect: Effect,
    pub(crate) id: String,
}

/// The operations of an import that are in flight, by line. Shared with the importer's failure hook.
#[derive(Debug, Clone, Default)]
pub(crate) struct PendingItems(Arc<Mutex<BTreeMap<(u64, Identity), Effect>>>);

impl Effect {
    fn of(operation: &BulkOperation) -> Self {
        match operation {
            BulkOperation::Put { mode, .. } => match mode {
                PutMode::Create => Self::Created,
                PutMode::Update => Self::Updated,
                PutMode::CreateOrUpdate => Self::CreatedOrUpdated,
            },
            BulkOperation::UpdateTwin { .. } => Self::TwinUpdated,
            BulkOperation::Delete { .. } => Self::Deleted,
        }
    }

    /// Returns the effect of an operation that failed with this error number. After a server error it is unconfirmed.
    pub(crate) fn of_failure(number: u32) -> Option<Self> {
        (number >= 500_000).then_some(Self::Unconfirmed)
    }

    fn label(self) -> &'static str {
        match self {
            Self::Created => "created",
            Self::Updated => "updated",
            Self::CreatedOrUpdated => "created or updated",
            Self::TwinUpdated => "twin updated",
            Self::KeysChanged => "keys changed",
            Self::Deleted => "deleted",
            Self::Unconfirmed => "unconfirmed",
        }
    }
}

impl ChangedItem {
    pub(crate) fn new(effect: Effect, identity: &Identity) -> Self {
        let id = identity.to_string();
        Self { effect, id }
    }

    pub(crate) fn of(operation: &BulkOperation) -> Self {
        Self::new(Effect::of(operation), operation.identity())
    }

    /// Returns the item to log after a failure with this error number, or `None` if nothing changed.
    pub(crate) fn after_failure(self, number: u32) -> Option<Self> {
        let effect = Effect::of_failure(number)?;
        Some(Self { effect, ..self })
    }
}

impl PendingItems {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<(u64, Identity), Effect>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Registers an operation before it is submitted.
    pub(crate) fn register(&self, line: u64, operation: &BulkOperation) {
        // A failure cannot be attributed to one of several operations on an identity in the same line.
        self.lock()
            .entry((line, operation.identity().clone()))
            .and_modify(|effect| *effect = Effect::Unconfirmed)
            .or_insert(Effect::of(operation));
    }

    /// Records that an operation failed. It stays listed as unconfirmed if it `may_be_applied`.
    pub(crate) fn fail(&self, line: u64, identity: &Identity, may_be_applied: bool) {
        let mut pending = self.lock();
        let key = (line, identity.clone());
        if pending.remove(&key) == Some(Effect::Unconfirmed) || may_be_applied {
            pending.insert(key, Effect::Unconfirmed);
        }
    }

    /// Removes and returns the operations up to line `done`. If more than [`MAX_PENDING`] would remain, the oldest of
    /// them are also returned, marked as unconfirmed.
    pub(crate) fn drain(&self, done: u64) -> Vec<ChangedItem> {
        let mut pending = self.lock();
        let excess = pending.len().saturating_sub(MAX_PENDING);
        let mut items = Vec::new();
        while let Some(first) = pending.first_entry()
            && (first.key().0 <= done || items.len() < excess)
        {
            let ((line, identity), effect) = first.remove_entry();
            let effect = if line <= done {
                effect
            } else {
                Effect::Unconfirmed
            };
            items.push(ChangedItem::new(effect, &identity));
        }
        items
    }
}

/// Formats the items in their order, as lists of at most [`MAX_LIST_BYTES`] each.
pub(super) fn lists(items: &[ChangedItem]) -> Vec<String> {
    let mut lists: Vec<String> = Vec::new();
    let mut previous = None;
    for item in items {
        let id = super::shortened(&item.id);
        let label = item.effect.label();
        let addition = if previous == Some(item.effect) {
            format!(" {id}")
        } else {
            format!("; {label}: {id}")
        };
        match lists.last_mut() {
            Some(list) if list.len() + addition.len() <= MAX_LIST_BYTES => list.push_str(&addition),
            _ => lists.push(format!("{label}: {id}")),
        }
        previous = Some(item.effect);
    }
    lists
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn items_are_split_into_size_limited_lists_without_loss() {
        let ids = Vec::from_iter((0..1000).map(|number| format!("lamp-{number}")));
        let effect = Effect::Deleted;
        let items = Vec::from_iter(ids.iter().cloned().map(|id| ChangedItem { effect, id }));
        let lists = lists(&items);
        assert!(lists.iter().all(|list| list.len() <= MAX_LIST_BYTES));
        let listed = lists
            .iter()
            .flat_map(|list| list.strip_prefix("deleted: ").unwrap().split(' '));
        assert_eq!(Vec::from_iter(listed), ids);
    }
}
