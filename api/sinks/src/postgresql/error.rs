//! Classifies PostgreSQL errors as caused by a row or by the endpoint.
//!
//! Source: PostgreSQL manual, appendix A.

use roost_actors::sink::{Cause, SinkError};
use roost_model::routing::FailureKind;
use tokio_postgres::Error;
use tokio_postgres::error::SqlState;

use crate::failure::{cause_of, describe};

/// The columns in which the hub writes null for some messages.
const OPTIONAL_COLUMNS: [&str; 3] = ["module_id", "body", "body_bytes"];
/// The client library's message for a server without TLS.
const NO_TLS: &str = "server does not support TLS";

/// Returns `true` for data exceptions and exceeded limits, except for an exhausted sequence and transaction id
/// wraparound protection.
pub(super) fn is_value_error(error: &Error) -> bool {
    error.as_db_error().is_some_and(|error| {
        let code = error.code();
        (code.code().starts_with("22") || code.code().starts_with("54"))
            && *code != SqlState::SEQUENCE_GENERATOR_LIMIT_EXCEEDED
            && !error.message().contains("wraparound")
    })
}

/// Returns `true` for value errors and constraint violations, except two that the table's operator must fix: a missing
/// partition (a check violation without a constraint) and an extra column without a default.
pub(super) fn is_row_error(error: &Error) -> bool {
    is_value_error(error)
        || error
            .as_db_error()
            .is_some_and(|error| match error.code().code() {
                "23514" => error.constraint().is_some(),
                "23502" => error
                    .column()
                    .is_none_or(|column| OPTIONAL_COLUMNS.contains(&column)),
                code => code.starts_with("23"),
            })
}

/// Formats an error without its detail field, which repeats the row.
pub(super) fn reason(error: &Error) -> String {
    match error.as_db_error() {
        Some(error) => format!("{} (SQLSTATE {})", error.message(), error.code().code()),
        None => describe(error).replace(
            NO_TLS,
            "the server has no TLS; add ?sslmode=disable to connect without it",
        ),
    }
}

pub(super) fn failure(error: &Error) -> SinkError {
    let kind = match error.code().map(SqlState::code) {
        Some("28000" | "28P01" | "42501") => FailureKind::Unauthorized,
        Some("3D000" | "3F000" | "42P01" | "42703") => FailureKind::NotFound,
        Some("53300" | "53400") => FailureKind::Throttled,
        _ => FailureKind::Transient,
    };
    SinkError::new(kind, reason(error)).with_cause(cause(error))
}

pub(super) fn cause(error: &Error) -> Option<Cause> {
    match error.code().map(SqlState::code) {
        Some("3D000") => Some(Cause::UnknownNamespace),
        Some("42703" | "42804" | "23502") => Some(Cause::WrongColumns),
        Some("25006") => Some(Cause::ReadOnlyReplica),
        Some("42501") => Some(Cause::MissingRight),
        Some(_) => None,
        None if describe(error).contains(NO_TLS) => Some(Cause::TlsHandshake),
        None => cause_of(error),
    }
}
