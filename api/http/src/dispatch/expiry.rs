//! Errors for tokens that have expired, before or after their request arrived.

use roost_edge::Edge;
use roost_model::{ErrorCode, SasToken, Timestamp};

use crate::error::ApiError;

/// A request's `Authorization` header and its time of arrival. The token is parsed only when it is needed.
pub(super) struct PresentedToken {
    text: Option<String>,
    arrived_at: Timestamp,
}

impl PresentedToken {
    pub(super) fn new(text: Option<&str>, edge: &Edge) -> Self {
        Self {
            text: text.map(str::to_owned),
            arrived_at: edge.now(),
        }
    }

    /// Returns the token if it has expired since the request arrived.
    pub(super) fn expired_since_arrival(&self, edge: &Edge) -> Option<&str> {
        let token = self.text.as_deref();
        token.filter(|token| edge.has_expired_since(token, self.arrived_at))
    }

    /// Turns 401 into 503 if the token has expired since the request arrived.
    ///
    /// A partition's leader checks a device's token by its own clock, possibly after a wait for an election. The delay
    /// is not the client's fault, and SDKs give up after 401.
    pub(super) fn excuse_delay(&self, error: ApiError, edge: &Edge) -> ApiError {
        if !is_unauthorized(&error) || self.expired_since_arrival(edge).is_none() {
            return error;
        }
        let text = "the token expired while the request waited: try again with a new token";
        let reason = format!("{text} ({error})");
        ApiError::new(ErrorCode::ServiceUnavailable, text).because(reason)
    }

    /// Adds the expiry time to the error for an expired token. The time is read from the token itself, so it reveals
    /// nothing.
    pub(super) fn explain(&self, error: ApiError, edge: &Edge) -> ApiError {
        if is_unauthorized(&error)
            && let Some(expires_at) = self.expiry_before(edge.now(), edge)
        {
            let text = format!(
                "the credentials were not accepted: the token expired at {expires_at}. \
                 The setting access.token_clock_skew_seconds allows for slow clocks"
            );
            return ApiError::new(error.code(), text).because(error);
        }
        error
    }

    /// Returns the token's expiry if the hub no longer accepts the token at `time`.
    fn expiry_before(&self, time: Timestamp, edge: &Edge) -> Option<Timestamp> {
        let token = SasToken::parse(self.text.as_deref()?).ok()?;
        let is_expired = token.is_expired(time.saturating_sub(edge.token_clock_skew()));
        is_expired.then(|| token.expires_at())
    }
}

fn is_unauthorized(error: &ApiError) -> bool {
    error.code().number == ErrorCode::IotHubUnauthorized.number()
}
