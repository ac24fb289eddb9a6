//! Maps refusals to AMQP errors.
//!
//! Source: azure-iot-sdk-node, `common/transport/amqp/src/amqp_common_errors.ts` (the conditions that it recognizes).

use roost_edge::Refusal;
use roost_model::ErrorCode;

use crate::codec::performative::{AmqpError, condition};
use crate::codec::{Map, Symbol};

/// The request is invalid, and a retry cannot help.
pub(crate) const ARGUMENT: Symbol = Symbol::constant("com.microsoft:argument-error");

/// Vendor conditions that SDKs map to errors of their own.
mod vendor {
    use crate::codec::Symbol;

    pub(super) const THROTTLED: Symbol =
        Symbol::constant("com.microsoft:device-container-throttled");
    pub(super) const TIMEOUT: Symbol = Symbol::constant("com.microsoft:timeout");
    pub(super) const PRECONDITION: Symbol = Symbol::constant("com.microsoft:precondition-failed");
    pub(super) const LOCK_LOST: Symbol = Symbol::constant("com.microsoft:message-lock-lost");
    pub(super) const HUB_NOT_FOUND: Symbol =
        Symbol::constant("com.microsoft:iot-hub-not-found-error");
    pub(super) const ALREADY_EXISTS: Symbol =
        Symbol::constant("com.microsoft:device-already-exists");
}

/// Converts a refusal to an AMQP error.
pub(crate) fn error(refusal: &Refusal) -> AmqpError {
    let code = refusal.code();
    // The code precedes the text, as it does in the body of an HTTP error.
    let description = format!("ErrorCode:{};{refusal}", code.name());
    let info = Map::new()
        .symbol("iothub-errorcode", code.name().to_owned())
        .symbol("errorCode", i64::from(code.number()));
    AmqpError::new(condition_of(code), description).with_info(info)
}

/// Returns the error for a refused device link. The C# SDK never retries `com.microsoft:timeout` there, so it is
/// replaced by `amqp:link:detach-forced`, which all SDKs retry. Source: azure-iot-sdk-csharp, `AmqpIotErrorAdapter.cs`
/// (`ToIotHubClientContract(AmqpException)`).
pub(crate) fn device_link(refusal: &Refusal) -> AmqpError {
    let mut error = error(refusal);
    if error.condition == vendor::TIMEOUT {
        error.condition = condition::DETACH_FORCED;
    }
    error
}

/// Returns whether the hub is busy, throttles or has no leader. Such refusals can be very frequent, so they are counted
/// and not logged.
pub(crate) fn is_overload(refusal: &Refusal) -> bool {
    refusal.retry_after().is_some()
}

pub(crate) fn condition_of(code: ErrorCode) -> Symbol {
    match code {
        ErrorCode::DeviceNotFound | ErrorCode::ModuleNotFound | ErrorCode::PartitionNotFound => {
            condition::NOT_FOUND
        }
        ErrorCode::IotHubNotFound => vendor::HUB_NOT_FOUND,
        ErrorCode::IotHubUnauthorized
        | ErrorCode::IotHubUnauthorizedAccess
        | ErrorCode::DeviceDisabled => condition::UNAUTHORIZED_ACCESS,
        ErrorCode::DeviceMaximumQueueDepthExceeded
        | ErrorCode::IotHubQuotaExceeded
        | ErrorCode::IotHubMaxCbsTokenExceeded
        | ErrorCode::DeviceMaximumInFlightMethodsExceeded => condition::RESOURCE_LIMIT_EXCEEDED,
        ErrorCode::MessageTooLarge => condition::MESSAGE_SIZE_EXCEEDED,
        ErrorCode::ConnectionForcefullyClosedOnNewConnection | ErrorCode::LinkCreationConflict => {
            condition::STOLEN
        }
        ErrorCode::PreconditionFailed => vendor::PRECONDITION,
        ErrorCode::DeviceMessageLockLost => vendor::LOCK_LOST,
        ErrorCode::DeviceAlreadyExists | ErrorCode::ModuleAlreadyExistsOnDevice => {
            vendor::ALREADY_EXISTS
        }
        ErrorCode::OperationNotAvailableInCurrentTier => condition::NOT_ALLOWED,
        code => match code.http_status() {
            400 => ARGUMENT,
            403 => condition::NOT_ALLOWED,
            404 => condition::NOT_FOUND,
            429 => vendor::THROTTLED,
            // Not com.microsoft:server-busy, which Node.js' device SDK neither recognizes nor retries
            // (azure-iot-sdk-node, `amqp_common_errors.ts`). Event Hubs clients retry both.
            503 | 504 => vendor::TIMEOUT,
            _ => condition::INTERNAL_ERROR,
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn condition_for(code: ErrorCode) -> String {
        error(&Refusal::new(code, "why")).condition.to_string()
    }

    #[test]
    fn error_codes_map_to_the_conditions_that_sdks_expect() {
        for (code, expected) in [
            (ErrorCode::DeviceNotFound, "amqp:not-found"),
            (ErrorCode::IotHubUnauthorized, "amqp:unauthorized-access"),
            (ErrorCode::DeviceDisabled, "amqp:unauthorized-access"),
            (
                ErrorCode::DeviceMaximumQueueDepthExceeded,
                "amqp:resource-limit-exceeded",
            ),
            (
                ErrorCode::MessageTooLarge,
                "amqp:link:message-size-exceeded",
            ),
            (ErrorCode::ArgumentInvalid, "com.microsoft:argument-error"),
            (
                ErrorCode::ThrottlingException,
                "com.microsoft:device-container-throttled",
            ),
            (
                ErrorCode::ConnectionForcefullyClosedOnNewConnection,
                "amqp:link:stolen",
            ),
        ] {
            assert_eq!(condition_for(code), expected);
        }
    }

    /// The conditions after which azure-iot-sdk-node tries again: `amqp_common_errors.ts` together with
    /// `retry_error_filter.ts`.
    #[test]
    fn the_node_sdk_retries_every_transient_error() {
        let retried = [
            "amqp:internal-error",
            "amqp:link:detach-forced",
            "com.microsoft:device-container-throttled",
            "com.microsoft:timeout",
        ];
        for code in [
            ErrorCode::ServiceUnavailable,
            ErrorCode::GatewayTimeout,
            ErrorCode::ServerError,
            ErrorCode::ThrottlingException,
        ] {
            assert!(code.is_transient(), "{code}");
            let actual = condition_for(code);
            assert!(retried.contains(&actual.as_str()), "{code}: {actual}");
        }
        let refused = device_link(&Refusal::new(ErrorCode::ServiceUnavailable, "why"));
        assert_eq!(refused.condition, condition::DETACH_FORCED);
        let refused = device_link(&Refusal::new(ErrorCode::DeviceNotFound, "why"));
        assert_eq!(refused.condition, condition::NOT_FOUND);
    }

    #[test]
    fn the_code_appears_in_the_description_and_the_info() {
        let error = error(&Refusal::new(
            ErrorCode::DeviceNotFound,
            "d is not registered",
        ));
        let text = error.description.unwrap();
        assert_eq!(text, "ErrorCode:DeviceNotFound;d is not registered");
        let info = error.info.unwrap();
        assert_eq!(
            info.get("iothub-errorcode").unwrap().as_text(),
            Some("DeviceNotFound")
        );
        assert_eq!(info.get("errorCode").unwrap().as_integer(), Some(404_001));
    }
}
