//! The error body of the provisioning service.

use serde::Serialize;

use super::{ApiError, BodyFormat};

/// The body of a refusal by the provisioning service.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, schema(as = ProvisioningError))]
pub(crate) struct ProvisioningErrorBody {
    /// Six digits; the first three are the HTTP status.
    #[cfg_attr(test, schema(example = 401002))]
    error_code: u32,
    /// Ties the response to a line in the log.
    tracking_id: String,
    message: String,
    timestamp_utc: String,
}

impl ProvisioningErrorBody {
    pub(super) fn of(error: &ApiError) -> Self {
        ProvisioningErrorBody {
            error_code: error.code.number,
            tracking_id: error.tracking.id(),
            message: error.text.clone(),
            timestamp_utc: error.tracking.time().to_iso(),
        }
    }
}

/// The body of a refusal by the provisioning service API: the hub's fields, then those of the provisioning service.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct EnrollmentErrorBody {
    message: String,
    exception_message: String,
    /// Comes last, so that its `message` wins in parsers that ignore case.
    #[serde(flatten)]
    provisioning: ProvisioningErrorBody,
}

impl EnrollmentErrorBody {
    pub(super) fn of(error: &ApiError) -> Self {
        let hub = error.body();
        EnrollmentErrorBody {
            message: hub.message,
            exception_message: hub.exception_message,
            provisioning: ProvisioningErrorBody::of(error),
        }
    }
}

impl ApiError {
    /// Returns the same refusal with the fields of both the hub and the provisioning service.
    pub(crate) fn for_enrollment_client(mut self) -> ApiError {
        self.format = BodyFormat::Both;
        self
    }

    /// Returns the same refusal with the body of the provisioning service.
    pub(crate) fn for_provisioning_client(mut self) -> ApiError {
        self.format = BodyFormat::Provisioning;
        self
    }
}
