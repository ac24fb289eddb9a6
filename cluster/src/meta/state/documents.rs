//! The rules for the documents of hubs.

use std::sync::Arc;

use roost_model::document::{Ceilings, DocumentKey, StoredDocument};
use roost_model::{ETag, HubConfiguration, HubId};

use super::MetaState;
use crate::meta::outcome::{MetaOutcome, MetaRejection};

impl MetaState {
    /// One document of a hub.
    pub fn document(&self, hub: HubId, key: &DocumentKey) -> Option<&StoredDocument> {
        self.documents.get(&hub)?.get(key)
    }

    /// Stores or deletes a document and returns the hub's revision. A repeated command is a no-op.
    pub(super) fn change_document(
        &mut self,
        hub: HubId,
        key: DocumentKey,
        bytes: Option<Arc<[u8]>>,
        read: Option<ETag>,
    ) -> Result<MetaOutcome, MetaRejection> {
        let revision = self.settings_mut(hub)?.revision;
        let stored = self.document(hub, &key);
        if stored.map(|stored| &stored.bytes) == bytes.as_ref() {
            return Ok(MetaOutcome::Revised(revision));
        }
        if stored.map(|stored| stored.etag) != read {
            return Err(MetaRejection::PreconditionFailed);
        }
        let etag = ETag(revision + 1);
        self.set_document(hub, key, bytes.map(|bytes| StoredDocument { etag, bytes }))?;
        self.settings_mut(hub)?.revision = revision + 1;
        Ok(MetaOutcome::Revised(revision + 1))
    }

    /// Stores a document within the hub's budget, or deletes it. A hub without documents has no entry.
    pub(super) fn set_document(
        &mut self,
        hub: HubId,
        key: DocumentKey,
        document: Option<StoredDocument>,
    ) -> Result<(), MetaRejection> {
        let documents = Arc::make_mut(self.documents.entry(hub).or_default());
        let result = match document {
            Some(document) => documents.put(key, document, self.level),
            None => {
                documents.0.remove(&key);
                Ok(())
            }
        };
        if documents.0.is_empty() {
            self.documents.remove(&hub);
        }
        result
    }

    /// Refuses a configuration that raises a setting above its ceiling.
    pub(super) fn check_ceilings(
        &self,
        hub_id: HubId,
        after: &HubConfiguration,
    ) -> Result<(), MetaRejection> {
        let stored = self.document(hub_id, &DocumentKey::of::<Ceilings>(""));
        let ceilings = stored.and_then(|stored| stored.read::<Ceilings>().ok());
        let exceeded = ceilings
            .zip(self.hubs.get(&hub_id))
            .and_then(|(ceilings, hub)| ceilings.exceeded_by(&hub.settings.configuration, after));
        match exceeded {
            Some((setting, ceiling)) => Err(MetaRejection::AboveCeiling { setting, ceiling }),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use roost_model::Level;
    use roost_model::document::DocumentKind;
    use roost_model::limits::{MAX_DOCUMENT_BYTES, MAX_HUB_DOCUMENTS_BYTES};

    use super::*;
    use crate::meta::MetaCommand;
    use crate::meta::samples::{put_document, with_hubs};

    #[test]
    fn a_document_needs_a_matching_etag_and_is_deleted_with_its_hub() {
        let mut state = with_hubs(&[1, 1]);
        let hub = HubId(1);
        let mut put = |id, bytes, read: Option<u64>| {
            state.try_apply(put_document(hub, id, bytes, read.map(ETag)))
        };
        assert_eq!(put("a", Some(1), None), Ok(MetaOutcome::Revised(1)));
        assert_eq!(put("a", Some(1), None), Ok(MetaOutcome::Revised(1)));
        assert_eq!(
            put("a", Some(2), None),
            Err(MetaRejection::PreconditionFailed)
        );
        assert_eq!(put("b", Some(1), None), Ok(MetaOutcome::Revised(2)));
        assert_eq!(
            put("a", None, Some(2)),
            Err(MetaRejection::PreconditionFailed)
        );
        assert_eq!(put("a", None, Some(1)), Ok(MetaOutcome::Revised(3)));
        let ids = state.documents[&hub].of_kind(DocumentKind::Ceilings);
        assert_eq!(Vec::from_iter(ids.map(|(id, _)| id)), ["b"]);

        state.try_apply(MetaCommand::DeleteHub(hub)).unwrap();
        assert!(state.documents.is_empty());
    }

    #[test]
    fn each_hub_has_a_budget_of_its_own() {
        let mut state = with_hubs(&[1, 1]);
        let mut put = |hub, id: usize, bytes| {
            state.try_apply(put_document(HubId(hub), &id.to_string(), Some(bytes), None))
        };
        let too_large = MAX_DOCUMENT_BYTES + 1;
        assert_eq!(
            put(0, 0, too_large),
            Err(MetaRejection::DocumentTooLarge(too_large))
        );
        let fit = MAX_HUB_DOCUMENTS_BYTES / MAX_DOCUMENT_BYTES - 1;
        assert!((0..fit).all(|id| put(0, id, MAX_DOCUMENT_BYTES).is_ok()));
        let refused = put(0, fit, MAX_DOCUMENT_BYTES);
        assert!(matches!(refused, Err(MetaRejection::DocumentsTooLarge(_))));
        assert!(put(1, 0, MAX_DOCUMENT_BYTES).is_ok());

        // A reserved kind has a single document with an empty id. From level 7, it is accepted even if the budget is
        // full.
        for (level, fits) in [(Level::DOCUMENTS, false), (Level::V0_4, true)] {
            state.level = level;
            let ceilings = put_document(HubId(0), "", Some(MAX_DOCUMENT_BYTES), None);
            assert_eq!(state.try_apply(ceilings).is_ok(), fits);
        }
    }
}
