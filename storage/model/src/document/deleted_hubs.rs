//! The hubs that were deleted in this cluster.

use bincode::{Decode, Encode};

use super::{Document, DocumentKind, InvalidDocument};
use crate::{HubName, KeyFingerprint};

/// The number of entries that are kept. The oldest are dropped first.
const MAX_ENTRIES: usize = 1024;

/// Lets a hub that uses provisioning tell a deleted linked hub from one that exists only at its other site. Backups omit
/// this document, and a standby does not copy it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct DeletedHubs(Vec<(HubName, KeyFingerprint)>);

impl DeletedHubs {
    /// Returns whether a deleted hub had this name and a policy with this key. Unrelated hubs can have the same name.
    pub fn contains(&self, name: &str, key: KeyFingerprint) -> bool {
        self.0
            .iter()
            .any(|(host, known)| host.matches(name) && *known == key)
    }

    /// Adds a name or alias with the keys of its hub's policies, or removes them.
    pub fn set(&mut self, name: &HubName, keys: &[KeyFingerprint], is_deleted: bool) {
        self.0
            .retain(|(host, key)| host != name || !keys.contains(key));
        if is_deleted {
            self.0.extend(keys.iter().map(|key| (name.clone(), *key)));
        }
        let excess = self.0.len().saturating_sub(MAX_ENTRIES);
        self.0.drain(..excess);
    }
}

impl Document for DeletedHubs {
    const KIND: DocumentKind = DocumentKind::DeletedHubs;
    const VERSION: u8 = 1;

    fn validate(&self) -> Result<(), InvalidDocument> {
        Ok(())
    }
}
