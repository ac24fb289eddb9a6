//! Counts the identities that got generated keys because their lines had none. The devices do not have these keys yet.
//!
//! An existing identity keeps its keys, but an operation reports only whether it failed. So each create-or-update is
//! preceded by a probe: a twin update whose precondition never holds. The probe's error shows whether the identity
//! exists.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use roost_actors::PutMode;
use roost_actors::client::BulkOperation;
use roost_model::{ErrorCode, Identity, Precondition};
use roost_service::ImportProgress;

/// The state of the identities whose lines have no keys. Shared with the importer's failure hook.
#[derive(Debug, Clone, Default)]
pub(super) struct NewKeys(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    /// The unfinished operations, by line.
    pending: BTreeMap<(u64, Identity), Existence>,
    /// The number of completed probes. The hub counts each as a failure.
    completed_probes: u64,
    /// The number of identities that got generated keys.
    generated: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Existence {
    Probing,
    /// The identity does not exist, so it gets keys unless the operation fails.
    Missing,
}

impl NewKeys {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the probe to send before `operation`, if it needs one.
    pub(super) fn probe(&self, line: u64, operation: &BulkOperation) -> Option<BulkOperation> {
        let BulkOperation::Put { draft, mode, .. } = operation else {
            return None;
        };
        if draft.authentication.is_some() || *mode == PutMode::Update {
            return None;
        }
        let identity = draft.identity.clone();
        let is_new = *mode == PutMode::Create;
        let existence = if is_new {
            Existence::Missing
        } else {
            Existence::Probing
        };
        self.state()
            .pending
            .insert((line, identity.clone()), existence);
        (!is_new).then_some(BulkOperation::UpdateTwin {
            identity,
            precondition: Precondition::Never,
            tags: None,
            desired: None,
        })
    }

    /// Records a failure for an identity. Returns whether it was the expected failure of a probe.
    pub(super) fn record_failure(&self, line: u64, identity: &Identity, code: ErrorCode) -> bool {
        let mut state = self.state();
        let key = (line, identity.clone());
        match state.pending.remove(&key) {
            Some(Existence::Probing) => {
                state.completed_probes += 1;
                if matches!(code, ErrorCode::DeviceNotFound | ErrorCode::ModuleNotFound) {
                    state.pending.insert(key, Existence::Missing);
                }
                true
            }
            Some(Existence::Missing) | None => false,
        }
    }

    /// Returns the progress excluding probes, and the number of identities with generated keys.
    pub(super) fn count(&self, progress: ImportProgress) -> (ImportProgress, u64) {
        let mut state = self.state();
        while let Some(first) = state.pending.first_entry()
            && first.key().0 <= progress.line
        {
            let existence = first.remove();
            state.generated += u64::from(existence == Existence::Missing);
        }
        let failed = progress.failed.saturating_sub(state.completed_probes);
        (ImportProgress { failed, ..progress }, state.generated)
    }
}

#[cfg(test)]
mod tests {
    use roost_actors::client::IdentityDraft;

    use super::*;

    fn put(id: &str, mode: PutMode) -> BulkOperation {
        BulkOperation::Put {
            draft: Box::new(IdentityDraft::new(id.parse().unwrap())),
            mode,
            precondition: Precondition::None,
            twin: None,
        }
    }

    fn progress(line: u64, failed: u64) -> ImportProgress {
        let succeeded = 0;
        ImportProgress {
            line,
            succeeded,
            failed,
        }
    }

    #[test]
    fn only_created_identities_count_as_having_new_keys() {
        let keys = NewKeys::default();
        let record_failure =
            |line, id: &str, code| keys.record_failure(line, &id.parse().unwrap(), code);
        for (line, id) in [(1, "new"), (2, "there"), (3, "refused")] {
            let probe = keys.probe(line, &put(id, PutMode::CreateOrUpdate));
            assert_eq!(probe.unwrap().identity().to_string(), id);
        }
        assert!(keys.probe(4, &put("made", PutMode::Create)).is_none());
        assert!(keys.probe(5, &put("old", PutMode::Update)).is_none());

        assert!(record_failure(1, "new", ErrorCode::DeviceNotFound));
        assert!(record_failure(2, "there", ErrorCode::PreconditionFailed));
        assert!(record_failure(3, "refused", ErrorCode::DeviceNotFound));
        assert!(!record_failure(3, "refused", ErrorCode::TooManyDevices));

        assert_eq!(keys.count(progress(1, 4)), (progress(1, 1), 1));
        assert_eq!(keys.count(progress(5, 4)), (progress(5, 1), 2));
    }
}
