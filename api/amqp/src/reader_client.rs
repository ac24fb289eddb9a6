//! Adapts errors for Event Hubs clients that would otherwise hide a refused reader from the application.
//!
//! - Python reattaches about once a second and raises nothing unless the link was stolen, so every permanent error is
//!   sent as `amqp:link:stolen`.
//! - Go treats unknown conditions as a broken connection and retries for half a minute, so
//!   `com.microsoft:argument-error` is sent as `amqp:not-found`.
//!
//! Source: azure-sdk-for-python, `azure/eventhub/_consumer.py` (`receive`) and
//! `_transport/_pyamqp_transport.py` (`check_link_stolen`); azure-sdk-for-go,
//! `sdk/messaging/azeventhubs/internal/errors.go` (`GetRecoveryKind`).

use roost_edge::Refusal;

use crate::codec::performative::{AmqpError, condition};
use crate::codec::{Map, Value};
use crate::error::{self, ARGUMENT};

/// The SDK of an event reader, if it needs adapted errors.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum ReaderClient {
    /// A client that reports errors as they are.
    #[default]
    Ordinary,
    /// The `azure-eventhub` Python package.
    Python,
    /// The `azeventhubs` Go module.
    Go,
}

impl ReaderClient {
    /// Detects the SDK from the properties of the client's open frame.
    pub(crate) fn of(properties: Option<&Map>) -> ReaderClient {
        let product = properties.and_then(|properties| properties.get("product"));
        match product.and_then(Value::as_text) {
            Some("azsdk-python-eventhubs") => ReaderClient::Python,
            Some("MSGolangClient") => ReaderClient::Go,
            _ => ReaderClient::Ordinary,
        }
    }

    /// Returns the error with which a reader is refused or ended.
    pub(crate) fn error(self, refusal: &Refusal) -> AmqpError {
        let mut error = error::error(refusal);
        let reported = match self {
            _ if refusal.is_transient() => return error,
            ReaderClient::Python => condition::STOLEN,
            ReaderClient::Go if error.condition == ARGUMENT => condition::NOT_FOUND,
            ReaderClient::Ordinary | ReaderClient::Go => return error,
        };
        if error.condition != reported {
            // Preserve the original condition in the description.
            let text = error.description.unwrap_or_default();
            error.description = Some(format!("{text} ({})", error.condition));
            error.condition = reported;
        }
        error
    }
}

#[cfg(test)]
mod tests {
    use roost_model::ErrorCode;

    use super::*;

    fn reported(product: &str, code: ErrorCode) -> (String, String) {
        let properties = Map::new().symbol("product", product);
        let client = ReaderClient::of(Some(&properties));
        let error = client.error(&Refusal::new(code, "why"));
        (error.condition.to_string(), error.description.unwrap())
    }

    #[test]
    fn the_python_client_gets_permanent_errors_as_link_stolen() {
        let python = "azsdk-python-eventhubs";
        let (condition, text) = reported(python, ErrorCode::ArgumentInvalid);
        assert_eq!(condition, "amqp:link:stolen");
        assert_eq!(
            text,
            "ErrorCode:ArgumentInvalid;why (com.microsoft:argument-error)"
        );
        let stolen = ErrorCode::ConnectionForcefullyClosedOnNewConnection;
        assert!(reported(python, stolen).1.ends_with(";why"));
        let (condition, _) = reported(python, ErrorCode::ServiceUnavailable);
        assert_eq!(condition, "com.microsoft:timeout", "should be retryable");
    }

    #[test]
    fn the_go_client_gets_argument_errors_as_not_found() {
        let go = "MSGolangClient";
        assert_eq!(reported(go, ErrorCode::ArgumentInvalid).0, "amqp:not-found");
        assert_eq!(
            reported(go, ErrorCode::AmqpAddressNotFound).0,
            "amqp:not-found"
        );
    }

    #[test]
    fn other_clients_get_the_original_condition() {
        let (condition, text) = reported("MSJSClient", ErrorCode::ArgumentInvalid);
        assert_eq!(condition, "com.microsoft:argument-error");
        assert_eq!(text, "ErrorCode:ArgumentInvalid;why");
        assert_eq!(ReaderClient::of(None), ReaderClient::Ordinary);
    }
}
