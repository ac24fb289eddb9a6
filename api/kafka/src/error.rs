//! The errors of a connection, and those of one partition in a request.

use std::io;

use kafka_protocol::ResponseError;
use roost_actors::client::HubError;
use roost_edge::Refusal;
use thiserror::Error;

use crate::request::InvalidRequest;

/// Why a connection ends.
#[derive(Debug, Error)]
pub(crate) enum ConnectionError {
    #[error("the connection was closed: {0}")]
    Io(#[from] io::Error),
    #[error("the connection was idle")]
    Idle,
    #[error("a request has a length of {length} bytes; at most {limit} are allowed")]
    FrameSize { length: u32, limit: usize },
    #[error(transparent)]
    Request(#[from] InvalidRequest),
    #[error("the client did not authenticate in time")]
    AuthenticationTimeout,
    #[error("{1}")]
    Refused(ResponseError, String),
    #[error(transparent)]
    Unavailable(Refusal),
    #[error(transparent)]
    Revoked(Refusal),
    #[error("the client stopped reading a response")]
    Stalled,
    #[error("cannot create a response: {0}")]
    Internal(String),
}

impl ConnectionError {
    /// Returns the label for the metric of refusals, or `None` if nothing was refused.
    pub(crate) fn reason(&self) -> Option<String> {
        let reason = match self {
            // Rustls reports an invalid record in this way.
            Self::Io(error) if error.kind() == io::ErrorKind::InvalidData => "Malformed",
            Self::Io(_) | Self::Idle => return None,
            Self::Refused(error, _) => return Some(error.to_string()),
            Self::FrameSize { .. } => "FrameSize",
            Self::Request(InvalidRequest::NotOffered { .. }) => "UnsupportedVersion",
            Self::Request(_) => "Malformed",
            Self::AuthenticationTimeout => "AuthenticationTimeout",
            Self::Unavailable(_) => "Unavailable",
            Self::Revoked(_) => "Revoked",
            Self::Stalled => "Stalled",
            Self::Internal(_) => "UnknownServerError",
        };
        Some(reason.to_owned())
    }
}

/// Why a request fails for one partition.
#[derive(Debug, Error)]
pub(crate) enum PartitionError {
    #[error("the request names a topic or partition that the hub does not have")]
    Unknown,
    #[error("the request names a partition more than once")]
    Repeated,
    #[error("the timestamp {0} is neither a time, -1 (latest) nor -2 (earliest)")]
    Timestamp(i64),
    #[error(
        "the offset {offset} is out of range: partition {partition} begins at {begin} and ends at {end}{}",
        if offset < begin { "; earlier events have been deleted" } else { "" }
    )]
    OutOfRange {
        partition: u16,
        offset: i64,
        begin: i64,
        end: i64,
    },
    #[error("{0}")]
    Unavailable(String),
}

impl PartitionError {
    pub(crate) fn kind(&self) -> ResponseError {
        match self {
            Self::Unknown => ResponseError::UnknownTopicOrPartition,
            Self::Repeated | Self::Timestamp(_) => ResponseError::InvalidRequest,
            Self::OutOfRange { .. } => ResponseError::OffsetOutOfRange,
            // The Java consumer retries this error, but fails on LeaderNotAvailable and RequestTimedOut.
            Self::Unavailable(_) => ResponseError::NotLeaderOrFollower,
        }
    }
}

impl From<HubError> for PartitionError {
    fn from(error: HubError) -> Self {
        Self::Unavailable(error.to_string())
    }
}
