//! Error codes with their names and HTTP statuses.

use actix_web::http::StatusCode;
use roost_model::ErrorCode;

/// The registry error names that the C# SDK defines. Source: its `ErrorCode.cs`.
pub(super) const CSHARP_SDK_NAMES: [&str; 23] = [
    "InvalidOperation",
    "ArgumentInvalid",
    "ArgumentNull",
    "DeviceDefinedMultipleTimes",
    "DeserializationError",
    "CannotRegisterModuleToModule",
    "IotHubNotFound",
    "IotHubUnauthorizedAccess",
    "IotHubUnauthorized",
    "IotHubQuotaExceeded",
    "DeviceNotFound",
    "ModuleNotFound",
    "DeviceAlreadyExists",
    "ModuleAlreadyExistsOnDevice",
    "PreconditionFailed",
    "MessageTooLarge",
    "TooManyDevices",
    "TooManyModulesOnDevice",
    "GenericTooManyRequests",
    "ThrottlingException",
    "ServerError",
    "ServiceUnavailable",
    "PartitionNotFound",
];

/// The name, number and HTTP status of an error.
///
/// Most come from [`ErrorCode`]. The constants here are generic HTTP errors, named in the same style. The C# SDK's
/// enumeration lacks these and some of the others: it reports an unknown name as `InvalidErrorCode` and picks the
/// exception class by status.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Code {
    pub(crate) number: u32,
    pub(crate) name: &'static str,
    pub(super) status: u16,
    /// Whether the error response uses the Blob protocol's format.
    pub(super) is_blob: bool,
}

impl Code {
    pub(crate) const BAD_REQUEST: Code = Code::new(400, 400_000, "GenericBadRequest");
    pub(crate) const FORBIDDEN: Code = Code::new(403, 403_000, "GenericForbidden");
    pub(crate) const NOT_FOUND: Code = Code::new(404, 404_000, "GenericNotFound");
    pub(crate) const METHOD_NOT_ALLOWED: Code = Code::new(405, 405_000, "GenericMethodNotAllowed");
    pub(crate) const CONFLICT: Code = Code::new(409, 409_000, "GenericConflict");
    pub(crate) const TOO_LARGE: Code = Code::new(413, 413_000, "GenericRequestEntityTooLarge");

    pub(super) const fn new(status: u16, number: u32, name: &'static str) -> Self {
        Code {
            number,
            name,
            status,
            is_blob: false,
        }
    }

    /// Returns the code for a bare status produced by the web framework.
    pub(crate) fn from_status(status: StatusCode) -> Self {
        match status.as_u16() {
            401 => ErrorCode::IotHubUnauthorized.into(),
            403 => Code::FORBIDDEN,
            404 => Code::NOT_FOUND,
            405 => Code::METHOD_NOT_ALLOWED,
            408 => ErrorCode::RequestTimedOut.into(),
            409 => Code::CONFLICT,
            413 => Code::TOO_LARGE,
            415 => ErrorCode::GenericUnsupportedMediaType.into(),
            429 => ErrorCode::ThrottlingException.into(),
            503 => ErrorCode::ServiceUnavailable.into(),
            500.. => ErrorCode::ServerError.into(),
            _ => Code::BAD_REQUEST,
        }
    }

    /// Returns the name, or the nearest one in the C# SDK's enumeration. Use it for names inside documents, because
    /// that SDK fails to parse a document with an unknown name.
    pub(crate) fn csharp_sdk_name(self) -> &'static str {
        if CSHARP_SDK_NAMES.contains(&self.name) {
            return self.name;
        }
        match self.status {
            401 => "IotHubUnauthorizedAccess",
            403 => "InvalidOperation",
            404 => "DeviceNotFound",
            409 => "DeviceAlreadyExists",
            412 => "PreconditionFailed",
            413 => "MessageTooLarge",
            429 => "ThrottlingException",
            503 | 504 => "ServiceUnavailable",
            500.. => "ServerError",
            _ => "ArgumentInvalid",
        }
    }

    pub(crate) fn status(self) -> StatusCode {
        StatusCode::from_u16(self.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR)
    }
}

impl From<ErrorCode> for Code {
    fn from(code: ErrorCode) -> Self {
        Code {
            number: code.number(),
            name: code.name(),
            status: code.http_status(),
            is_blob: false,
        }
    }
}
