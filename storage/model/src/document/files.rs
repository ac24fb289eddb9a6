//! The section `files` of a hub's settings.

use std::ops::RangeInclusive;
use std::time::Duration;

use bincode::{Decode, Encode};
use serde::{Deserialize, Serialize};

use super::{Document, DocumentKind, InvalidDocument, SettingsSection};
use crate::byte_size::ByteSize;
use crate::configuration::InvalidConfiguration;
use crate::duration;

const MINUTE: u64 = 60;
const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;

/// File limits and lifecycle settings. Durations and counts use IoT Hub's defaults and ranges.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Encode, Decode)]
#[serde(default, deny_unknown_fields)]
pub struct FileStoreSettings {
    pub max_file_size: ByteSize,
    /// Maximum total size of files stored on the nodes. Each replica holds its partition's share.
    pub max_total_size: ByteSize,
    /// Files are deleted this long after their commit; zero keeps them.
    #[serde(with = "duration")]
    pub max_age: Duration,
    /// Maximum unfinished uploads per device.
    pub max_uploads_per_device: u32,
    /// How long an upload's token is valid.
    #[serde(with = "duration")]
    pub upload_ttl: Duration,
    pub notifications: bool,
    #[serde(with = "duration")]
    pub notification_ttl: Duration,
    #[serde(with = "duration")]
    pub notification_lock: Duration,
    pub max_notification_deliveries: u8,
    /// The name of the endpoint whose object store gets devices' files; empty for none.
    pub object_store: String,
}

impl Default for FileStoreSettings {
    fn default() -> Self {
        Self {
            max_file_size: ByteSize::gibibytes(10),
            max_total_size: ByteSize::gibibytes(100),
            max_age: Duration::ZERO,
            max_uploads_per_device: 10,
            upload_ttl: Duration::from_secs(HOUR),
            notifications: true,
            notification_ttl: Duration::from_secs(HOUR),
            notification_lock: Duration::from_secs(MINUTE),
            max_notification_deliveries: 10,
            object_store: String::new(),
        }
    }
}

impl Document for FileStoreSettings {
    const KIND: DocumentKind = DocumentKind::FileStoreSettings;
    const VERSION: u8 = 1;

    fn validate(&self) -> Result<(), InvalidDocument> {
        self.check()
            .map_err(|error| InvalidDocument::Content(error.to_string()))
    }
}

impl SettingsSection for FileStoreSettings {
    const NAME: &'static str = "files";

    fn check(&self) -> Result<(), InvalidConfiguration> {
        let check = |name: &str, value: u64, range: RangeInclusive<u64>, expected: &str| {
            if range.contains(&value) {
                return Ok(());
            }
            Err(InvalidConfiguration::Setting {
                key: format!("files.{name}"),
                problem: format!("must be {expected}"),
            })
        };
        let uploads = self.max_uploads_per_device.into();
        check("max_uploads_per_device", uploads, 0..=1000, "0 to 1000")?;
        check("upload_ttl", self.upload_ttl.as_secs(), 1..=DAY, "1s to 1d")?;
        let ttl = self.notification_ttl.as_secs();
        check("notification_ttl", ttl, 1..=2 * DAY, "1s to 2d")?;
        let lock = self.notification_lock.as_secs();
        check("notification_lock", lock, 1..=5 * MINUTE, "1s to 5m")?;
        let deliveries = self.max_notification_deliveries.into();
        check(
            "max_notification_deliveries",
            deliveries,
            1..=100,
            "1 to 100",
        )
    }
}
