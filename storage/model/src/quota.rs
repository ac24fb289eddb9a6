//! The size limit, rate class and quota of each kind of stored row.
//!
//! The matches are exhaustive, so a new keyspace or kind of document does not compile until it declares its bounds.

use crate::document::DocumentKind;
use crate::kafka::MAX_COMMIT_METADATA_BYTES;
use crate::kv::Keyspace;
pub use crate::kv::SHARED_GROUP_TAG;
use crate::limits::{
    MAX_CHAIN_BYTES, MAX_CONFIGURABLE_MESSAGE_BYTES, MAX_DOCUMENT_BYTES, MAX_PARTITIONS,
};
use crate::throttle::OperationClass::{self, Connect, Job, Registry, Telemetry};

/// The factor of [`Quota::ScaledByIdentities`].
pub const ROWS_PER_IDENTITY: u64 = 4;
/// The size limit for rows that hold only ids and counters.
const SMALL_ROW: usize = 64 << 10;
/// The size limit for rows with a twin or a message, which may grow when they are encoded.
const LARGE_ROW: usize = 2 * MAX_CONFIGURABLE_MESSAGE_BYTES;
/// The size limit for rows that may fill a log entry.
const LOG_ENTRY: usize = 10 << 20;
/// The size limit for the members of a Kafka group, with their subscriptions and assignments.
const KAFKA_MEMBERS_ROW: usize = 1 << 20;
/// The size limit for the commits of a Kafka group.
const KAFKA_COMMITS_ROW: usize = SMALL_ROW + MAX_PARTITIONS as usize * MAX_COMMIT_METADATA_BYTES;

/// The bounds of one kind of row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RowBounds {
    /// The maximum size of a value, under any settings.
    pub max_bytes: usize,
    /// The rate limit class of the operations that add rows; `None` for administration and the hub's own work.
    pub rate: Option<OperationClass>,
    pub quota: Quota,
}

/// The limit on the number of rows of a kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Quota {
    /// The setting of this name, which can have a ceiling.
    Setting(&'static str),
    /// [`ROWS_PER_IDENTITY`] times `limits.max_identities`, checked when a transaction adds rows.
    ScaledByIdentities,
    /// The rows are an index over another keyspace, whose quota bounds them.
    IndexOf(Keyspace),
    /// The hub's budget for documents.
    Documents,
    /// The hub has one document, which has an empty id and does not count against the budget.
    Reserved,
    /// A constant that no setting raises.
    Fixed,
}

/// Returns the number of ended jobs at which a hub refuses new ones.
pub fn max_ended_jobs(max_identities: u64) -> usize {
    let jobs = max_identities.saturating_mul(ROWS_PER_IDENTITY).max(100);
    usize::try_from(jobs).unwrap_or(usize::MAX)
}

impl RowBounds {
    pub const fn new(max_bytes: usize, rate: Option<OperationClass>, quota: Quota) -> Self {
        Self {
            max_bytes,
            rate,
            quota,
        }
    }
}

impl Keyspace {
    /// Returns the prefix of the keys that count toward [`Quota::ScaledByIdentities`].
    pub fn counted_prefix(self) -> &'static [u8] {
        match self {
            // Its other rows are limited by `mqtt.max_stream_sessions` and `mqtt.max_profiles`.
            Self::SharedSubscription => &[SHARED_GROUP_TAG],
            _ => &[],
        }
    }

    /// Returns the bounds of this keyspace's entries.
    pub fn bounds(self) -> RowBounds {
        let identities = Quota::Setting("limits.max_identities");
        let (max_bytes, rate, quota) = match self {
            Self::Partition => (LARGE_ROW, Some(Connect), identities),
            Self::History | Self::MoveLock => (SMALL_ROW, Some(Connect), identities),
            Self::Child | Self::Login | Self::PendingModule => {
                (SMALL_ROW, Some(Registry), identities)
            }
            Self::ProfileUse => (SMALL_ROW, Some(Registry), Quota::IndexOf(Self::Login)),
            Self::Retained => (
                LARGE_ROW,
                Some(Telemetry),
                Quota::Setting("mqtt.max_retained_topics"),
            ),
            Self::RetainedTopic => (SMALL_ROW, Some(Telemetry), Quota::IndexOf(Self::Retained)),
            Self::RetainedUsage | Self::RetainedRefusal => (SMALL_ROW, Some(Telemetry), identities),
            Self::Enrollment => (LARGE_ROW, Some(Registry), Quota::ScaledByIdentities),
            Self::Registration => (LARGE_ROW, Some(Connect), Quota::ScaledByIdentities),
            Self::GroupRegistration | Self::PendingRegistration => {
                (SMALL_ROW, Some(Connect), Quota::IndexOf(Self::Registration))
            }
            Self::KeptSession => (LOG_ENTRY, Some(Connect), identities),
            Self::SessionProgress => (LOG_ENTRY, None, Quota::IndexOf(Self::KeptSession)),
            Self::SharedSubscription => (LOG_ENTRY, None, Quota::ScaledByIdentities),
            Self::LastMessage => (SMALL_ROW, Some(Telemetry), identities),
            Self::Alarm | Self::PendingAlarm => {
                (SMALL_ROW, None, Quota::Setting("alarms.max_rules"))
            }
            Self::EnrollmentVersion | Self::PastAlarm => (SMALL_ROW, None, Quota::Fixed),
            Self::PastAlarmIndex => (SMALL_ROW, None, Quota::IndexOf(Self::PastAlarm)),
            // Deleted with the events to which they apply, if not sooner.
            Self::Routes | Self::PastTwin => (LARGE_ROW, None, Quota::Setting("retention.age")),
            Self::DeletedDevice => (SMALL_ROW, Some(Registry), Quota::Setting("retention.age")),
            Self::PastTwinIndex => (SMALL_ROW, None, Quota::IndexOf(Self::PastTwin)),
            Self::Summary => (SMALL_ROW, None, Quota::Setting("retention.partition_size")),
            Self::SummaryProgress => (SMALL_ROW, None, Quota::Documents),
            Self::Audit => (LOG_ENTRY, None, Quota::Fixed),
            Self::Intermediates => (2 * MAX_CHAIN_BYTES, Some(Connect), identities),
            Self::Certificate => (SMALL_ROW, Some(Connect), Quota::ScaledByIdentities),
            Self::KafkaMembers => (KAFKA_MEMBERS_ROW, None, Quota::IndexOf(Self::KafkaCommits)),
            Self::KafkaCommits => (KAFKA_COMMITS_ROW, None, Quota::Setting("kafka.max_groups")),
            Self::PublishRules => (LARGE_ROW, None, Quota::Documents),
            Self::LinkCredentials => (SMALL_ROW, None, identities),
            Self::CloseCauses => (SMALL_ROW, Some(Connect), Quota::IndexOf(Self::History)),
        };
        RowBounds::new(max_bytes, rate, quota)
    }
}

impl DocumentKind {
    /// Returns the bounds of the documents of this kind.
    pub fn bounds(self) -> RowBounds {
        let (rate, quota) = match self {
            Self::DeviceConfiguration => (Some(Job), Quota::Documents),
            Self::EnrollmentGroup => (Some(Registry), Quota::Documents),
            Self::Issuance | Self::LimitedPolicy | Self::Profile => (None, Quota::Documents),
            // Deleting a configuration must succeed when the budget is full.
            Self::ConfigurationRemovals => (Some(Job), Quota::Reserved),
            Self::AccessSettings
            | Self::AlarmMutes
            | Self::AlarmRules
            | Self::AlarmSettings
            | Self::BackupOrigin
            | Self::BackupSettings
            | Self::Ceilings
            | Self::ContinuousBackup
            | Self::DeletedHubs
            | Self::DiskSettings
            | Self::FileStoreSettings
            | Self::FormerPartitions
            | Self::HistorySettings
            | Self::HubLineage
            | Self::JobSettings
            | Self::KafkaSettings
            | Self::KnownUsers
            | Self::MqttLimits
            | Self::MqttSettings
            | Self::OriginalName
            | Self::ProvisioningSettings
            | Self::RestoreGrace
            | Self::SiteRecord
            | Self::ThrottleSettings
            | Self::TunnelSettings
            | Self::UserDirectory => (None, Quota::Reserved),
        };
        RowBounds::new(MAX_DOCUMENT_BYTES, rate, quota)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_on_ended_jobs_scales_with_max_identities() {
        assert_eq!(
            [5, 1000, u64::MAX].map(max_ended_jobs),
            [100, 4000, usize::MAX]
        );
    }
}
