//! What a hub does when its nodes run out of disk space.

use bincode::{Decode, Encode};
use serde::{Deserialize, Serialize};

use super::{Document, DocumentKind, InvalidDocument, SettingsSection};
use crate::configuration::InvalidConfiguration;

/// Which events give way when the disks are full.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, Encode, Decode)]
#[serde(rename_all = "lowercase")]
pub enum WhenFull {
    /// New events are refused until there is space.
    #[default]
    Refuse,
    /// The oldest events are deleted before their retention ends.
    Delete,
}

/// The section `disks` of the hub's settings.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, Encode, Decode)]
#[serde(default, deny_unknown_fields)]
pub struct DiskSettings {
    pub when_full: WhenFull,
}

impl Document for DiskSettings {
    const KIND: DocumentKind = DocumentKind::DiskSettings;
    const VERSION: u8 = 1;

    fn validate(&self) -> Result<(), InvalidDocument> {
        Ok(())
    }
}

impl SettingsSection for DiskSettings {
    const NAME: &'static str = "disks";

    fn check(&self) -> Result<(), InvalidConfiguration> {
        Ok(())
    }
}
