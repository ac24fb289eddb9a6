//! Records of the operations feed, the diagnostic log that `roost events` shows.
//!
//! Source of the categories: "Monitoring Azure IoT Hub data reference", resource logs.

use std::collections::BTreeMap;

use bincode::{Decode, Encode};
use serde::{Deserialize, Serialize};

use crate::error_code::ErrorCode;
use crate::excerpt::shorten;
use crate::id::Identity;
use crate::time::Timestamp;

/// Longer strings are truncated to bound the size of a record.
const MAX_TEXT_BYTES: usize = 512;

/// The category of an operation. Variants are encoded by position: append only.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Encode, Decode,
)]
pub enum Category {
    Connections,
    DeviceTelemetry,
    C2DCommands,
    DeviceIdentityOperations,
    D2CTwinOperations,
    C2DTwinOperations,
    TwinQueries,
    DirectMethods,
    JobsOperations,
    Configurations,
    DeviceStreams,
    FileUploadOperations,
    Routes,
    /// Changes by operators, as in Azure's activity log.
    Administrative,
    /// Registrations of devices that enrol themselves.
    Provisioning,
}

#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Encode, Decode,
)]
pub enum Severity {
    Information,
    Warning,
    Error,
}

/// An operation that the hub performed or refused.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Encode, Decode)]
#[serde(rename_all = "camelCase")]
pub struct Operation {
    /// Set, along with `node`, when the operation is recorded.
    #[serde(with = "iso")]
    pub time: Timestamp,
    pub node: u64,
    pub category: Category,
    /// The operation's name, such as `deviceConnect`.
    pub operation: String,
    pub level: Severity,
    pub device_id: Option<String>,
    pub module_id: Option<String>,
    pub protocol: Option<String>,
    pub peer: Option<String>,
    /// The number of an [`ErrorCode`].
    pub code: Option<u32>,
    pub reason: Option<String>,
    pub duration_ms: Option<u64>,
    pub tracking_id: Option<String>,
    /// Additional details, such as a method name. Never secrets.
    #[serde(default)]
    pub properties: BTreeMap<String, String>,
    /// The number of preceding operations of this category and level that rate limiting dropped.
    #[serde(default)]
    pub suppressed: u64,
}

/// A cursor into one node's feed. Defaults to the beginning.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct FeedPosition {
    /// The number of times that the node has started. Its feed is reset on every start.
    pub incarnation: u64,
    /// The number of the last record that was read. Records are numbered from 1.
    pub sequence: u64,
}

/// Consecutive records of one node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct FeedPage {
    pub operations: Vec<Operation>,
    /// The cursor from which to continue reading.
    pub next: FeedPosition,
    /// The number of earlier records that were evicted before they were read.
    pub missed: u64,
}

impl Category {
    pub const ALL: [Self; 15] = [
        Self::Connections,
        Self::DeviceTelemetry,
        Self::C2DCommands,
        Self::DeviceIdentityOperations,
        Self::D2CTwinOperations,
        Self::C2DTwinOperations,
        Self::TwinQueries,
        Self::DirectMethods,
        Self::JobsOperations,
        Self::Configurations,
        Self::DeviceStreams,
        Self::FileUploadOperations,
        Self::Routes,
        Self::Administrative,
        Self::Provisioning,
    ];
}

impl FeedPosition {
    /// Reading from here returns no records and the position after the newest record.
    pub const END: Self = Self {
        incarnation: u64::MAX,
        sequence: u64::MAX,
    };
}

impl Operation {
    /// Creates a successful operation.
    pub fn new(category: Category, operation: &str) -> Self {
        Self {
            time: Timestamp::NEVER,
            node: 0,
            category,
            operation: truncate(operation),
            level: Severity::Information,
            device_id: None,
            module_id: None,
            protocol: None,
            peer: None,
            code: None,
            reason: None,
            duration_ms: None,
            tracking_id: None,
            properties: BTreeMap::new(),
            suppressed: 0,
        }
    }

    /// Sets the device or module.
    #[must_use]
    pub fn of(mut self, identity: &Identity) -> Self {
        self.device_id = Some(identity.device.as_str().to_owned());
        self.module_id = identity.module.as_ref().map(|id| id.as_str().to_owned());
        self
    }

    /// Sets the client's protocol and, unless empty, its address.
    #[must_use]
    pub fn via(mut self, protocol: &str, peer: &str) -> Self {
        self.protocol = Some(truncate(protocol));
        self.peer = (!peer.is_empty()).then(|| truncate(peer));
        self
    }

    /// Sets the severity and reason.
    #[must_use]
    pub fn because(mut self, level: Severity, reason: &str) -> Self {
        self.level = level;
        self.reason = Some(truncate(reason));
        self
    }

    /// Marks the operation as failed.
    #[must_use]
    pub fn failed(mut self, code: ErrorCode, reason: &str) -> Self {
        self.code = Some(code.number());
        self.because(Severity::Error, reason)
    }

    /// Adds a property.
    #[must_use]
    pub fn with(mut self, name: &str, value: impl ToString) -> Self {
        let value = truncate(&value.to_string());
        self.properties.insert(name.to_owned(), value);
        self
    }
}

fn truncate(text: &str) -> String {
    shorten(text, MAX_TEXT_BYTES).to_owned()
}

mod iso {
    use serde::{Deserialize as _, Deserializer, Serializer};

    use crate::time::Timestamp;

    pub(super) fn serialize<S: Serializer>(
        at: &Timestamp,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        serializer.collect_str(at)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Timestamp, D::Error> {
        let text = String::deserialize(deserializer)?;
        text.parse().map_err(serde::de::Error::custom)
    }
}
