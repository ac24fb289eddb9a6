//! Validation of endpoint settings.

use roost_actors::sink::SinkError;
use roost_model::routing::{Endpoint, FailureKind};
use url::Url;

/// An invalid endpoint setting. Never contains a secret.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum InvalidSetting {
    #[error("invalid {field}: {requirement}")]
    Value {
        field: &'static str,
        requirement: String,
    },
    #[error("{0} needs {1}")]
    Requires(&'static str, &'static str),
    #[error("give only one of {0}")]
    Exclusive(&'static str),
}

pub(crate) fn invalid(field: &'static str, requirement: impl ToString) -> InvalidSetting {
    InvalidSetting::Value {
        field,
        requirement: requirement.to_string(),
    }
}

/// Used when this node rejects settings that another node accepted and saved.
impl From<InvalidSetting> for SinkError {
    fn from(error: InvalidSetting) -> Self {
        SinkError::new(FailureKind::InternalError, error.to_string())
    }
}

/// Returns the addresses of an endpoint; there is at least one.
pub(crate) fn urls(endpoint: &Endpoint) -> Result<Vec<Url>, InvalidSetting> {
    endpoint.urls().map_err(|cause| invalid("url", cause))
}

pub(crate) fn first_url(endpoint: &Endpoint) -> Result<Url, InvalidSetting> {
    Ok(urls(endpoint)?.swap_remove(0))
}

/// Returns the value of a parameter in a URL's query.
pub(crate) fn parameter(url: &Url, name: &str) -> Option<String> {
    let (_, value) = url.query_pairs().find(|(key, _)| key == name)?;
    Some(value.into_owned())
}
