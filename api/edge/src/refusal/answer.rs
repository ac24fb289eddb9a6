//! The table that decides how each protocol reports a refusal.
//!
//! SDKs disagree about which errors are worth a retry, and one that gives up stays disconnected until somebody restarts
//! it. So a state that passes is reported only in ways that every SDK retries; where there is no such way, the request
//! waits. The tests compare this table with the retry rules of the SDKs.

use roost_model::ErrorCode;

/// AMQP error conditions.
pub(crate) mod condition {
    pub(crate) const ALREADY_EXISTS: &str = "com.microsoft:device-already-exists";
    pub(crate) const ARGUMENT: &str = "com.microsoft:argument-error";
    pub(crate) const DETACH_FORCED: &str = "amqp:link:detach-forced";
    pub(crate) const HUB_NOT_FOUND: &str = "com.microsoft:iot-hub-not-found-error";
    pub(crate) const INTERNAL_ERROR: &str = "amqp:internal-error";
    pub(crate) const LIMIT_EXCEEDED: &str = "amqp:resource-limit-exceeded";
    pub(crate) const LOCK_LOST: &str = "com.microsoft:message-lock-lost";
    pub(crate) const NOT_ALLOWED: &str = "amqp:not-allowed";
    pub(crate) const NOT_FOUND: &str = "amqp:not-found";
    pub(crate) const PRECONDITION: &str = "com.microsoft:precondition-failed";
    pub(crate) const STOLEN: &str = "amqp:link:stolen";
    pub(crate) const THROTTLED: &str = "com.microsoft:device-container-throttled";
    /// Used instead of `com.microsoft:server-busy`, which the Node.js device SDK does not retry.
    pub(crate) const TIMEOUT: &str = "com.microsoft:timeout";
    pub(crate) const TOO_LARGE: &str = "amqp:link:message-size-exceeded";
    pub(crate) const UNAUTHORIZED: &str = "amqp:unauthorized-access";
}

/// CONNACK "server unavailable".
const CONNACK_UNAVAILABLE: u8 = 3;
/// CONNACK "not authorized". Codes 2 and 4 are avoided, because the C SDK never retries after them.
const CONNACK_NOT_AUTHORIZED: u8 = 5;

/// Why a request was refused, in as much detail as the protocols distinguish.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cause {
    /// There is no leader, or the hub is busy, starting or stopping.
    Unavailable,
    /// A rate limit is exceeded.
    Throttled,
    /// The hub has `throttle.max_connections` devices.
    ConnectionLimit,
    /// An internal error.
    Fault,
    /// The credential is missing, wrong or expired, or lacks a permission.
    Unauthorized,
    /// The device is disabled, and presented a valid credential.
    Disabled,
    /// The device is disabled, and its gateway presented a valid credential.
    DisabledChild,
    /// A newer connection or link took over.
    Superseded,
    /// A quota of the hub is used up.
    Quota,
    /// A queue or table of the device or connection is full.
    Full,
    UnknownHub,
    NotFound,
    AlreadyExists,
    TooLarge,
    PreconditionFailed,
    LockLost,
    NotAllowed,
    Invalid,
    /// A code that only back ends meet, over HTTPS.
    Other,
}

/// Where a client meets a refusal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Place {
    /// The response to an AMQP `put-token`.
    PutToken,
    /// The attach of a device's AMQP link.
    DeviceAttach,
    /// The end of a device's open AMQP link.
    DeviceDetach,
    /// The outcome of an AMQP delivery. Back ends' links and whole connections end with the same condition.
    Outcome,
    /// A device's twin request, over MQTT or AMQP.
    TwinRequest,
    /// MQTT's CONNECT, on IoT Hub's topics.
    MqttConnect,
    /// A device's own HTTPS request.
    DeviceRequest,
}

/// What a protocol does about a refusal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Answer {
    /// Sends nothing, and tries again. An AMQP token or attach that cannot wait any longer drops the connection.
    Wait,
    /// Responds with an HTTP status.
    Status(u16),
    /// Reports an AMQP error condition.
    Condition(&'static str),
    /// Attaches the link without credit, and detaches it with this condition when the connection has finished opening.
    /// Outside a group that is opening, refuses the link with this condition.
    DetachLater(&'static str),
    /// Responds with a CONNACK return code.
    Connack(u8),
}

/// One row of the table.
struct Row {
    is_transient: bool,
    put_token: Answer,
    device_attach: Answer,
    device_detach: &'static str,
    outcome: &'static str,
    twin_request: Answer,
    connack: u8,
    device_request: u16,
}

// === impl Row ===

impl Row {
    /// A state that passes. The C# SDK retries a `put-token` only after 403, and the Java SDK forgets its subscriptions
    /// after any refused token or attach, so both wait.
    fn transient(status: u16, outcome: &'static str) -> Row {
        Row {
            is_transient: true,
            put_token: Answer::Wait,
            device_attach: Answer::Wait,
            device_detach: condition::DETACH_FORCED,
            connack: CONNACK_UNAVAILABLE,
            ..Row::permanent(status, outcome)
        }
    }

    /// A state that lasts until somebody changes the request or the hub.
    fn permanent(status: u16, condition: &'static str) -> Row {
        Row {
            is_transient: false,
            put_token: Answer::Status(status),
            device_attach: Answer::Condition(condition),
            device_detach: condition,
            outcome: condition,
            twin_request: Answer::Status(status),
            connack: CONNACK_NOT_AUTHORIZED,
            device_request: status,
        }
    }
}

// === impl Cause ===

impl Cause {
    /// The table. `status` is that of the error code.
    fn row(self, status: u16) -> Row {
        use condition::*;
        match self {
            Cause::Unavailable => Row {
                twin_request: Answer::Wait,
                ..Row::transient(status, TIMEOUT)
            },
            Cause::Throttled => Row::transient(status, THROTTLED),
            // Waiting need not help, and dropping the connection would disconnect its other devices.
            Cause::ConnectionLimit => Row {
                device_attach: Answer::Condition(DETACH_FORCED),
                ..Row::transient(status, THROTTLED)
            },
            Cause::Fault => Row {
                device_attach: Answer::Condition(INTERNAL_ERROR),
                ..Row::transient(status, INTERNAL_ERROR)
            },
            // The SDKs read 403 as a used-up quota. Refusing the token or the attach fails a whole multiplexed Java
            // client, so the device is told afterwards, as IoT Hub does.
            Cause::Disabled => Row {
                put_token: Answer::Status(200),
                device_attach: Answer::DetachLater(NOT_FOUND),
                device_request: 401,
                ..Row::permanent(status, UNAUTHORIZED)
            },
            // IoT Edge refreshes its list of children only after a 401, and forwards nothing until then.
            Cause::DisabledChild => Row::permanent(401, UNAUTHORIZED),
            Cause::Quota => Row {
                connack: CONNACK_UNAVAILABLE,
                ..Row::permanent(status, LIMIT_EXCEEDED)
            },
            Cause::Unauthorized => Row::permanent(status, UNAUTHORIZED),
            Cause::Superseded => Row::permanent(status, STOLEN),
            Cause::Full => Row::permanent(status, LIMIT_EXCEEDED),
            Cause::UnknownHub => Row::permanent(status, HUB_NOT_FOUND),
            Cause::NotFound => Row::permanent(status, NOT_FOUND),
            Cause::AlreadyExists => Row::permanent(status, ALREADY_EXISTS),
            Cause::TooLarge => Row::permanent(status, TOO_LARGE),
            Cause::PreconditionFailed => Row::permanent(status, PRECONDITION),
            Cause::LockLost => Row::permanent(status, LOCK_LOST),
            Cause::NotAllowed => Row::permanent(status, NOT_ALLOWED),
            Cause::Invalid => Row::permanent(status, ARGUMENT),
            Cause::Other => Row::permanent(status, INTERNAL_ERROR),
        }
    }

    /// Returns the cause that an error code usually has.
    pub fn of(code: ErrorCode) -> Cause {
        use ErrorCode::*;
        match code {
            IotHubNotFound => Cause::UnknownHub,
            IotHubUnauthorized | IotHubUnauthorizedAccess => Cause::Unauthorized,
            DeviceDisabled => Cause::Disabled,
            ConnectionForcefullyClosedOnNewConnection | LinkCreationConflict => Cause::Superseded,
            IotHubQuotaExceeded => Cause::Quota,
            DeviceMaximumQueueDepthExceeded
            | IotHubMaxCbsTokenExceeded
            | DeviceMaximumInFlightMethodsExceeded => Cause::Full,
            PartitionNotFound => Cause::NotFound,
            DeviceAlreadyExists | ModuleAlreadyExistsOnDevice => Cause::AlreadyExists,
            MessageTooLarge => Cause::TooLarge,
            PreconditionFailed => Cause::PreconditionFailed,
            DeviceMessageLockLost => Cause::LockLost,
            code => match code.http_status() {
                400 => Cause::Invalid,
                403 => Cause::NotAllowed,
                404 => Cause::NotFound,
                429 => Cause::Throttled,
                500 | 502 => Cause::Fault,
                503 | 504 => Cause::Unavailable,
                _ => Cause::Other,
            },
        }
    }

    /// Returns whether the state passes without anybody's help.
    pub fn is_transient(self) -> bool {
        self.row(0).is_transient
    }

    /// Returns the condition for [`Place::Outcome`].
    pub fn condition(self) -> &'static str {
        self.row(0).outcome
    }

    /// Returns what a client at `place` gets for an error `code` with this cause.
    pub(super) fn answer(self, code: ErrorCode, place: Place) -> Answer {
        let row = self.row(code.http_status());
        match place {
            Place::PutToken => row.put_token,
            Place::DeviceAttach => row.device_attach,
            Place::DeviceDetach => Answer::Condition(row.device_detach),
            Place::Outcome => Answer::Condition(row.outcome),
            Place::TwinRequest => row.twin_request,
            Place::MqttConnect => Answer::Connack(row.connack),
            Place::DeviceRequest => Answer::Status(row.device_request),
        }
    }
}

#[cfg(test)]
mod tests;
