//! Exceptions for readers of the event stream: clients that would hide a refusal from their application.

use crate::refusal::Refusal;
use crate::refusal::answer::condition;

/// The SDK of an event reader.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ReaderClient {
    /// A client that reports errors as they are.
    #[default]
    Ordinary,
    /// The `azure-eventhub` Python package. It reattaches about once a second and raises nothing unless the link was
    /// stolen, so it gets every permanent error as `amqp:link:stolen`.
    ///
    /// Source: azure-sdk-for-python, `azure/eventhub/_consumer.py` (`receive`) and `_transport/_pyamqp_transport.py`
    /// (`check_link_stolen`).
    Python,
    /// The `azeventhubs` Go module. It treats an unknown condition as a broken connection and retries for half a
    /// minute, so it gets `com.microsoft:argument-error` as `amqp:not-found`.
    ///
    /// Source: azure-sdk-for-go, `sdk/messaging/azeventhubs/internal/errors.go` (`GetRecoveryKind`).
    Go,
}

impl ReaderClient {
    /// Detects the SDK from the property `product` of the client's `open` frame.
    pub fn of(product: Option<&str>) -> ReaderClient {
        match product {
            Some("azsdk-python-eventhubs") => ReaderClient::Python,
            Some("MSGolangClient") => ReaderClient::Go,
            _ => ReaderClient::Ordinary,
        }
    }

    /// Returns the AMQP condition with which this client's reader is refused or ended.
    pub fn condition(self, refusal: &Refusal) -> &'static str {
        match (self, refusal.cause().condition()) {
            (ReaderClient::Python, _) if !refusal.is_transient() => condition::STOLEN,
            (ReaderClient::Go, condition::ARGUMENT) => condition::NOT_FOUND,
            (_, usual) => usual,
        }
    }
}

#[cfg(test)]
mod tests {
    use roost_model::ErrorCode::{self, *};

    use super::*;

    fn reported(product: &str, code: ErrorCode) -> &'static str {
        ReaderClient::of(Some(product)).condition(&Refusal::new(code, "why"))
    }

    #[test]
    fn the_python_client_gets_permanent_errors_as_link_stolen() {
        let python = "azsdk-python-eventhubs";
        assert_eq!(reported(python, ArgumentInvalid), "amqp:link:stolen");
        assert_eq!(
            reported(python, ServiceUnavailable),
            "com.microsoft:timeout"
        );
    }

    #[test]
    fn the_go_client_gets_argument_errors_as_not_found() {
        for code in [ArgumentInvalid, AmqpAddressNotFound] {
            assert_eq!(reported("MSGolangClient", code), "amqp:not-found");
        }
    }

    #[test]
    fn other_clients_get_the_original_condition() {
        assert_eq!(
            reported("MSJSClient", ArgumentInvalid),
            "com.microsoft:argument-error"
        );
        assert_eq!(ReaderClient::of(None), ReaderClient::Ordinary);
    }
}
