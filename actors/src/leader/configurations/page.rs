//! Bounds the memory that one round of reconciliation holds.

use roost_model::{Identity, identity_key};
use roost_partition::DeployModules;

use super::Update;

/// The largest update of one twin. With the rest of its batch, it must fit into a log entry of 10 MiB.
pub(super) const MAX_UPDATE_BYTES: usize = 9 << 20;
/// A page is full once its updates have this size.
const PAGE_BYTES: usize = 4 << 20;
/// The maximum encoding overhead of a twin path, and of a configuration's status.
const PATH_OVERHEAD_BYTES: usize = 3;
const STATUS_OVERHEAD_BYTES: usize = 20;

/// The updates of one round.
#[derive(Default)]
pub(super) struct Page {
    pub(super) updates: Vec<Update>,
    /// The twins that were not examined, because the page was full.
    pub(super) deferred: Vec<Identity>,
    bytes: usize,
}

impl Page {
    /// Adds the result of `update`, or, if the page is full, defers the twin without calling `update`.
    pub(super) fn add(&mut self, identity: &Identity, update: impl FnOnce() -> Option<Update>) {
        if self.bytes >= PAGE_BYTES {
            self.deferred.push(identity.clone());
        } else if let Some(update) = update() {
            self.bytes += update.size();
            self.updates.push(update);
        }
    }
}

impl Update {
    /// Returns the approximate size of the update in a log entry.
    pub(super) fn size(&self) -> usize {
        let (patch, statuses) = &self.result;
        let paths = statuses.iter().flat_map(|one| &one.paths);
        let paths = paths.map(|path| path.len() + PATH_OVERHEAD_BYTES);
        let ids = statuses
            .iter()
            .map(|one| one.id.len() + STATUS_OVERHEAD_BYTES);
        let expected = self.expected.iter().map(|(one, _)| identity_key(one).len());
        patch.encoded_len()
            + self.deployment.as_ref().map_or(0, DeployModules::size_hint)
            + paths.chain(ids).chain(expected).sum::<usize>()
    }
}
