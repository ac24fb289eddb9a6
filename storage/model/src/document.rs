//! Documents of a hub: small values that the meta group stores by kind and id, each in a row of its own.
//!
//! Every node has all documents in memory. The meta group replicates them, backs them up, restores them and deletes
//! them with their hub without interpreting them. Data that grows with the number of devices belongs in the partitions.
//!
//! A new kind is a type that implements [`Document`], and a line in the table at the end of this file. The line
//! ends in `, since LEVEL` while that level is above the floor. The type of an *opaque* kind lives in a crate above this
//! one, which validates it whenever it reads it.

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
mod limited_policy;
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
    AlarmRuleSpec, AlarmTrigger, RuleGroup, RuleOptions, Severity, ValueRule, ValueTrigger,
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
pub use self::limited_policy::LimitedPolicy;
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

    /// Encodes the document. A type that has several layouts overrides it.
    fn encode_stored(&self) -> Vec<u8> {
        codec::encode(Self::VERSION, self)
    }

    /// Decodes the result of [`Document::encode_stored`].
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
    (@level) => { Level::FLOOR };
    (@level $level:expr) => { $level };
    (@validate $kind:ident $stored:ident) => { Document::validate(&$stored.read::<$kind>()?) };
    (@validate $kind:ident $stored:ident opaque) => { Ok(()) };
    ($($kind:ident $name:literal $(as $opaque:ident)? $(, since $level:expr)?;)*) => {
        /// The kinds of documents, each named after its content type. Variants are encoded by position: append only.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
        pub enum DocumentKind {
            $($kind,)*
        }

        impl DocumentKind {
            /// Returns the level that a cluster needs to store this kind.
            pub fn level(self) -> Level {
                match self {
                    $(Self::$kind => kinds!(@level $($level)?),)*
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
    Ceilings "ceilings";
    FileStoreSettings "settings of files";
    TunnelSettings "tunnel settings";
    JobSettings "settings of jobs";
    DeviceConfiguration "the configuration";
    ConfigurationRemovals "deleted configurations";
    MqttSettings "settings of plain MQTT";
    Profile "the profile" as opaque;
    ProvisioningSettings "settings of provisioning" as opaque;
    EnrollmentGroup "the enrollment group" as opaque;
    ThrottleSettings "settings of throttling";
    RestoreGrace "grace period";
    AccessSettings "settings of access";
    MqttLimits "limits of plain MQTT";
    OriginalName "original name";
    UserDirectory "issuers";
    HistorySettings "settings of history";
    AlarmSettings "settings of alarms";
    AlarmRules "alarm rules";
    BackupSettings "settings of backup";
    FormerPartitions "former partitions";
    HubLineage "lineage";
    ContinuousBackup "continuous backup";
    KnownUsers "known users";
    SiteRecord "role of the site";
    DiskSettings "settings of disks";
    DeletedHubs "deleted hubs";
    BackupOrigin "origin of the backup" as opaque;
    Issuance "the issuing CA";
    AlarmMutes "mutes of alarms" as opaque;
    KafkaSettings "settings of Kafka";
    LimitedPolicy "the policy", since Level::V0_8;
}
