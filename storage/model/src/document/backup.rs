//! The limits of continuous backup.

use bincode::{Decode, Encode};
use serde::{Deserialize, Serialize};

use super::section::check_ranges;
use super::{Document, DocumentKind, InvalidDocument, SettingsSection};
use crate::byte_size::ByteSize;
use crate::configuration::InvalidConfiguration;

const MIN_LOG_SIZE: ByteSize = ByteSize::mebibytes(1);
const MAX_LOG_SIZE: ByteSize = ByteSize::gibibytes(1024);

/// The section `backup` of the hub's settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, Encode, Decode)]
#[serde(default, deny_unknown_fields)]
pub struct BackupSettings {
    pub max_slots: u32,
    /// How much of the hub's log one node retains for a slot (the position of one continuous backup).
    pub max_log_size: ByteSize,
}

impl Default for BackupSettings {
    fn default() -> Self {
        Self {
            max_slots: 4,
            max_log_size: ByteSize::gibibytes(2),
        }
    }
}

impl Document for BackupSettings {
    const KIND: DocumentKind = DocumentKind::BackupSettings;
    const VERSION: u8 = 1;

    fn validate(&self) -> Result<(), InvalidDocument> {
        self.check()
            .map_err(|error| InvalidDocument::Content(error.to_string()))
    }
}

impl SettingsSection for BackupSettings {
    const NAME: &'static str = "backup";

    fn check(&self) -> Result<(), InvalidConfiguration> {
        let size = self.max_log_size;
        if !(MIN_LOG_SIZE..=MAX_LOG_SIZE).contains(&size) {
            return Err(InvalidConfiguration::Setting {
                key: "backup.max_log_size".to_owned(),
                problem: format!("must be {MIN_LOG_SIZE} to {MAX_LOG_SIZE}, not {size}"),
            });
        }
        check_ranges(Self::NAME, &[("max_slots", self.max_slots, 0..=16)])
    }
}
