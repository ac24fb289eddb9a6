//! Per-target job records.

use bincode::{Decode, Encode};
use serde_json::{Value, json};

use super::spec::{JobId, JobKind};
use crate::id::{Generation, Identity};
use crate::limits::MAX_JOB_ANSWER_BYTES;
use crate::time::Timestamp;

/// Starts the description of a [`TargetFault::TwinUpdateRefused`] error if a newer job caused it. It is stored, and
/// identifies such errors, so it must not change.
const SUPERSEDED: &str = "superseded by job ";

/// The record of one target, as `devices.jobs` shows it.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct TargetRecord {
    /// Incremented on every change, for compare-and-swap.
    pub version: u32,
    pub kind: JobKind,
    /// The identity's generation when selected. A recreated identity is a different target.
    pub generation: Generation,
    pub state: TargetState,
    pub attempts: u8,
    /// The wave in which the target was first attempted, numbered from 1; 0 if the job is not a rollout.
    pub wave: u32,
    pub created_at: Timestamp,
    /// When the latest attempt began.
    pub started_at: Option<Timestamp>,
    pub updated_at: Timestamp,
    /// The response to the last attempt.
    pub response: Option<MethodResponse>,
    pub error: Option<TargetError>,
}

/// The progress of a job on one target. Variants are encoded by position: append only.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum TargetState {
    Pending,
    /// A leader may have called the method. No other leader calls it for this attempt.
    Calling {
        reported_version: u64,
    },
    /// The action was performed, and the target is waiting for `succeedWhen`.
    Awaiting {
        deadline: Timestamp,
        /// `$version` of the reported properties when the attempt began.
        reported_version: u64,
    },
    /// An attempt has failed, and another one is allowed.
    Retrying {
        not_before: Timestamp,
        /// When the leader next checks the target, unless the device connects first.
        due: Timestamp,
        /// The target fails if the retry has not started by this time.
        deadline: Timestamp,
    },
    Completed,
    Failed,
    Canceled,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct MethodResponse {
    pub status: i32,
    /// JSON, possibly truncated.
    pub payload: String,
    /// Whether `payload` was truncated.
    pub is_cut: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct TargetError {
    pub fault: TargetFault,
    pub description: String,
}

/// The `code` of a record's error. Variants are encoded by position: append only.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, serde::Serialize)]
pub enum TargetFault {
    DeviceNotFound,
    DeviceNotOnline,
    /// The twin cannot hold the update, or a newer job has [superseded](TargetError::is_superseded) it.
    TwinUpdateRefused,
    /// The device did not answer the method in time.
    GatewayTimeout,
    /// The method may or may not have run. It is never called again.
    OutcomeUnknown,
    MethodFailed,
    ReportedFailure,
    TimedOut,
    UnknownTimeZone,
}

impl TargetState {
    pub fn has_ended(self) -> bool {
        matches!(self, Self::Completed | Self::Failed | Self::Canceled)
    }

    /// Returns when the leader must next check a running target.
    pub fn due(self) -> Option<Timestamp> {
        match self {
            Self::Calling { .. } => Some(Timestamp::MAX),
            Self::Awaiting { deadline, .. } => Some(deadline),
            Self::Retrying { due, .. } => Some(due),
            _ => None,
        }
    }

    /// Returns the `status` string.
    pub fn name(self) -> &'static str {
        match self {
            Self::Pending => "pending",
            Self::Calling { .. } | Self::Awaiting { .. } | Self::Retrying { .. } => "running",
            Self::Completed => "completed",
            Self::Failed => "failed",
            Self::Canceled => "canceled",
        }
    }
}

impl MethodResponse {
    /// Keeps the first [`MAX_JOB_ANSWER_BYTES`] of the payload.
    pub fn new(status: i32, payload: &[u8]) -> Self {
        let kept = &payload[..payload.len().min(MAX_JOB_ANSWER_BYTES)];
        Self {
            status,
            payload: String::from_utf8_lossy(kept).into_owned(),
            is_cut: kept.len() < payload.len(),
        }
    }

    /// Converts to JSON. A truncated or non-JSON payload becomes a string.
    fn to_json(&self) -> Value {
        let payload = match self.payload.as_str() {
            "" => Value::Null,
            text if self.is_cut => text.into(),
            text => serde_json::from_str(text).unwrap_or_else(|_| text.into()),
        };
        let mut response = json!({ "status": self.status, "payload": payload });
        if self.is_cut {
            response["payloadTruncated"] = true.into();
        }
        response
    }
}

impl TargetError {
    pub fn new(fault: TargetFault, description: impl Into<String>) -> Self {
        Self {
            fault,
            description: description.into(),
        }
    }

    /// Creates the error for a target whose update, or a part of it, conflicts with that of the newer `job`.
    pub fn superseded(job: &JobId) -> Self {
        Self::new(TargetFault::TwinUpdateRefused, format!("{SUPERSEDED}{job}"))
    }

    pub fn is_superseded(&self) -> bool {
        self.fault == TargetFault::TwinUpdateRefused && self.description.starts_with(SUPERSEDED)
    }

    fn to_json(&self) -> Value {
        let code = if self.is_superseded() {
            json!("Superseded")
        } else {
            json!(self.fault)
        };
        json!({ "code": code, "description": self.description })
    }

    /// Creates the error for a target that no longer exists in the selected generation.
    pub fn not_found() -> Self {
        Self::new(
            TargetFault::DeviceNotFound,
            "the device does not exist, or was deleted after the job began",
        )
    }
}

impl TargetRecord {
    pub fn pending(kind: JobKind, generation: Generation, at: Timestamp) -> Self {
        Self {
            version: 0,
            kind,
            generation,
            state: TargetState::Pending,
            attempts: 0,
            wave: 0,
            created_at: at,
            started_at: None,
            updated_at: at,
            response: None,
            error: None,
        }
    }

    /// Returns the error, unless it only records that a newer job superseded the update.
    pub fn failure(&self) -> Option<TargetError> {
        self.error.clone().filter(|error| !error.is_superseded())
    }

    /// Returns whether a newer job has ended this target.
    pub fn is_superseded(&self) -> bool {
        self.state == TargetState::Canceled
            && self.error.as_ref().is_some_and(TargetError::is_superseded)
    }

    /// Returns the record as a row of `devices.jobs`. Source: IoT Hub developer guide, query language, "Job queries".
    pub fn to_json(&self, job: &JobId, identity: &Identity) -> Value {
        let outcome = self
            .response
            .as_ref()
            .map(|response| json!({ "deviceMethodResponse": response.to_json() }));
        let error = self.error.as_ref().map(TargetError::to_json);
        let fields = [
            ("deviceId", Some(identity.device.as_str().into())),
            (
                "moduleId",
                identity
                    .module
                    .as_ref()
                    .map(|module| module.as_str().into()),
            ),
            ("jobId", Some(job.as_str().into())),
            ("jobType", Some(self.kind.name().into())),
            ("status", Some(self.state.name().into())),
            ("createdDateTimeUtc", Some(self.created_at.to_iso().into())),
            ("startTimeUtc", self.started_at.map(|at| at.to_iso().into())),
            (
                "endTimeUtc",
                self.state
                    .has_ended()
                    .then(|| self.updated_at.to_iso().into()),
            ),
            (
                "lastUpdatedDateTimeUtc",
                Some(self.updated_at.to_iso().into()),
            ),
            ("outcome", outcome),
            ("error", error),
            ("attempts", Some(self.attempts.into())),
            ("wave", (self.wave > 0).then(|| self.wave.into())),
        ];
        let present = fields
            .into_iter()
            .filter_map(|(name, value)| Some((name.to_owned(), value?)));
        Value::Object(present.collect())
    }
}
