//! The records of the feed of operations.
//!
//! Source of the categories: "Monitoring Azure IoT Hub data reference", resource logs.

use std::collections::BTreeMap;

use bincode::{Decode, Encode};
use serde::{Deserialize, Serialize};

use crate::error_code::ErrorCode;
use crate::id::Identity;
use crate::time::Timestamp;

/// Longer texts are cut, so that a record has a bounded size.
const MAX_TEXT_BYTES: usize = 512;

/// The order of variants is the encoding: append only.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Encode, Decode,
)]
#[non_exhaustive]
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

/// Something that the hub did or refused.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Encode, Decode)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Operation {
    /// Set when it is recorded, as is the node.
    #[serde(with = "iso")]
    pub time: Timestamp,
    pub node: u64,
    pub category: Category,
    /// Such as `deviceConnect`.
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
    /// Further facts, such as a method's name; never a secret.
    #[serde(default)]
    pub properties: BTreeMap<String, String>,
    /// Operations of the same category and level before this one that were too many to record.
    #[serde(default)]
    pub suppressed: u64,
}

/// A place in one node's feed. The default is its beginning.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct FeedPosition {
    /// The start of the node; its feed begins anew with each.
    pub incarnation: u64,
    /// The number of the last record that was read; the first has 1.
    pub sequence: u64,
}

/// Consecutive records of one node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct FeedPage {
    pub operations: Vec<Operation>,
    /// The position of the last record, from which reading goes on.
    pub next: FeedPosition,
    /// Records before these that the node no longer has.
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
    /// Reads no record, and gives the position after the newest.
    pub const END: Self = Self {
        incarnation: u64::MAX,
        sequence: u64::MAX,
    };
}

impl Operation {
    /// An operation that succeeded.
    pub fn new(category: Category, operation: &str) -> Self {
        Self {
            time: Timestamp::NEVER,
            node: 0,
            category,
            operation: shortened(operation),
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

    /// The same for a device or module.
    #[must_use]
    pub fn of(mut self, identity: &Identity) -> Self {
        self.device_id = Some(identity.device.as_str().to_owned());
        self.module_id = identity.module.as_ref().map(|id| id.as_str().to_owned());
        self
    }

    /// The same with its client. An empty address is left out.
    #[must_use]
    pub fn via(mut self, protocol: &str, peer: &str) -> Self {
        self.protocol = Some(shortened(protocol));
        self.peer = (!peer.is_empty()).then(|| shortened(peer));
        self
    }

    /// The same with another level, and why.
    #[must_use]
    pub fn because(mut self, level: Severity, reason: &str) -> Self {
        (self.level, self.reason) = (level, Some(shortened(reason)));
        self
    }

    /// The same as an error.
    #[must_use]
    pub fn failed(mut self, code: ErrorCode, reason: &str) -> Self {
        self.code = Some(code.number());
        self.because(Severity::Error, reason)
    }

    /// The same with one more property.
    #[must_use]
    pub fn with(mut self, name: &str, value: impl ToString) -> Self {
        let value = shortened(&value.to_string());
        self.properties.insert(name.to_owned(), value);
        self
    }
}

fn shortened(text: &str) -> String {
    text[..text.floor_char_boundary(MAX_TEXT_BYTES)].to_owned()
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
