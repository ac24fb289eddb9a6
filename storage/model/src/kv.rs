//! Key-value entries in a partition, for data that grows with the number of devices and needs no dedicated operation.
//!
//! Entries are replicated, linearizable and backed up. A [`Transaction`] compares and swaps them in one log entry.

use bincode::{Decode, Encode};

use crate::etag::ETag;
use crate::id::DeviceId;
use crate::{ConnectionEpoch, IdentityRecord};

/// The first byte of a group's key in [`Keyspace::SharedSubscription`].
pub const SHARED_GROUP_TAG: u8 = b'g';

/// A partition's counters at the end of its latest forced failover.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct ForkPoint {
    /// Only sessions that began after the failover have a higher epoch.
    pub epoch: ConnectionEpoch,
    /// Higher than any entity tag that the former primary has assigned.
    pub etag: ETag,
}

impl ForkPoint {
    pub fn key() -> Key {
        Key::new(Keyspace::Partition, "fork point")
    }
}

/// The namespace of an entry. Variants are encoded by position: append only.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub enum Keyspace {
    /// The state machine's own settings and progress.
    Partition,
    /// The last connections of each identity.
    History,
    /// The child devices of each IoT Edge device, by the parent's scope.
    Child,
    /// Profiles and passwords of plain MQTT devices.
    Login,
    /// The number of devices with each profile.
    ProfileUse,
    /// Retained messages by topic.
    Retained,
    /// The retained topics of each device.
    RetainedTopic,
    /// The number and size of each device's retained messages.
    RetainedUsage,
    /// Each session's records that were refused for exceeding the retained-message limits.
    RetainedRefusal,
    /// Individual enrollments.
    Enrollment,
    /// The states of registrations.
    Registration,
    /// Registrations by their enrollment group.
    GroupRegistration,
    /// Registrations that are being assigned.
    PendingRegistration,
    /// MQTT sessions that outlive their connection. Entries keyed by [`Key::of_device`] are deleted with their device.
    KeptSession,
    /// The offsets of shared subscriptions.
    SharedSubscription,
    /// The audit log.
    Audit,
    /// The [locks](MoveLock) of devices that move to another hub. Deleted with their device.
    MoveLock,
    /// The intermediate certificates with which each device last registered. Deleted with their device.
    Intermediates,
    /// The progress and the unreleased packet identifiers of persistent MQTT sessions.
    SessionProgress,
    /// The [rules](crate::plain::PublishRules) against which wills are checked, by profile.
    PublishRules,
    /// The credentials to which an identity's download links are bound. Deleted with the identity.
    LinkCredentials,
    /// Why the connections in an identity's history were closed. Deleted with the identity.
    CloseCauses,
    /// The time of each device's last telemetry, not counting its current sessions.
    LastMessage,
    /// Open [alarms](crate::alarm::Alarm), by device and rule.
    Alarm,
    /// The IoT Edge devices that an import has restored, and those of their modules that may still take an imported
    /// generation. Deleted with the identity.
    PendingModule,
    /// The alarms on values whose condition has not held long enough, by device and rule.
    PendingAlarm,
    /// Cleared alarms, by the time of clearing.
    PastAlarm,
    /// The cleared alarms of each device and rule.
    PastAlarmIndex,
    /// The certificates that the hub has issued to each device. They outlive their device.
    Certificate,
    /// The members of each Kafka consumer group, by group id.
    KafkaMembers,
    /// The committed offsets of each Kafka consumer group, by group id.
    KafkaCommits,
    /// One empty entry, whose entity tag tells nodes when to read the partition's enrollments again.
    EnrollmentVersion,
    /// The [routes](crate::routing::Routes) that apply from a sequence number on.
    Routes,
    /// The superseded twins that routes may still read, by identity and sequence number.
    PastTwin,
    /// The keys of past twins, by sequence number.
    PastTwinIndex,
    /// The devices that were deleted long after their last message, by sequence number.
    DeletedDevice,
    /// The [summaries](crate::telemetry::SummaryRow) of kept measurements. Keys begin with an id of 8 bytes and the device.
    Summary,
    /// How far the partition's events are summarized, by that id.
    SummaryProgress,
}

/// The name of an entry within its partition. Entries are ordered by keyspace and bytes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub struct Key {
    pub keyspace: Keyspace,
    pub bytes: Vec<u8>,
}

/// A stored value.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Entry {
    pub key: Key,
    /// Changes with every write, and is never reused in the partition.
    pub etag: ETag,
    pub value: Vec<u8>,
}

/// Writes that happen together, and only if all conditions hold.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct Transaction {
    /// The version that each key must have; `None` for no entry.
    pub conditions: Vec<(Key, Option<ETag>)>,
    /// The new values in order; `None` deletes.
    pub writes: Vec<(Key, Option<Vec<u8>>)>,
}

/// The entry that makes the twins and modules of a disabled device read-only while they are copied to another hub.
///
/// Its value is the time when the device was disabled, so enabling the device releases the lock.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MoveLock {
    pub key: Key,
    pub value: Vec<u8>,
}

impl MoveLock {
    pub fn key(device: &DeviceId) -> Key {
        Key::new(Keyspace::MoveLock, device.as_str())
    }

    /// Returns the lock for a disabled device, or `None` for an enabled device, which cannot be locked.
    pub fn of(device: &IdentityRecord) -> Option<Self> {
        (!device.is_enabled()).then(|| Self {
            key: Self::key(&device.identity.device),
            value: device.status_updated_at.0.to_be_bytes().to_vec(),
        })
    }
}

impl Keyspace {
    /// Returns whether transactions may write this keyspace. Only the state machine writes the others.
    pub fn is_writable(self) -> bool {
        self >= Self::Enrollment
            && !matches!(
                self,
                Self::LastMessage
                    | Self::Alarm
                    | Self::PendingModule
                    | Self::PendingAlarm
                    | Self::PastAlarm
                    | Self::PastAlarmIndex
                    | Self::Routes
                    | Self::PastTwin
                    | Self::PastTwinIndex
                    | Self::DeletedDevice
            )
    }
}

impl Key {
    pub fn new(keyspace: Keyspace, bytes: impl Into<Vec<u8>>) -> Self {
        let bytes = bytes.into();
        Self { keyspace, bytes }
    }

    /// Returns a key made of the device's id, a zero byte and `suffix`. With an empty suffix it is the prefix of all
    /// keys of the device.
    pub fn of_device(keyspace: Keyspace, device: &DeviceId, suffix: &[u8]) -> Self {
        Self::new(
            keyspace,
            [device.as_str().as_bytes(), &[0], suffix].concat(),
        )
    }

    /// Returns the key of a device's [intermediates](crate::CertificateChain::encode_intermediates).
    pub fn of_intermediates(device: &DeviceId) -> Self {
        Self::new(Keyspace::Intermediates, device.as_str())
    }

    /// Returns the name whose hash selects the entry's partition, or `None` if the key does not determine it.
    ///
    /// A restore with more partitions moves entries by this name, so it must agree with the code that writes them.
    pub fn partition_name(&self) -> Option<String> {
        let text = String::from_utf8_lossy(&self.bytes);
        // Only a Kafka group's id can contain either separator.
        let mut parts = text.split(['\0', '/']);
        let name = match self.keyspace {
            Keyspace::DeletedDevice
            | Keyspace::EnrollmentVersion
            | Keyspace::Partition
            | Keyspace::PastAlarm
            | Keyspace::PastAlarmIndex
            | Keyspace::PastTwin
            | Keyspace::PastTwinIndex
            | Keyspace::Routes
            | Keyspace::ProfileUse
            | Keyspace::PublishRules
            | Keyspace::SummaryProgress
            | Keyspace::Retained => return None,
            Keyspace::Alarm
            | Keyspace::Certificate
            | Keyspace::CloseCauses
            | Keyspace::Enrollment
            | Keyspace::History
            | Keyspace::Intermediates
            | Keyspace::KeptSession
            | Keyspace::LastMessage
            | Keyspace::LinkCredentials
            | Keyspace::Login
            | Keyspace::MoveLock
            | Keyspace::PendingAlarm
            | Keyspace::PendingModule
            | Keyspace::PendingRegistration
            | Keyspace::Registration
            | Keyspace::RetainedRefusal
            | Keyspace::RetainedTopic
            | Keyspace::RetainedUsage
            | Keyspace::SessionProgress => parts.next()?,
            Keyspace::Child | Keyspace::GroupRegistration => parts.next_back()?,
            Keyspace::KafkaCommits | Keyspace::KafkaMembers => &*text,
            Keyspace::Audit => "audit",
            Keyspace::Summary => {
                let device = self
                    .bytes
                    .get(size_of::<u64>()..)?
                    .split(|it| *it == 0)
                    .next()?;
                str::from_utf8(device).ok()?
            }
            Keyspace::SharedSubscription => match self.bytes[..] {
                [SHARED_GROUP_TAG, digest, ..] => return Some(format!("{digest:x}")),
                _ => text.strip_prefix("profile/").unwrap_or("stream-sessions"),
            },
        };
        Some(name.to_owned())
    }

    /// Returns the key of a child device in an Edge scope. If `child` is `None`, returns the prefix of all such keys.
    pub fn of_child(scope: &str, child: Option<&DeviceId>) -> Self {
        let child = child.map_or("", DeviceId::as_str);
        Self::new(Keyspace::Child, [scope, "\0", child].concat())
    }
}

impl Transaction {
    /// Adds the condition that `key` has the version `etag`, or has no entry if `etag` is `None`.
    #[must_use]
    pub fn expect(mut self, key: Key, etag: Option<ETag>) -> Self {
        self.conditions.push((key, etag));
        self
    }

    #[must_use]
    pub fn put(mut self, key: Key, value: impl Into<Vec<u8>>) -> Self {
        self.writes.push((key, Some(value.into())));
        self
    }

    #[must_use]
    pub fn delete(mut self, key: Key) -> Self {
        self.writes.push((key, None));
        self
    }

    /// Returns the total size of the keys and values, in bytes.
    pub fn size(&self) -> usize {
        let conditions = self.conditions.iter().map(|(key, _)| key.bytes.len());
        let writes = self.writes.iter();
        let writes =
            writes.map(|(key, value)| key.bytes.len() + value.as_ref().map_or(0, Vec::len));
        conditions.chain(writes).sum()
    }
}
