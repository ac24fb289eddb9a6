//! Remembers that a hub is expected to have a slot, so that a continuous backup cannot end unnoticed.
//!
//! The expectation is a document in the meta group, because a rescue deletes the slots of a partition.

use std::sync::Arc;
use std::time::Duration;

use roost_model::document::{ContinuousBackup, Document as _, DocumentKey, SiteRecord, SiteRole};
use roost_model::{HubId, codec};
use tokio::time::timeout;

use super::SlotError;
use crate::hub::Hub;
use crate::meta::{MetaCommand, MetaState};

/// How long a change of a slot waits for the meta group.
const STORE_TIMEOUT: Duration = Duration::from_secs(2);

impl Hub {
    /// Returns whether the hub should be reported while it has no slot.
    pub fn expects_slot(&self) -> bool {
        is_expected(&self.shared().meta_state(), self.id())
    }

    /// Records that the hub should have a slot, unless `name` is the standby's, which is no continuous backup. A
    /// failure is ignored, because each advance of a slot tries again.
    pub(super) async fn try_expect_slot(&self, name: &str) {
        if name != SiteRecord::SLOT && self.site_role() == SiteRole::Primary && !self.expects_slot()
        {
            let bytes = codec::encode(ContinuousBackup::VERSION, &ContinuousBackup);
            let _ = timeout(STORE_TIMEOUT, self.store_expectation(Some(bytes.into()))).await;
        }
    }

    /// Stops reporting that the hub has no slot, until it has had one again.
    ///
    /// # Errors
    /// Fails if the hub has a slot, or a group has no leader.
    pub async fn dismiss_missing_slot(&self) -> Result<(), SlotError> {
        self.require_primary()?;
        let slots = self.slots().await?;
        if let Some(slot) = slots.iter().find(|slot| slot.is_backup()) {
            return Err(SlotError::Invalid(format!(
                "the hub still has the slot {0}: stop its backup, and run `roost backup slot delete {0}`",
                slot.name
            )));
        }
        self.store_expectation(None).await
    }

    async fn store_expectation(&self, bytes: Option<Arc<[u8]>>) -> Result<(), SlotError> {
        let meta = self.shared().meta_state();
        let command = MetaCommand::Document {
            hub: self.id(),
            key: key(),
            bytes,
            read: meta.document(self.id(), &key()).map(|stored| stored.etag),
        };
        let changed = Box::pin(self.cluster().change_hubs(command)).await;
        changed.map_err(|_| SlotError::NoMetaLeader)
    }
}

/// Returns the note in the cluster's status for a hub that has no slot, if it is expected to have one.
pub(crate) fn note(meta: &MetaState, hub: HubId) -> Option<String> {
    is_expected(meta, hub).then(|| {
        format!(
            "the continuous backup of {} has stopped, and the hub has no slot: run `roost backup --follow`, or \
             `roost backup slot dismiss` if it needs none",
            meta.hub_label(hub)
        )
    })
}

/// A standby copies the expectation, which applies once it is the primary.
fn is_expected(meta: &MetaState, hub: HubId) -> bool {
    meta.document(hub, &key()).is_some() && meta.site_role(hub) == SiteRole::Primary
}

fn key() -> DocumentKey {
    DocumentKey::of::<ContinuousBackup>("")
}
