//! Reads a hub's record at the primary, and copies it at the standby.
//!
//! ```text
//!  fence older copies ─► compare ─► write the differences ─► mark the revision as copied
//! ```
//!
//! Comparing after the fence ensures that no write of an older copy is missed. The last two phases usually take a
//! single entry.

use roost_model::codec;
use roost_model::document::{SiteRecord, SiteRole};

use super::SiteError;
use crate::backup::HubRecord;
use crate::blocking;
use crate::hub::Hub;
use crate::meta::{CopiedItem, CopyStep, MetaRejection, MetaState, SiteChange};

/// The size of a step's items, unless it has only one. The largest item, a hub's settings, fits a proposal.
const STEP_BYTES: usize = 4 << 20;

impl Hub {
    /// Returns the hub's record for its standby, and the record's revision as in a `LogPage`. Both reflect every change
    /// acknowledged before the call.
    ///
    /// # Errors
    /// Fails if the meta group has no leader, or the hub was deleted.
    pub async fn record_for_standby(&self) -> Result<(u64, HubRecord), SiteError> {
        let meta = self.current_meta().await?;
        let found = meta.standby_revision(self.id()).zip(self.record_in(&meta));
        found.ok_or_else(|| MetaRejection::UnknownHub.into())
    }

    /// Makes the settings, routing, certificate and documents of a standby equal to the primary's, apart from what is
    /// site-local. Takes the result of [`Hub::record_for_standby`]. On success, this node's site record has a
    /// `copied_revision` of at least `revision`.
    ///
    /// # Errors
    /// Fails if the record is invalid or needs a higher level, or the site is not the standby of `epoch`. The error is
    /// transient if the meta group has no leader, or the copy of a newer revision has begun.
    pub async fn copy_record(
        &self,
        epoch: u64,
        revision: u64,
        record: HubRecord,
    ) -> Result<(), SiteError> {
        let meta = self.current_meta().await?;
        if is_copied(&meta.site(self.id()), epoch, revision)? {
            return Ok(());
        }
        self.check_is_same_hub(&meta, &record)?;
        let settings_revision = record.definition.settings.revision;
        let source = blocking::run(move || record.validate().map(|()| into_items(record)))
            .await
            .map_err(SiteError::transient)?
            .map_err(|error| {
                SiteError::permanent(format!("the primary's record cannot be copied: {error}"))
            })?;
        let fence = CopyStep {
            epoch,
            revision,
            settings_revision: 0,
            items: Vec::new(),
            is_last: false,
        };
        if self.propose_copy_step(fence).await? {
            let differences = self.current_meta().await?.differences(self.id(), source);
            let batches = into_batches(differences);
            let count = batches.len();
            for (index, items) in batches.into_iter().enumerate() {
                let step = CopyStep {
                    epoch,
                    revision,
                    settings_revision,
                    items,
                    is_last: index + 1 == count,
                };
                if !self.propose_copy_step(step).await? {
                    break;
                }
            }
        }
        if is_copied(&self.current_site().await?, epoch, revision)? {
            return Ok(());
        }
        Err(SiteError::transient(format!(
            "revision {revision} of the primary's settings is outdated: a newer one is being copied"
        )))
    }

    /// Returns false if the step was fenced.
    async fn propose_copy_step(&self, step: CopyStep) -> Result<bool, SiteError> {
        let outcome = self.propose_site_change(SiteChange::Copy(step)).await?;
        Ok(outcome.is_some())
    }

    fn check_is_same_hub(&self, meta: &MetaState, record: &HubRecord) -> Result<(), SiteError> {
        let own = meta.hubs.get(&self.id());
        let own = own.ok_or(MetaRejection::UnknownHub)?;
        let (name, partitions) = (&own.settings.configuration.name, own.placement.len());
        let source = &record.definition;
        let source_name = &source.settings.configuration.name;
        if name == source_name && partitions == usize::from(source.partitions) {
            return Ok(());
        }
        Err(SiteError::permanent(format!(
            "the primary is {source_name} with {} partitions, but this standby is {name} with {partitions}: create the \
             standby again",
            source.partitions
        )))
    }
}

/// Returns whether the standby has completed the copy of `revision`, or of a newer one.
fn is_copied(site: &SiteRecord, epoch: u64, revision: u64) -> Result<bool, SiteError> {
    if site.role != SiteRole::Standby || site.epoch != epoch {
        return Err(SiteError::permanent(format!(
            "only the standby of epoch {epoch} copies these settings, but this site is {} in epoch {}",
            site.role.name(),
            site.epoch
        )));
    }
    // Zero means that nothing was copied yet.
    Ok(site.copied_revision >= revision.max(1))
}

fn into_items(record: HubRecord) -> Vec<CopiedItem> {
    let mut items = vec![
        CopiedItem::Settings(Box::new(record.definition.settings)),
        CopiedItem::Routing(record.routing),
        CopiedItem::Certificate(record.certificate),
    ];
    for (key, document) in record.documents.iter() {
        items.push(CopiedItem::Document(key.clone(), Some(document.clone())));
    }
    items
}

/// Splits items into the contents of one or more steps.
fn into_batches(items: Vec<CopiedItem>) -> Vec<Vec<CopiedItem>> {
    let mut batches = Vec::new();
    let mut batch = Vec::new();
    let mut batch_bytes = 0;
    for item in items {
        let bytes = codec::encode(1, &item).len();
        if batch_bytes + bytes > STEP_BYTES && !batch.is_empty() {
            batches.push(std::mem::take(&mut batch));
            batch_bytes = 0;
        }
        batch_bytes += bytes;
        batch.push(item);
    }
    batches.push(batch);
    batches
}

#[cfg(test)]
mod tests {
    use roost_model::ETag;
    use roost_model::document::{Ceilings, DocumentKey, StoredDocument};

    use super::*;

    #[test]
    fn a_copy_has_at_least_one_step_and_a_large_item_has_its_own() {
        let item = |bytes: usize| {
            let document = StoredDocument {
                etag: ETag(1),
                bytes: vec![1_u8; bytes].into(),
            };
            CopiedItem::Document(DocumentKey::of::<Ceilings>(""), Some(document))
        };
        let counts = |sizes: &[usize]| {
            let batches = into_batches(sizes.iter().copied().map(item).collect());
            Vec::from_iter(batches.iter().map(Vec::len))
        };
        assert_eq!(counts(&[]), [0]);
        assert_eq!(counts(&[2 * STEP_BYTES, 1, 1]), [1, 2]);
        assert_eq!(counts(&[STEP_BYTES / 4; 7]), [3, 3, 1]);
    }

    #[test]
    fn only_the_standby_of_the_epoch_copies_a_revision_that_it_lacks() {
        let mut site = SiteRecord::default().in_epoch(2, SiteRole::Standby);
        assert_eq!(is_copied(&site, 2, 0), Ok(false));
        site.copied_revision = 5;
        assert_eq!(is_copied(&site, 2, 5), Ok(true));
        assert_eq!(is_copied(&site, 2, 6), Ok(false));
        assert!(!is_copied(&site, 1, 5).unwrap_err().is_transient());
        assert!(is_copied(&site.in_epoch(2, SiteRole::Demoted), 2, 5).is_err());
    }
}
