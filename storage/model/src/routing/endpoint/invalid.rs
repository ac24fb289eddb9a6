//! Endpoint validation errors common to all protocols.

use std::ops::RangeInclusive;

use crate::routing::secret::MASK;
use crate::time::Timestamp;

/// An endpoint validation error. Never contains a secret.
#[derive(Debug, thiserror::Error)]
pub(in crate::routing) enum InvalidEndpoint {
    #[error("this hub has no managed identity: authenticationType must be keyBased")]
    ManagedIdentity,
    #[error("{field} is not valid for this kind of endpoint, whose fields are {}", supported.join(", "))]
    UnsupportedField {
        field: &'static str,
        supported: Vec<&'static str>,
    },
    #[error("{0} is missing")]
    Missing(&'static str),
    #[error("a password needs a username")]
    PasswordWithoutUsername,
    #[error("clientCertificate and clientKey must be given together")]
    IncompleteClientIdentity,
    #[error("with readings, each point is named after its measurement: omit measurement")]
    MeasurementWithReadings,
    #[error(
        "url has an @ after its host; in a password write / as %2F, ? as %3F and # as %23, or give it as password, \
         and in a path write @ as %40"
    )]
    UnescapedPassword,
    #[error("url must begin with {}:// and a host or name", .0.join(":// or "))]
    Scheme(&'static [&'static str]),
    #[error("url must begin with {}:// and a host or name (invalid url: {})", .0.join(":// or "), .1)]
    Url(&'static [&'static str], url::ParseError),
    #[error(
        "each address in url needs the same scheme: address {1} does not begin with {0}://, as the first does"
    )]
    MixedSchemes(&'static str, usize),
    #[error("invalid startAt {0:.64}: expected earliest, or a time such as 2026-05-01T10:00:00Z")]
    StartAt(String),
    #[error("startAt is in the future; the cluster's time is {0}")]
    FutureStart(Timestamp),
    #[error("{field} must be {} to {}, not {value}", range.start(), range.end())]
    OutOfRange {
        field: &'static str,
        value: u64,
        range: RangeInclusive<u64>,
    },
    #[error("{0} must be a duration from {min} to {max}, such as 15m", min = .1[0], max = .1[1])]
    Duration(&'static str, [String; 2]),
    #[error("toTag must be the name of a tag, such as contact or site.contact")]
    ToTag,
    #[error("fileNameFormat lacks {}; it needs all of {}", .0, .1.join(" "))]
    MissingToken(&'static str, &'static [&'static str]),
    #[error(
        "fileNameFormat must be a relative path that contains only placeholders, A-Z, a-z, 0-9 and -._="
    )]
    FileName,
    #[error("{0:.64} is {MASK}, but the endpoint's server has changed: give the secret again")]
    MaskForOtherServer(String),
    #[error("{0:.64} is {MASK}, which means unchanged, but none is stored")]
    MaskWithoutSecret(String),
}
