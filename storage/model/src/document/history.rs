//! The budget of a query over a device's telemetry.

use bincode::{Decode, Encode};
use serde::{Deserialize, Serialize};

use super::section::check_ranges;
use super::{Document, DocumentKind, InvalidDocument, SettingsSection};
use crate::byte_size::ByteSize;
use crate::configuration::InvalidConfiguration;

const MIN_BYTES: ByteSize = ByteSize::mebibytes(1);
const MAX_BYTES: ByteSize = ByteSize::gibibytes(1);

/// The section `history` of the hub's settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, Encode, Decode)]
#[serde(default, deny_unknown_fields)]
pub struct HistorySettings {
    /// The maximum number of matching events that one query may read.
    pub max_events_per_query: u32,
    /// The maximum size of the stored batches that one query may read, including other devices' events in them.
    pub max_bytes_per_query: ByteSize,
}

impl Default for HistorySettings {
    fn default() -> Self {
        Self {
            max_events_per_query: 200_000,
            max_bytes_per_query: ByteSize::mebibytes(256),
        }
    }
}

impl Document for HistorySettings {
    const KIND: DocumentKind = DocumentKind::HistorySettings;
    const VERSION: u8 = 1;

    fn validate(&self) -> Result<(), InvalidDocument> {
        self.check()
            .map_err(|error| InvalidDocument::Content(error.to_string()))
    }
}

impl SettingsSection for HistorySettings {
    const NAME: &'static str = "history";

    fn check(&self) -> Result<(), InvalidConfiguration> {
        let bytes = self.max_bytes_per_query;
        if !(MIN_BYTES..=MAX_BYTES).contains(&bytes) {
            return Err(InvalidConfiguration::Setting {
                key: "history.max_bytes_per_query".to_owned(),
                problem: format!("must be {MIN_BYTES} to {MAX_BYTES}, not {bytes}"),
            });
        }
        check_ranges(
            Self::NAME,
            &[(
                "max_events_per_query",
                self.max_events_per_query,
                1..=1_000_000,
            )],
        )
    }
}
