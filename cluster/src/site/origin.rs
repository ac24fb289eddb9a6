//! Records in a backup which of a hub's two sites it was taken at.

use std::sync::Arc;
use std::time::Duration;

use bincode::{Decode, Encode};
use roost_model::document::{Document, DocumentKey, DocumentKind, InvalidDocument, SiteRole};
use roost_partition::SiteMode;

use super::SiteError;
use crate::backup::HubRecord;
use crate::hub::Hub;

/// The site at which a backup was taken. Only backups hold this document: a restore drops it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub struct BackupOrigin {
    pub role: SiteRole,
    pub has_other_site: bool,
    /// How far the site was behind its primary. `None` if it has no replicated time.
    pub lag: Option<Duration>,
}

impl BackupOrigin {
    /// Returns the origin in `record`. Without one, returns that of a hub with a single site.
    pub fn of(record: &HubRecord) -> Self {
        let stored = record.documents.get(&DocumentKey::of::<Self>(""));
        stored
            .and_then(|stored| stored.read::<Self>().ok())
            .unwrap_or_default()
    }
}

impl Document for BackupOrigin {
    const KIND: DocumentKind = DocumentKind::BackupOrigin;
    const VERSION: u8 = 1;

    fn validate(&self) -> Result<(), InvalidDocument> {
        Ok(())
    }
}

impl Hub {
    /// Returns the hub's record for a backup, with a [`BackupOrigin`]. A standby's record is dated at its
    /// replicated time.
    ///
    /// # Errors
    /// Fails if a group has no leader, or the hub was deleted.
    pub async fn record_with_origin(&self) -> Result<HubRecord, SiteError> {
        let site = self.current_site().await?;
        // The modes are read first, so that the record is at least as new as their time.
        let modes = if site.role.is_primary() {
            Vec::new()
        } else {
            self.site_modes().await?
        };
        let replicated_at = modes.iter().filter_map(SiteMode::replicated_at).min();
        let (_, mut record) = self.record_for_standby().await?;
        let origin = BackupOrigin {
            role: site.role,
            has_other_site: site.peer.is_some(),
            lag: self.standby_lag(&modes),
        };
        record.at = replicated_at.unwrap_or(record.at);
        let documents = Arc::make_mut(&mut record.documents);
        documents.set_grace(None);
        documents.set(&origin);
        Ok(record)
    }
}
