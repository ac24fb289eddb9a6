//! OpenID Connect: the identity providers that a hub trusts, and their users' roles.

mod directory;
mod issuer;
mod known_users;
mod limited;
mod provider;
#[cfg(test)]
mod tests;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::digest::{SHA256, digest};
use thiserror::Error;

pub use self::directory::{UserDirectory, UserRefused};
pub use self::issuer::{Grantee, Issuer, IssuerSettings};
pub use self::known_users::{KnownUser, KnownUsers};
pub use self::provider::{Provider, PublicKey, SigningKey};
pub use crate::user::User;

/// The request header in which `roost login` sends the ID token of its sign-in, beside the access token.
pub const ID_TOKEN_HEADER: &str = "roost-id-token";

/// The error returned for an invalid issuer, grant or block.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{0}")]
pub struct InvalidIssuer(String);

/// Returns the token of `Bearer TOKEN`, or a bare JWT as Event Hubs clients send it. Returns `None` for anything else,
/// such as a shared access signature.
pub fn bearer_token(authorization: &str) -> Option<&str> {
    let text = authorization.trim();
    match text.split_once(' ') {
        Some((scheme, token)) => scheme
            .eq_ignore_ascii_case("bearer")
            .then_some(token.trim_start()),
        // The Base64 of a JSON object begins with `e`.
        None => (text.starts_with('e') && text.contains('.')).then_some(text),
    }
}

/// Returns the `S256` challenge for a PKCE verifier (RFC 7636, §4.2).
pub fn code_challenge(verifier: &str) -> String {
    URL_SAFE_NO_PAD.encode(digest(&SHA256, verifier.as_bytes()))
}

fn check_text(label: &str, text: &str, max_bytes: usize) -> Result<(), InvalidIssuer> {
    if text.is_empty()
        || text.len() > max_bytes
        || text.trim() != text
        || text.contains(char::is_control)
    {
        return Err(InvalidIssuer(format!(
            "{label} must have 1 to {max_bytes} bytes, without control characters or surrounding spaces"
        )));
    }
    Ok(())
}

fn check_url(label: &str, text: &str) -> Result<(), InvalidIssuer> {
    check_text(label, text, crate::limits::MAX_ISSUER_SETTING_BYTES)?;
    let is_valid = url::Url::parse(text).is_ok_and(|url| {
        url.scheme() == "https"
            && url.username().is_empty()
            && url.password().is_none()
            && url.fragment().is_none()
    });
    if !is_valid {
        return Err(InvalidIssuer(format!(
            "{label} must be an https:// URL without credentials or a fragment"
        )));
    }
    Ok(())
}
