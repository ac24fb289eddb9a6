//! The reasons for refusing a token, each with the setting that would correct it.

use roost_model::limits::{MAX_CLAIM_BYTES, MAX_JWT_BYTES};
use roost_model::{Timestamp, shorten};

/// Why a token is refused. String fields hold excerpts from the token, or settings of its issuer.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum InvalidToken {
    #[error(
        "the token has {0} bytes, and the limit is {MAX_JWT_BYTES} bytes: have the provider put fewer groups into it, \
         or only the hub's roles, and name their claim in --groups-claim"
    )]
    TooLarge(usize),
    #[error(
        "the token is not a signed JWT; opaque and encrypted tokens are not supported: have the provider issue JWTs"
    )]
    Malformed,
    #[error(
        "the token's algorithm is {0}; expected RS256, PS256 or ES256: change the signature algorithm at the provider"
    )]
    Algorithm(String),
    #[error("the token has critical header extensions, which are not supported")]
    CriticalExtension,
    #[error(
        "the token's issuer {0} is not an issuer of this hub: --url must have exactly that value"
    )]
    Issuer(String),
    #[error(
        "the token is for another audience: {found}, not {expected}: have the provider add the hub's audience to \
         access tokens (in Keycloak, with an Audience mapper), or correct --audience"
    )]
    Audience { found: String, expected: String },
    #[error("the token is for another audience: {0}, which is not the issuer's --client-id")]
    Client(String),
    #[error(
        "the token is an ID token: send the access token instead, or set --allow-id-tokens if the provider has no \
         other JWTs for the hub's audience"
    )]
    IdToken,
    #[error(
        "the token has no valid sub claim: have the provider add it (in Keycloak, with a Subject mapper)"
    )]
    Subject,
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
    shorten(&value.to_string(), MAX_CLAIM_BYTES).to_owned()
}
