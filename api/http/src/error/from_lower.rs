//! Maps the errors of lower layers to HTTP errors.

use actix_web::http::StatusCode;
use roost_actors::client::HubError;
use roost_cluster::{HubAdminError, MetaRejection, SlotError, SlotRefusal};
use roost_edge::{Answer, Place, Refusal};
use roost_model::ErrorCode;

use super::{ApiError, Code};
use crate::AdminError;

impl ApiError {
    /// Reports an error with its own text. The text of a server error is only logged.
    pub(crate) fn from_lower(code: ErrorCode, error: impl std::fmt::Display) -> ApiError {
        let code = Code::from(code);
        if code.status().is_server_error() {
            ApiError::new(code, "the hub could not complete the request, try again").because(error)
        } else {
            ApiError::new(code, error.to_string())
        }
    }

    /// Returns the same refusal with the status that the edge's table gives to a device's own request.
    pub(crate) fn for_device(self) -> ApiError {
        let answer = ErrorCode::from_number(self.code.number)
            .filter(|code| Code::from(*code) == self.code)
            .map(|code| Refusal::new(code, self.text()).answer(Place::DeviceRequest));
        match answer {
            Some(Answer::Status(status)) => self.with_status(status),
            _ => self,
        }
    }
}

impl From<HubError> for ApiError {
    fn from(error: HubError) -> Self {
        let reason_code = error.reason_code();
        ApiError::from_lower(error.code(), error).with_reason_code(reason_code)
    }
}

/// The reason for rejecting a credential is only logged, as it would help an attacker. The exception is a credential
/// that was sent to the wrong hub.
impl From<Refusal> for ApiError {
    fn from(refusal: Refusal) -> Self {
        let code = Code::from(refusal.code());
        let wait = refusal.retry_after().unwrap_or_default();
        let text = match code.status() {
            StatusCode::UNAUTHORIZED if !refusal.is_misdirected() => {
                "the credentials were not accepted"
            }
            status if status.is_server_error() && refusal.reason_code().is_none() => {
                "the hub could not complete the request"
            }
            _ => {
                let error = ApiError::new(code, refusal.to_string()).retry_after(wait);
                return error.with_reason_code(refusal.reason_code());
            }
        };
        ApiError::new(code, text).because(refusal).retry_after(wait)
    }
}

impl From<AdminError> for ApiError {
    fn from(error: AdminError) -> Self {
        let code = match &error {
            AdminError::Invalid(_) => ErrorCode::ArgumentInvalid.into(),
            AdminError::UnknownNode(_) => Code::NOT_FOUND,
            AdminError::Conflict(_) => Code::CONFLICT,
            AdminError::Unavailable(_) => ErrorCode::ServiceUnavailable.into(),
        };
        ApiError::new(code, error.to_string())
    }
}

impl From<SlotError> for ApiError {
    fn from(error: SlotError) -> Self {
        let code = match &error {
            SlotError::Refused(SlotRefusal::NotFound) => Code::NOT_FOUND,
            SlotError::Refused(SlotRefusal::TooMany(_)) => ErrorCode::IotHubQuotaExceeded.into(),
            SlotError::Refused(SlotRefusal::InUse(_)) => Code::CONFLICT,
            SlotError::Refused(SlotRefusal::PastEnd(_)) | SlotError::Invalid(_) => {
                ErrorCode::ArgumentInvalid.into()
            }
            SlotError::Refused(_) => ErrorCode::PreconditionFailed.into(),
            _ => ErrorCode::ServiceUnavailable.into(),
        };
        ApiError::new(code, error.to_string())
    }
}

impl From<HubAdminError> for ApiError {
    fn from(error: HubAdminError) -> Self {
        let code = match &error {
            HubAdminError::Rejected(
                MetaRejection::UnknownHub
                | MetaRejection::UnknownAddress(_)
                | MetaRejection::NotMoving,
            ) => Code::NOT_FOUND,
            HubAdminError::Rejected(
                MetaRejection::InvalidAddress(_) | MetaRejection::TooFewNodes { .. },
            ) => ErrorCode::ArgumentInvalid.into(),
            HubAdminError::Rejected(MetaRejection::NotFormed) | HubAdminError::Unavailable(_) => {
                ErrorCode::ServiceUnavailable.into()
            }
            HubAdminError::Rejected(_)
            | HubAdminError::UpgradeUnfinished
            | HubAdminError::Impossible(_) => Code::CONFLICT,
        };
        ApiError::new(code, error.to_string())
    }
}
