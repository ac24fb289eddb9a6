//! The AMQP `error` type [2.8.14].

use crate::codec::composite::composite;
use crate::codec::{Map, Symbol};

composite! {
    /// The error carried by a `detach`, `end` or `close` frame, or by a `rejected` outcome.
    pub struct AmqpError = ERROR {
        /// A standard [`condition`] or a vendor-specific one.
        condition: Symbol => required,
        /// A human-readable description.
        description: Option<String> => optional,
        /// Machine-readable details, such as the target of a redirect.
        info: Option<Map> => optional,
    }
}

impl AmqpError {
    /// Creates an error without `info`.
    pub fn new(condition: impl Into<Symbol>, description: impl Into<String>) -> AmqpError {
        AmqpError {
            condition: condition.into(),
            description: Some(description.into()),
            info: None,
        }
    }

    /// Sets the machine-readable details.
    #[must_use]
    pub fn with_info(mut self, info: Map) -> AmqpError {
        self.info = Some(info);
        self
    }
}

/// The standard error conditions.
#[expect(
    missing_docs,
    reason = "the names are those of the standard [2.8.15] to [2.8.18]"
)]
pub mod condition {
    use crate::codec::Symbol;

    macro_rules! conditions {
        ($($name:ident = $text:literal;)*) => {
            $(pub const $name: Symbol = Symbol::constant($text);)*
        };
    }

    conditions! {
        INTERNAL_ERROR = "amqp:internal-error";
        NOT_FOUND = "amqp:not-found";
        UNAUTHORIZED_ACCESS = "amqp:unauthorized-access";
        DECODE_ERROR = "amqp:decode-error";
        RESOURCE_LIMIT_EXCEEDED = "amqp:resource-limit-exceeded";
        NOT_ALLOWED = "amqp:not-allowed";
        INVALID_FIELD = "amqp:invalid-field";
        NOT_IMPLEMENTED = "amqp:not-implemented";
        RESOURCE_LOCKED = "amqp:resource-locked";
        PRECONDITION_FAILED = "amqp:precondition-failed";
        RESOURCE_DELETED = "amqp:resource-deleted";
        ILLEGAL_STATE = "amqp:illegal-state";
        FRAME_SIZE_TOO_SMALL = "amqp:frame-size-too-small";
        CONNECTION_FORCED = "amqp:connection:forced";
        FRAMING_ERROR = "amqp:connection:framing-error";
        CONNECTION_REDIRECT = "amqp:connection:redirect";
        WINDOW_VIOLATION = "amqp:session:window-violation";
        ERRANT_LINK = "amqp:session:errant-link";
        HANDLE_IN_USE = "amqp:session:handle-in-use";
        UNATTACHED_HANDLE = "amqp:session:unattached-handle";
        DETACH_FORCED = "amqp:link:detach-forced";
        TRANSFER_LIMIT_EXCEEDED = "amqp:link:transfer-limit-exceeded";
        MESSAGE_SIZE_EXCEEDED = "amqp:link:message-size-exceeded";
        LINK_REDIRECT = "amqp:link:redirect";
        STOLEN = "amqp:link:stolen";
    }
}
