//! Makes failures of libraries' errors.

use std::error::Error;

use roost_model::routing::{Failure, FailureKind};

/// The error with all its causes, each once.
pub(crate) fn describe(error: &(dyn Error + 'static)) -> String {
    let causes = std::iter::successors(error.source(), |cause| (*cause).source());
    causes
        .map(ToString::to_string)
        .fold(error.to_string(), |text, cause| {
            if text.contains(&cause) {
                text
            } else {
                format!("{text}: {cause}")
            }
        })
}

pub(crate) fn transient(error: impl Error + 'static) -> Failure {
    Failure::new(FailureKind::Transient, describe(&error))
}

/// For settings that the node which saved them has accepted, and this one does not.
pub(crate) fn misconfigured(reason: String) -> Failure {
    Failure::new(FailureKind::InternalError, reason)
}
