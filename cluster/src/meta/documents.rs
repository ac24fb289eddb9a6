//! A hub's documents (typed records in the meta state), and the budget that limits their total size.

use std::collections::BTreeMap;

use bincode::{Decode, Encode};
use roost_model::document::{Document, DocumentKey, DocumentKind, RestoreGrace, StoredDocument};
use roost_model::limits::MAX_HUB_DOCUMENTS_BYTES;
use roost_model::lineage::{GlobalHubId, HubLineage};
use roost_model::quota::Quota;
use roost_model::{ETag, Level, codec};

use super::outcome::MetaRejection;

/// Fixed cost charged per document, so that the budget also limits empty documents.
const OVERHEAD_BYTES: usize = 128;

/// The documents of one hub.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct Documents(pub(super) BTreeMap<DocumentKey, StoredDocument>);

impl Documents {
    /// Stores a document, regardless of the budget.
    pub(crate) fn insert(&mut self, key: DocumentKey, document: StoredDocument) {
        self.0.insert(key, document);
    }

    pub(crate) fn remove(&mut self, key: &DocumentKey) -> Option<StoredDocument> {
        self.0.remove(key)
    }

    /// Returns the document with this key.
    pub fn get(&self, key: &DocumentKey) -> Option<&StoredDocument> {
        self.0.get(key)
    }

    /// Returns all documents, ordered by kind and id.
    pub fn iter(&self) -> impl Iterator<Item = (&DocumentKey, &StoredDocument)> {
        self.0.iter()
    }

    /// Returns the documents of one kind, ordered by id.
    pub fn of_kind(&self, kind: DocumentKind) -> impl Iterator<Item = (&str, &StoredDocument)> {
        let id = String::new();
        let from = self.0.range(DocumentKey { kind, id }..);
        from.take_while(move |(key, _)| key.kind == kind)
            .map(|(key, document)| (key.id.as_str(), document))
    }

    /// Replaces or removes the grace period that follows a restore.
    pub(crate) fn set_grace(&mut self, grace: Option<RestoreGrace>) {
        self.remove_kind(DocumentKind::RestoreGrace);
        if let Some(grace) = grace {
            self.set(&grace);
        }
    }

    /// Removes all documents of one kind.
    pub fn remove_kind(&mut self, kind: DocumentKind) {
        self.0.retain(|key, _| key.kind != kind);
    }

    /// Returns the stored lineage.
    pub(crate) fn lineage(&self) -> Option<HubLineage> {
        self.get(&DocumentKey::of::<HubLineage>(""))?.read().ok()
    }

    /// Replaces the lineage with that of a restored copy, whose id is `id`.
    pub(crate) fn inherit_lineage(&mut self, id: GlobalHubId) {
        let lineage = match self.lineage() {
            Some(parent) => parent.child(id),
            None => HubLineage::with_unknown_parent(id),
        };
        self.set(&lineage);
    }

    /// Stores the only document of its kind, regardless of the budget.
    pub(crate) fn set<D: Document>(&mut self, value: &D) {
        let document = StoredDocument {
            etag: ETag::default(),
            bytes: codec::encode(D::VERSION, value).into(),
        };
        self.0.insert(DocumentKey::of::<D>(""), document);
    }

    /// Stores a document, unless it is too large or lets the hub grow past its budget. From level 7, settings and
    /// ceilings are outside the budget.
    pub(super) fn put(
        &mut self,
        key: DocumentKey,
        document: StoredDocument,
        level: Level,
    ) -> Result<(), MetaRejection> {
        let is_reserved = |key: &DocumentKey| {
            level >= Level::V0_4 && key.id.is_empty() && key.kind.bounds().quota == Quota::Reserved
        };
        let cost = |key: &DocumentKey, stored: &StoredDocument| {
            OVERHEAD_BYTES + key.id.len() + stored.bytes.len()
        };
        let old = self.get(&key).map_or(0, |old| cost(&key, old));
        let new = cost(&key, &document);
        // A restore must succeed even if the hub's documents have used up their budget.
        if new > old && key.kind != DocumentKind::RestoreGrace {
            if document.bytes.len() > key.kind.bounds().max_bytes {
                return Err(MetaRejection::DocumentTooLarge(document.bytes.len()));
            }
            let others = self
                .iter()
                .filter(|(other, _)| **other != key && !is_reserved(other));
            let total = others.map(|(key, stored)| cost(key, stored)).sum::<usize>() + new;
            if total > MAX_HUB_DOCUMENTS_BYTES && !is_reserved(&key) {
                return Err(MetaRejection::DocumentsTooLarge(total));
            }
        }
        self.0.insert(key, document);
        Ok(())
    }
}
