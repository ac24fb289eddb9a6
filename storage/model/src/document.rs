//! Documents of a hub: small values that the meta group stores by kind and id, each in a row of its own.
//!
//! Every node has all documents in memory. The meta group replicates them, backs them up, restores them and deletes
//! them with their hub without interpreting them. Data that grows with the number of devices belongs in the partitions.
//!
//! A new kind is a type that implements [`Document`], and a line in the table at the end of this file. The type of
//! an *opaque* kind lives in a crate above this one, which validates it whenever it reads it.

mod access;
mod alarms;
mod backup;
mod ceilings;
mod continuous_backup;
mod deleted_hubs;
mod device_configuration;
mod disks;
mod files;
mod former_partitions;
mod history;
mod issuance;
mod jobs;
mod kafka;
mod lineage;
mod mqtt;
mod mqtt_limits;
mod original_name;
mod restore_grace;
mod section;
mod site;
mod throttle;
mod tunnels;
mod user_directory;

use std::sync::Arc;

use bincode::{Decode, Encode};
use thiserror::Error;

pub use self::access::{AccessSettings, NetworkList, PolicyList};
pub use self::alarms::{AlarmRule, AlarmRules, AlarmSettings, find_measurement};
pub use self::alarms::{
    AlarmRuleSpec, AlarmTrigger, RuleOptions, Severity, ValueRule, ValueTrigger,
};
pub use self::backup::BackupSettings;
pub use self::ceilings::Ceilings;
pub use self::continuous_backup::ContinuousBackup;
pub use self::deleted_hubs::DeletedHubs;
pub use self::device_configuration::{
    AppliedConfiguration, ConfigurationCounts, ConfigurationRemovals, ConfigurationStatus,
    ContentKind, Deployment, DeviceConfiguration, Layer, Layering, ModulesContent, PathOwner,
};
pub use self::disks::{DiskSettings, WhenFull};
pub use self::files::FileStoreSettings;
pub use self::former_partitions::FormerPartitions;
pub use self::history::HistorySettings;
pub use self::issuance::Issuance;
pub use self::jobs::JobSettings;
pub use self::kafka::KafkaSettings;
pub use self::mqtt::MqttSettings;
pub use self::mqtt_limits::MqttLimits;
pub use self::original_name::OriginalName;
pub use self::restore_grace::RestoreGrace;
pub use self::section::SettingsSection;
pub use self::site::{PeerSite, SiteRecord, SiteRole};
pub use self::throttle::{ThrottleMode, ThrottleSettings};
pub use self::tunnels::TunnelSettings;
use crate::codec::{self, CodecError, Version};
use crate::etag::ETag;
use crate::level::Level;
use crate::lineage::HubLineage;
use crate::oidc::{KnownUsers, UserDirectory};

/// The content of one kind of document.
pub trait Document: Encode + Decode<Version> {
    const KIND: DocumentKind;
    /// The newest layout that can be read.
    const VERSION: u8;

    /// Returns the layout to write in a cluster of this level.
    fn version_at(_level: Level) -> u8 {
        Self::VERSION
    }

    /// Encodes the document for a cluster of this level. A type whose layouts have different fields overrides it.
    fn encode_at(&self, level: Level) -> Vec<u8> {
        codec::encode(Self::version_at(level), self)
    }

    /// Decodes the result of [`Document::encode_at`].
    fn decode_stored(bytes: &[u8]) -> Result<Self, CodecError> {
        codec::decode_versioned(Self::VERSION, bytes)
    }

    /// Applies the checks that the document passed when it was stored. A restore calls it.
    ///
    /// # Errors
    /// Returns the first validation error.
    fn validate(&self) -> Result<(), InvalidDocument>;
}

/// The name of a document within its hub.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct DocumentKey {
    pub kind: DocumentKind,
    /// Empty if a hub has only one document of this kind.
    pub id: String,
}

/// A document as the meta group stores it.
#[derive(Clone, PartialEq, Eq, Encode, Decode)]
pub struct StoredDocument {
    /// The revision of the hub's settings that wrote it.
    pub etag: ETag,
    /// The encoded content, prefixed with its layout version.
    pub bytes: Arc<[u8]>,
}

/// Why a document cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum InvalidDocument {
    #[error(transparent)]
    Unreadable(#[from] CodecError),
    #[error("{0}")]
    Content(String),
}

impl DocumentKey {
    /// Returns the key of the document of type `D` with this id.
    pub fn of<D: Document>(id: &str) -> Self {
        Self {
            kind: D::KIND,
            id: id.to_owned(),
        }
    }
}

impl DocumentKind {
    /// Returns the lowest level of a cluster whose nodes can all read this document, given its layout.
    pub fn level_of(self, stored: &StoredDocument) -> Level {
        match (self, codec::version(&stored.bytes)) {
            (Self::AlarmRules, Some(4..)) => Level::V0_7,
            (Self::AlarmRules, Some(3)) => Level::V0_6,
            (
                Self::AlarmRules | Self::ProvisioningSettings | Self::Profile | Self::UserDirectory,
                Some(2..),
            ) => Level::V0_5,
            (Self::EnrollmentGroup, Some(2..)) => Level::V0_6,
            (Self::Ceilings, _) => match stored.read::<Ceilings>() {
                Ok(ceilings) if ceilings.unknown_at(Level::V0_5).is_some() => Level::V0_6,
                _ => self.level(),
            },
            _ => self.level(),
        }
    }
}

impl StoredDocument {
    /// Decodes the content.
    ///
    /// # Errors
    /// Fails if the bytes are corrupt or were written by a later release.
    pub fn read<D: Document>(&self) -> Result<D, CodecError> {
        D::decode_stored(&self.bytes)
    }
}

/// Omits the content, which may contain secrets.
impl std::fmt::Debug for StoredDocument {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "StoredDocument({}, {} bytes)",
            self.etag,
            self.bytes.len()
        )
    }
}

macro_rules! kinds {
    (@validate $kind:ident $stored:ident) => { Document::validate(&$stored.read::<$kind>()?) };
    (@validate $kind:ident $stored:ident opaque) => { Ok(()) };
    ($($kind:ident $name:literal $(as $opaque:ident)?, since $level:expr;)*) => {
        /// The kinds of documents, each named after its content type. Variants are encoded by position: append only.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
        #[non_exhaustive]
        pub enum DocumentKind {
            $($kind,)*
        }

        impl DocumentKind {
            /// Returns the cluster level that introduced this kind.
            pub fn level(self) -> Level {
                match self {
                    $(Self::$kind => $level,)*
                }
            }

            /// Returns the name used in error messages.
            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$kind => $name,)*
                }
            }

            /// Decodes and validates a document of this kind.
            ///
            /// # Errors
            /// Returns the first decoding or validation error.
            pub fn validate(self, stored: &StoredDocument) -> Result<(), InvalidDocument> {
                match self {
                    $(Self::$kind => kinds!(@validate $kind stored $($opaque)?),)*
                }
            }
        }
    };
}

kinds! {
    Ceilings "ceilings", since Level::DOCUMENTS;
    FileStoreSettings "settings of files", since Level::DOCUMENTS;
    TunnelSettings "tunnel settings", since Level::DOCUMENTS;
    JobSettings "settings of jobs", since Level::DOCUMENTS;
    DeviceConfiguration "the configuration", since Level::DOCUMENTS;
    ConfigurationRemovals "deleted configurations", since Level::DOCUMENTS;
    MqttSettings "settings of plain MQTT", since Level::DOCUMENTS;
    Profile "the profile" as opaque, since Level::DOCUMENTS;
    ProvisioningSettings "settings of provisioning" as opaque, since Level::DOCUMENTS;
    EnrollmentGroup "the enrollment group" as opaque, since Level::DOCUMENTS;
    ThrottleSettings "settings of throttling", since Level::DOCUMENTS;
    RestoreGrace "grace period", since Level::V0_4;
    AccessSettings "settings of access", since Level::V0_4;
    MqttLimits "limits of plain MQTT", since Level::V0_4;
    OriginalName "original name", since Level::V0_4;
    UserDirectory "issuers", since Level::V0_4;
    HistorySettings "settings of history", since Level::V0_4;
    AlarmSettings "settings of alarms", since Level::V0_4;
    AlarmRules "alarm rules", since Level::V0_4;
    BackupSettings "settings of backup", since Level::V0_4;
    FormerPartitions "former partitions", since Level::V0_4;
    HubLineage "lineage", since Level::V0_5;
    ContinuousBackup "continuous backup", since Level::V0_5;
    KnownUsers "known users", since Level::V0_5;
    SiteRecord "role of the site", since Level::V0_5;
    DiskSettings "settings of disks", since Level::V0_6;
    DeletedHubs "deleted hubs", since Level::V0_6;
    BackupOrigin "origin of the backup" as opaque, since Level::V0_6;
    Issuance "the issuing CA", since Level::V0_6;
    AlarmMutes "mutes of alarms" as opaque, since Level::V0_6;
    KafkaSettings "settings of Kafka", since Level::V0_6;
}
