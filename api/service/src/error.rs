//! The errors that several modules return.

use std::fmt::Display;

use roost_actors::HubError;
use roost_model::ErrorCode;

pub(crate) fn invalid(reason: impl Display) -> HubError {
    HubError::new(ErrorCode::ArgumentInvalid, reason.to_string())
}
