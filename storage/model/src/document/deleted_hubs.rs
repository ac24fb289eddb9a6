//! The names of the hubs that were deleted in this cluster.

use bincode::{Decode, Encode};

use super::{Document, DocumentKind, InvalidDocument};
use crate::HubName;

/// The number of names that are kept. The oldest are dropped first.
const MAX_NAMES: usize = 256;

/// Lets a hub that uses provisioning tell a deleted linked hub from one that exists only at its other site. Backups omit
/// this document, and a standby does not copy it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct DeletedHubs(Vec<HubName>);

impl DeletedHubs {
    pub fn contains(&self, name: &str) -> bool {
        self.0.iter().any(|deleted| deleted.matches(name))
    }

    /// Adds a name or alias, or removes it.
    pub fn set(&mut self, name: &HubName, is_deleted: bool) {
        self.0.retain(|other| other != name);
        self.0.extend(is_deleted.then(|| name.clone()));
        if self.0.len() > MAX_NAMES {
            self.0.remove(0);
        }
    }
}

impl Document for DeletedHubs {
    const KIND: DocumentKind = DocumentKind::DeletedHubs;
    const VERSION: u8 = 1;

    fn validate(&self) -> Result<(), InvalidDocument> {
        Ok(())
    }
}
