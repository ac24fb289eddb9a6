//! The reasons for refusing a token.

use roost_model::Timestamp;
use roost_model::limits::{MAX_CLAIM_BYTES, MAX_JWT_BYTES};

/// Why a token is refused. String fields hold excerpts from the token.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum InvalidToken {
    #[error("the token has more than {MAX_JWT_BYTES} bytes")]
    TooLarge,
    #[error("the token is not a signed JWT; opaque and encrypted tokens are not supported")]
    Malformed,
    #[error("the token's algorithm is {0}; expected RS256, PS256 or ES256")]
    Algorithm(String),
    #[error("the token has critical header extensions, which are not supported")]
    CriticalExtension,
    #[error("the token's issuer {0} is not an issuer of this hub")]
    Issuer(String),
    #[error("the token is for another audience: {0}")]
    Audience(String),
    #[error("the token has no valid {0} claim")]
    Claim(&'static str),
    #[error("the token expired at {0}")]
    Expired(Timestamp),
    #[error("the token is not valid before {0}")]
    NotYetValid(Timestamp),
    #[error("the issuer {issuer} has no signing key with the id {key_id:?}")]
    UnknownKey { issuer: String, key_id: String },
    #[error("the token's signature does not match")]
    Signature,
}

/// Returns the beginning of an untrusted value as JSON, which escapes line breaks.
pub(super) fn excerpt(value: &serde_json::Value) -> String {
    let mut text = value.to_string();
    text.truncate(text.floor_char_boundary(MAX_CLAIM_BYTES));
    text
}
