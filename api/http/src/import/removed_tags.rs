//! Collects the paths of the tags that an import removes, and the warnings about those that it merges.
//!
//! An operation reports only whether it failed, so the twin is read before the line is submitted.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use roost_actors::client::HubClient;
use roost_model::Identity;
use roost_model::twin::{SINCE_TAG, SectionChange};
use serde_json::Value;

use super::similar_tags::SimilarTags;

/// Further paths are reported as one `…`.
const MAX_PATHS: usize = 100;
/// Further lines are assumed to succeed.
const MAX_PENDING: usize = 200_000;

/// A set of paths, with one bit for each index of `State::paths`.
pub(super) type PathSet = u128;

/// The removed tags. Shared with the importer's failure hook.
#[derive(Debug, Clone, Default)]
pub(super) struct RemovedTags(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    paths: Vec<String>,
    /// What the unfinished operations remove, by line.
    pending: BTreeMap<(u64, Identity), PathSet>,
    removed: PathSet,
    similar: SimilarTags,
}

impl RemovedTags {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the stored tags that a replacement lacks, or `None` for a merge, or if the twin cannot be read.
    pub(super) async fn find(
        &self,
        hub: &HubClient,
        change: Option<(&Identity, &SectionChange)>,
    ) -> Option<PathSet> {
        let (identity, change @ (SectionChange::Replace(tags) | SectionChange::Merge(tags))) =
            change?
        else {
            return None;
        };
        let stored = hub.twin(identity).await.ok()?;
        let mut old = serde_json::to_value(stored.twin.view().tags).ok()?;
        if !identity.is_module() {
            // No import removes it.
            old.as_object_mut()?.remove(SINCE_TAG);
        }
        let new = serde_json::to_value(tags.view()).ok()?;
        if matches!(change, SectionChange::Merge(_)) {
            self.state().similar.check("", &old, &new);
            return None;
        }
        Some(self.state().missing("", &old, &new))
    }

    pub(super) fn warnings(&self) -> Vec<String> {
        self.state().similar.to_vec()
    }

    /// Registers an operation before it is submitted.
    pub(super) fn register(&self, line: u64, identity: &Identity, paths: PathSet) {
        let mut state = self.state();
        if state.pending.len() >= MAX_PENDING {
            state.removed |= paths;
        } else if paths & !state.removed != 0 {
            *state.pending.entry((line, identity.clone())).or_default() |= paths;
        }
    }

    /// Forgets an operation that failed.
    pub(super) fn cancel(&self, line: u64, identity: &Identity) {
        self.state().pending.remove(&(line, identity.clone()));
    }

    /// Returns the paths that the lines up to `done` have removed.
    pub(super) fn up_to(&self, done: u64) -> Vec<String> {
        let mut state = self.state();
        while let Some(first) = state.pending.first_entry()
            && first.key().0 <= done
        {
            let paths = first.remove();
            state.removed |= paths;
        }
        let paths = state.paths.iter().enumerate();
        let removed = paths.filter(|(index, _)| (state.removed >> *index) & 1 == 1);
        removed.map(|(_, path)| path.clone()).collect()
    }
}

impl State {
    fn missing(&mut self, prefix: &str, old: &Value, new: &Value) -> PathSet {
        let mut paths = 0;
        for (key, value) in old.as_object().into_iter().flatten() {
            if value.as_object().is_some_and(|inner| !inner.is_empty()) {
                paths |= self.missing(&format!("{prefix}{key}."), value, &new[key]);
            } else if new[key].is_null() {
                paths |= 1_u128 << self.index_of(format!("{prefix:.80}{key:.80}"));
            }
        }
        paths
    }

    fn index_of(&mut self, path: String) -> usize {
        if let Some(index) = self.paths.iter().position(|known| *known == path) {
            return index;
        }
        match self.paths.len() {
            0..MAX_PATHS => self.paths.push(path),
            MAX_PATHS => self.paths.push("…".to_owned()),
            _ => {}
        }
        self.paths.len() - 1
    }
}
