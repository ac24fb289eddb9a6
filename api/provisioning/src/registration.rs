//! The row of a registration: where the device is assigned, and the operation that is in progress.

use std::time::Duration;

use bincode::{Decode, Encode};
use roost_admin::provisioning::RegistrationState;
use roost_edge::Edge;
use roost_model::{DeviceId, ETag, Generation, Status, Timestamp};

use crate::assignment::Assignment;
use crate::attest::Proof;
use crate::enrollment::{InitialTwin, next_time};
use crate::error::Error;
use crate::id::Id;
use crate::issuance::Order;
use crate::settings::HubRef;
use crate::trailing::Trailing;
use crate::webhook::WebhookCall;

/// The age at which a step counts as stalled, and another node resumes it.
const STEP_TIMEOUT: Duration = Duration::from_secs(2);
/// The stall timeout for a webhook call, which makes two attempts of 5 s.
const ALLOCATION_TIMEOUT: Duration = Duration::from_secs(12);

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Registration {
    pub(crate) id: Id,
    pub(crate) group: Option<Id>,
    /// The number of the last operation. It is the operation's start time in milliseconds, so it increases even if the
    /// row is deleted and recreated.
    pub(crate) number: u64,
    /// The identity of the last registration that succeeded.
    pub(crate) assignment: Option<Assignment>,
    pub(crate) progress: Progress,
    pub(crate) created_at: Timestamp,
    pub(crate) updated_at: Timestamp,
    /// Since version 2.
    pub(crate) certificate: Trailing<CertificateState>,
}

/// The certificate of an operation whose device has sent a signing request.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) enum CertificateState {
    Requested(Box<Order>),
    /// The name of the CA, and the certificate in DER.
    Issued {
        ca: String,
        leaf: Vec<u8>,
    },
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) enum Progress {
    Assigning(Box<Operation>),
    Assigned {
        substatus: Substatus,
        /// The JSON payload that the webhook returned for the device.
        payload: Option<String>,
    },
    Failed(Error),
    Disabled,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub(crate) enum Substatus {
    Initial,
    Migrated,
    Reset,
    SameHub,
}

/// The state that any node needs to finish a registration without the device or its enrollment.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Operation {
    pub(crate) device: DeviceId,
    pub(crate) proof: Proof,
    pub(crate) iot_edge: bool,
    pub(crate) migrates_data: bool,
    /// The hub that was chosen. It has no meaning during [`Step::Allocate`].
    pub(crate) target: HubRef,
    pub(crate) twin: InitialTwin,
    pub(crate) payload: Option<String>,
    pub(crate) step: Step,
}

/// The next step of an operation.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) enum Step {
    /// Calls the webhook to select the hub.
    Allocate(WebhookCall),
    /// Disables the identity in the former hub, so that its twin is final.
    DisableOld,
    /// Creates the new identity, disabled, or adopts one that exists.
    Create,
    /// Sets the new identity's final status.
    Enable {
        placed: PlacedIdentity,
        status: Status,
        reason: Option<String>,
    },
    /// Deletes the identity in the former hub.
    DeleteOld(PlacedIdentity),
    /// Undoes the earlier steps, and fails.
    RollBack(Error),
}

/// The identity in the chosen hub.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub(crate) struct PlacedIdentity {
    pub(crate) generation: Generation,
    pub(crate) substatus: Substatus,
}

impl Registration {
    /// Returns the row with which a new operation replaces `before`.
    pub(crate) fn begin(
        id: &Id,
        group: Option<Id>,
        before: Option<&Registration>,
        progress: Progress,
        now: Timestamp,
    ) -> Registration {
        let updated_at = next_time(before.map(|before| before.updated_at), now);
        Registration {
            id: id.clone(),
            group,
            number: updated_at.as_millis(),
            assignment: before.and_then(|before| before.assignment.clone()),
            progress,
            created_at: before.map_or(now, |before| before.created_at),
            updated_at,
            certificate: Trailing(None),
        }
    }

    /// Returns the row after a step of its operation.
    pub(crate) fn advanced(&self, progress: Progress, now: Timestamp) -> Registration {
        let is_pending = matches!(progress, Progress::Assigning(_));
        Registration {
            certificate: Trailing(self.certificate.0.clone().filter(|_| is_pending)),
            progress,
            updated_at: next_time(Some(self.updated_at), now),
            id: self.id.clone(),
            group: self.group.clone(),
            assignment: self.assignment.clone(),
            ..*self
        }
    }

    /// Returns the certificate request of the operation that is in progress.
    pub(crate) fn order(&self) -> Option<&Order> {
        match &self.certificate.0 {
            Some(CertificateState::Requested(order)) => Some(order),
            _ => None,
        }
    }

    pub(crate) fn operation(&self) -> Option<&Operation> {
        match &self.progress {
            Progress::Assigning(operation) => Some(operation),
            _ => None,
        }
    }

    /// Returns whether the operation has made no progress for too long. A timestamp too far in the future also counts,
    /// because the clock of the node that wrote the row may be ahead.
    pub(crate) fn is_stalled(&self, now: Timestamp) -> bool {
        let age = now.since(self.updated_at).max(self.updated_at.since(now));
        self.operation()
            .is_some_and(|operation| match operation.step {
                Step::Allocate(_) => age >= ALLOCATION_TIMEOUT,
                _ => age >= STEP_TIMEOUT,
            })
    }

    pub(crate) fn etag(&self) -> ETag {
        ETag(self.updated_at.as_millis())
    }

    /// Returns the state for the service API, with the group and the cause of a failure.
    pub(crate) fn state(&self, own_hub: &Edge) -> RegistrationState {
        let mut state = self.state_for_device(own_hub);
        state.enrollment_group_id = self.group.as_ref().map(|id| id.as_str().to_owned());
        if let Progress::Failed(error) = &self.progress {
            state.error_message = Some(error.to_string());
        }
        state
    }

    pub(crate) fn state_for_device(&self, own_hub: &Edge) -> RegistrationState {
        let mut state = RegistrationState {
            registration_id: self.id.as_str().to_owned(),
            status: self.progress.name().to_owned(),
            created_date_time_utc: Some(self.created_at.to_iso()),
            last_updated_date_time_utc: Some(self.updated_at.to_iso()),
            etag: Some(self.etag().to_string()),
            ..RegistrationState::default()
        };
        match (&self.progress, &self.assignment) {
            (Progress::Assigned { substatus, payload }, Some(assignment)) => {
                state.substatus = Some(substatus.name().to_owned());
                state.assigned_hub = Some(assignment.hub.name(own_hub));
                state.device_id = Some(assignment.device.to_string());
                state.payload = payload
                    .as_deref()
                    .and_then(|text| serde_json::from_str(text).ok());
            }
            (Progress::Failed(error), _) => {
                state.error_code = Some(error.code().number());
                state.error_message = Some(error.message().to_owned());
            }
            _ => {}
        }
        state
    }
}

impl Progress {
    pub(crate) fn name(&self) -> &'static str {
        match self {
            Progress::Assigning(_) => "assigning",
            Progress::Assigned { .. } => "assigned",
            Progress::Failed(_) => "failed",
            Progress::Disabled => "disabled",
        }
    }
}

impl Substatus {
    fn name(self) -> &'static str {
        match self {
            Substatus::Initial => "initialAssignment",
            Substatus::Migrated => "deviceDataMigrated",
            Substatus::Reset => "deviceDataReset",
            Substatus::SameHub => "reprovisionedToInitialAssignment",
        }
    }
}
