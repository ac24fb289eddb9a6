//! Kafka's error codes, and the causes of a producer's failures.

use std::fmt;
use std::time::Duration;

use roost_actors::sink::{Cause as SinkCause, SinkError};
use roost_model::routing::FailureKind;

use crate::dial::Server;

/// An error code of the protocol.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Code(pub(super) i16);

macro_rules! codes {
    ($($name:ident = $number:literal,)*) => {
        impl Code {
            $(pub(super) const $name: Self = Self($number);)*
        }

        /// Prints the name that Kafka's documentation and logs use.
        impl fmt::Display for Code {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                match *self {
                    $(Self::$name => f.write_str(stringify!($name)),)*
                    Self(number) => write!(f, "error code {number}"),
                }
            }
        }
    };
}

codes! {
    UNKNOWN_SERVER_ERROR = -1,
    NONE = 0,
    CORRUPT_MESSAGE = 2,
    UNKNOWN_TOPIC_OR_PARTITION = 3,
    LEADER_NOT_AVAILABLE = 5,
    NOT_LEADER_OR_FOLLOWER = 6,
    REQUEST_TIMED_OUT = 7,
    MESSAGE_TOO_LARGE = 10,
    COORDINATOR_LOAD_IN_PROGRESS = 14,
    INVALID_TOPIC_EXCEPTION = 17,
    RECORD_LIST_TOO_LARGE = 18,
    NOT_ENOUGH_REPLICAS = 19,
    NOT_ENOUGH_REPLICAS_AFTER_APPEND = 20,
    TOPIC_AUTHORIZATION_FAILED = 29,
    CLUSTER_AUTHORIZATION_FAILED = 31,
    INVALID_TIMESTAMP = 32,
    UNSUPPORTED_SASL_MECHANISM = 33,
    ILLEGAL_SASL_STATE = 34,
    UNSUPPORTED_FOR_MESSAGE_FORMAT = 43,
    POLICY_VIOLATION = 44,
    OUT_OF_ORDER_SEQUENCE_NUMBER = 45,
    DUPLICATE_SEQUENCE_NUMBER = 46,
    INVALID_PRODUCER_EPOCH = 47,
    INVALID_PRODUCER_ID_MAPPING = 49,
    KAFKA_STORAGE_ERROR = 56,
    UNKNOWN_PRODUCER_ID = 59,
    INVALID_RECORD = 87,
    THROTTLING_QUOTA_EXCEEDED = 89,
}

/// What has to change for a request to succeed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    /// A server cannot be reached, or does not answer.
    Network(FailureKind),
    /// The same for an address that only the brokers advertise, or a TLS error there.
    Advertised(FailureKind),
    /// The TLS handshake fails.
    Tls,
    ClientCertificate,
    /// The listener speaks another protocol than the URL says.
    Protocol,
    /// The listener seems to require SASL, which the endpoint does not use.
    MissingLogin,
    /// The listener does not use SASL.
    UnexpectedLogin,
    Mechanism,
    Credentials,
    UnknownTopic,
    MissingRight,
    /// The broker does not allow idempotent producers.
    NoIdempotence,
    Quota,
    /// A write violates a policy, which is how Event Hubs reports heavy throttling.
    Policy,
    /// The cluster's state, such as a partition without a leader.
    Broker,
}

#[derive(Debug, Clone, thiserror::Error)]
#[error("{reason}")]
pub(super) struct Error {
    pub(super) cause: Cause,
    pub(super) reason: String,
    /// The cause that the dialer or the TLS handshake has reported.
    pub(super) transport_cause: Option<SinkCause>,
}

impl Error {
    pub(super) fn new(cause: Cause, reason: impl Into<String>) -> Self {
        let reason = reason.into();
        Self {
            cause,
            reason,
            transport_cause: None,
        }
    }

    pub(super) fn of_transport(cause: Cause, error: SinkError) -> Self {
        Self {
            cause,
            reason: error.reason,
            transport_cause: error.cause,
        }
    }

    pub(super) fn timeout(server: &Server, limit: Duration) -> Self {
        let reason = format!("no answer from {server} within {limit:?}");
        Self::new(Cause::Network(FailureKind::Timeout), reason)
    }

    pub(super) fn leaderless(topic: &str, partition: i32) -> Self {
        let reason = format!(
            "partition {partition} of the topic {topic} has no leader: start a broker that has an in-sync replica of it"
        );
        Self::new(Cause::Broker, reason)
    }

    /// Explains the code with which a broker has refused a request for `topic`.
    pub(super) fn of_topic(topic: &str, code: Code) -> Self {
        match code {
            Code::UNKNOWN_TOPIC_OR_PARTITION | Code::INVALID_TOPIC_EXCEPTION => Self::new(
                Cause::UnknownTopic,
                format!("the topic {topic} does not exist, and the hub creates none ({code})"),
            ),
            // A user who may write to no topic is already refused a producer id.
            Code::TOPIC_AUTHORIZATION_FAILED | Code::CLUSTER_AUTHORIZATION_FAILED => Self::new(
                Cause::MissingRight,
                format!("the user needs an ACL for Write on the topic {topic} ({code})"),
            ),
            Code::THROTTLING_QUOTA_EXCEEDED => {
                Self::new(Cause::Quota, format!("a quota is exceeded ({code})"))
            }
            _ => Self::new(
                Cause::Broker,
                format!("the topic {topic} is not available ({code})"),
            ),
        }
    }

    /// Explains the code with which a leader has refused a batch.
    pub(super) fn of_partition(topic: &str, partition: i32, code: Code, detail: &str) -> Self {
        let problem = match code {
            Code::TOPIC_AUTHORIZATION_FAILED
            | Code::CLUSTER_AUTHORIZATION_FAILED
            | Code::THROTTLING_QUOTA_EXCEEDED => return Self::of_topic(topic, code),
            Code::NOT_ENOUGH_REPLICAS | Code::NOT_ENOUGH_REPLICAS_AFTER_APPEND => {
                "has fewer in-sync replicas than min.insync.replicas"
            }
            Code::REQUEST_TIMED_OUT => "is not replicated in time",
            Code::MESSAGE_TOO_LARGE => "takes no record above its max.message.bytes",
            Code::POLICY_VIOLATION => "is throttled",
            _ => "refuses the write",
        };
        let separator = if detail.is_empty() { "" } else { ": " };
        let reason = format!(
            "partition {partition} of the topic {topic} {problem} ({code}){separator}{detail}"
        );
        match code {
            Code::POLICY_VIOLATION => Self::new(Cause::Policy, reason),
            _ => Self::new(Cause::Broker, reason),
        }
    }

    /// Returns whether an immediate retry would get the same answer from this broker.
    pub(super) fn is_final(&self) -> bool {
        use Cause::*;
        matches!(
            self.cause,
            Mechanism | Credentials | UnknownTopic | MissingRight | NoIdempotence | Quota
        )
    }
}

/// Explains what it can mean that a leader has refused a producer's id or sequence number.
pub(super) fn restart_warning(
    topic: &str,
    partition: i32,
    code: Code,
    was_in_doubt: bool,
) -> String {
    let mut warning = format!(
        "partition {partition} of the topic {topic} has lost the producer's state ({code}), so the hub takes a new producer id"
    );
    if code == Code::OUT_OF_ORDER_SEQUENCE_NUMBER {
        warning += "; Kafka may have lost confirmed records";
    }
    if was_in_doubt {
        warning += "; one batch may be stored twice";
    }
    warning
}

impl From<Error> for SinkError {
    fn from(error: Error) -> Self {
        use Cause::*;
        let kind = match error.cause {
            Network(kind) | Advertised(kind) => kind,
            UnexpectedLogin | Mechanism | Credentials | MissingRight => FailureKind::Unauthorized,
            UnknownTopic => FailureKind::NotFound,
            Quota | Policy => FailureKind::Throttled,
            Tls | ClientCertificate | Protocol | MissingLogin | NoIdempotence | Broker => {
                FailureKind::Transient
            }
        };
        let cause = match error.cause {
            ClientCertificate => Some(SinkCause::ClientCertificate),
            _ => error.transport_cause,
        };
        SinkError::new(kind, error.reason).with_cause(cause)
    }
}
