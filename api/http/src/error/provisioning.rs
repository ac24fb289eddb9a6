//! The error body of the provisioning service.

use serde::Serialize;

use super::ApiError;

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

impl ApiError {
    /// Returns the same refusal with the body of the provisioning service.
    pub(crate) fn for_provisioning_client(mut self) -> ApiError {
        self.is_for_provisioning = true;
        self
    }
}
