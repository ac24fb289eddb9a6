//! A job's specification: action, targets and schedule.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use bincode::{Decode, Encode};

use super::error::InvalidJob;
use super::link::JobFile;
use super::rollout::Rollout;
use crate::id::{DeviceId, PartitionId};
use crate::key::SymmetricKey;
use crate::limits::Limits;
use crate::partition_hash::partition_of;
use crate::query::Source;
use crate::time::Timestamp;
use crate::twin::{Object, Patch, check_object_count};

/// A caller-chosen job id, with the same syntax as a device id.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub struct JobId(DeviceId);

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct JobSpec {
    pub targets: JobTargets,
    /// Whether the targets are devices or modules.
    pub source: Source,
    pub action: JobAction,
    pub start_at: Timestamp,
    /// `None` for a continuous rollout that runs until it is cancelled.
    pub max_duration: Option<Duration>,
    pub rollout: Option<Rollout>,
    /// The files that the action references as `${file:NAME}`.
    pub files: Vec<JobFile>,
    /// Signs the download links.
    pub link_key: SymmetricKey,
}

/// The devices or modules that a job applies to. Variants are encoded by position: append only.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum JobTargets {
    /// A condition for [`Program::of_condition`](crate::query::Program::of_condition).
    Condition(String),
    Devices(Vec<DeviceId>),
    /// The targets for which that job has failed.
    FailedOf(JobId),
}

/// The operation that a job performs on each target. Variants are encoded by position: append only.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum JobAction {
    /// Each part is a JSON object, merged into its section.
    UpdateTwin {
        tags: Option<String>,
        desired: Option<String>,
    },
    InvokeMethod {
        name: String,
        /// JSON, or empty.
        payload: String,
        response_timeout: Duration,
    },
}

/// The type of a job's action. Variants are encoded by position: append only.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum JobKind {
    UpdateTwin,
    InvokeMethod,
}

impl JobId {
    /// # Errors
    /// Fails if `text` is not a valid id, or is `query`, which is a reserved URL path.
    pub fn parse(text: &str) -> Result<Self, InvalidJob> {
        match DeviceId::parse(text) {
            Ok(_) if text.eq_ignore_ascii_case("query") => Err(InvalidJob(
                "invalid job id: \"query\" is reserved".to_owned(),
            )),
            Ok(id) => Ok(Self(id)),
            Err(error) => Err(InvalidJob(format!("invalid job id: {error}"))),
        }
    }

    pub fn as_str(&self) -> &str {
        self.0.as_str()
    }
}

impl FromStr for JobId {
    type Err = InvalidJob;

    fn from_str(text: &str) -> Result<Self, InvalidJob> {
        Self::parse(text)
    }
}

impl fmt::Display for JobId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl JobTargets {
    /// Filters a list of devices to those in `partition`. Other kinds of target are returned unchanged.
    #[must_use]
    pub fn in_partition(&self, partition: PartitionId, count: u16) -> Self {
        match self {
            Self::Devices(all) => {
                let devices = all
                    .iter()
                    .filter(|device| partition_of(device, count) == partition);
                Self::Devices(devices.cloned().collect())
            }
            other => other.clone(),
        }
    }
}

impl JobSpec {
    /// Returns the time at which the job expires.
    pub fn end_at(&self) -> Timestamp {
        let limited = self
            .max_duration
            .map(|limit| self.start_at.saturating_add(limit));
        limited.unwrap_or(Timestamp::MAX)
    }

    pub fn is_continuous(&self) -> bool {
        self.rollout
            .as_ref()
            .is_some_and(|rollout| rollout.continuous)
    }

    /// Returns whether a target starts only while it is connected.
    pub fn needs_connection(&self) -> bool {
        let awaits_report = self
            .rollout
            .as_ref()
            .is_some_and(|rollout| rollout.succeed_when.is_some());
        awaits_report || !self.files.is_empty() || self.action.kind() == JobKind::InvokeMethod
    }
}

impl JobAction {
    pub fn kind(&self) -> JobKind {
        match self {
            Self::UpdateTwin { .. } => JobKind::UpdateTwin,
            Self::InvokeMethod { .. } => JobKind::InvokeMethod,
        }
    }

    /// Returns the JSON that may contain `${file:NAME}` placeholders.
    pub fn template(&self) -> &str {
        match self {
            Self::UpdateTwin { desired, .. } => desired.as_deref().unwrap_or_default(),
            Self::InvokeMethod { payload, .. } => payload,
        }
    }

    /// Parses one section of a twin update. Returns `None` if it is absent or empty.
    ///
    /// # Errors
    /// Fails if `json` is not an object or breaks a twin limit.
    pub fn patch(json: Option<&str>, limits: &Limits) -> Result<Option<Patch>, InvalidJob> {
        let invalid = |error: &dyn fmt::Display| InvalidJob(format!("invalid updateTwin: {error}"));
        let Some(json) = json else { return Ok(None) };
        check_object_count(json, limits.max_tags_bytes.max(limits.max_desired_bytes))
            .map_err(|error| invalid(&error))?;
        let object: Object = serde_json::from_str(json).map_err(|error| invalid(&error))?;
        let patch = Patch::new(object, limits).map_err(|error| invalid(&error))?;
        Ok(Some(patch).filter(|patch| !patch.is_empty()))
    }
}

impl JobKind {
    /// Returns the job's `type` in JSON.
    pub const fn name(self) -> &'static str {
        match self {
            Self::UpdateTwin => "scheduleUpdateTwin",
            Self::InvokeMethod => "scheduleDeviceMethod",
        }
    }
}
