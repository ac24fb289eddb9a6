//! Parses and validates a token. `jsonwebtoken`'s own validation is not used, because it reads the system's clock.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::Algorithm;
use roost_model::limits::{JWT_LEEWAY_SECONDS, MAX_CLAIM_BYTES};
use roost_model::oidc::{Issuer, User, UserDirectory};
use roost_model::{Timestamp, shorten};
use serde_json::Value;

use super::claims::{self, strings, unverified_claims};
use super::error::{InvalidToken, excerpt};
use super::signature;

const CLOCK_LEEWAY: Duration = Duration::from_secs(JWT_LEEWAY_SECONDS);
/// Maximum number of keys tried per token. Several keys match only if the token has no `kid`, or the provider reuses a
/// key id.
const MAX_KEYS_TRIED: usize = 4;
/// The start of the year 9999. Later timestamps are clamped to it, so that they can be formatted.
const MAX_DATE_SECONDS: f64 = 253_370_764_800.0;

/// The purpose of a token.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Purpose<'a> {
    /// An access token for the service API.
    Access,
    /// The ID token of a sign-in at the named issuer. The device flow has no nonce.
    SignIn {
        issuer: &'a str,
        nonce: Option<&'a str>,
    },
}

/// A token whose claims are acceptable, but whose signature is not yet verified.
pub(crate) struct Token<'a> {
    message: &'a str,
    signature: &'a str,
    algorithm: Algorithm,
    header: Value,
    claims: Value,
    issuer_name: &'a str,
    issuer: &'a Issuer,
    expires_at: Timestamp,
}

/// The result of verifying a token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Verified {
    pub(crate) user: User,
    /// The expiry time, including the leeway.
    pub(crate) expires_at: Timestamp,
}

impl<'a> Token<'a> {
    /// Parses a token and checks all but its signature. An unknown key is reported last, so that a token which would
    /// be refused anyway causes no request to the provider.
    pub(crate) fn parse(
        text: &'a str,
        directory: &'a UserDirectory,
        purpose: Purpose<'_>,
        now: Timestamp,
    ) -> Result<Self, InvalidToken> {
        let claims = unverified_claims(text)?;
        let (message, signature) = text.rsplit_once('.').ok_or(InvalidToken::Malformed)?;
        let header = decode_header(message).ok_or(InvalidToken::Malformed)?;
        let algorithm = match header["alg"].as_str() {
            Some("RS256") => Algorithm::RS256,
            Some("PS256") => Algorithm::PS256,
            Some("ES256") => Algorithm::ES256,
            _ => return Err(InvalidToken::Algorithm(excerpt(&header["alg"]))),
        };
        if header.get("crit").is_some() {
            return Err(InvalidToken::CriticalExtension);
        }
        let (issuer_name, issuer) = select_issuer(&claims, directory, purpose)?;
        match purpose {
            Purpose::SignIn { nonce, .. } => check_sign_in(&claims, issuer, nonce)?,
            Purpose::Access if is_marked_id(&claims) && !issuer.settings.allows_id_tokens => {
                return Err(InvalidToken::IdToken);
            }
            Purpose::Access => {}
        }
        let expires_at = check_dates(&claims, now)?;
        if let Some(key_id) = header["kid"].as_str()
            && !issuer.provider.has_key(key_id)
        {
            return Err(InvalidToken::UnknownKey {
                issuer: issuer_name.to_owned(),
                key_id: shorten(key_id, MAX_CLAIM_BYTES).to_owned(),
            });
        }
        Ok(Self {
            message,
            signature,
            algorithm,
            header,
            claims,
            issuer_name,
            issuer,
            expires_at,
        })
    }

    /// Verifies the signature and returns the user.
    pub(crate) fn verify(self) -> Result<Verified, InvalidToken> {
        let key_id = self.header["kid"].as_str();
        let keys = self.issuer.provider.keys.iter();
        let is_signed = keys
            .filter(|key| key_id.is_none_or(|id| id == key.id))
            .filter(|key| {
                key.algorithm
                    .as_deref()
                    .is_none_or(|required| self.header["alg"] == required)
            })
            .take(MAX_KEYS_TRIED)
            .any(|key| {
                signature::is_valid(&key.public, self.algorithm, self.message, self.signature)
            });
        if !is_signed {
            return Err(InvalidToken::Signature);
        }
        Ok(Verified {
            user: claims::user(&self.claims, self.issuer_name, self.issuer)?,
            expires_at: self.expires_at,
        })
    }
}

/// Decodes the header as plain JSON, so that a refusal can name any algorithm.
fn decode_header(message: &str) -> Option<Value> {
    let (header, _) = message.rsplit_once('.')?;
    serde_json::from_slice(&URL_SAFE_NO_PAD.decode(header).ok()?).ok()
}

fn select_issuer<'a>(
    claims: &Value,
    directory: &'a UserDirectory,
    purpose: Purpose<'_>,
) -> Result<(&'a str, &'a Issuer), InvalidToken> {
    let has_audience =
        |audience: Option<&str>| strings(&claims["aud"]).any(|claimed| Some(claimed) == audience);
    let mut trusted = Vec::new();
    for (name, issuer) in &directory.issuers {
        let settings = &issuer.settings;
        let audience = match purpose {
            Purpose::Access => Some(settings.audience.as_str()),
            Purpose::SignIn { issuer: chosen, .. } if chosen == name.as_str() => {
                settings.client_id.as_deref()
            }
            Purpose::SignIn { .. } => continue,
        };
        if claims["iss"] == settings.url.as_str() {
            if has_audience(audience) {
                return Ok((name.as_str(), issuer));
            }
            trusted.push(settings);
        }
    }
    let found = match &claims["aud"] {
        Value::Null => "none".to_owned(),
        audience => excerpt(audience),
    };
    let is_for_client = trusted
        .iter()
        .any(|settings| has_audience(settings.client_id.as_deref()));
    let is_id_token = is_marked_id(claims) || (is_for_client && has_id_claims(claims));
    Err(match purpose {
        _ if trusted.is_empty() => InvalidToken::Issuer(excerpt(&claims["iss"])),
        Purpose::SignIn { .. } => InvalidToken::Client(found),
        Purpose::Access if is_id_token && !trusted.iter().any(|one| one.allows_id_tokens) => {
            InvalidToken::IdToken
        }
        Purpose::Access => {
            let audiences = trusted.iter().map(|one| format!("{:?}", one.audience));
            let expected = Vec::from_iter(audiences).join(" or ");
            InvalidToken::Audience { found, expected }
        }
    })
}

/// Returns whether the token says that it is an ID token, as Keycloak's do.
fn is_marked_id(claims: &Value) -> bool {
    claims["typ"] == "ID"
}

/// Returns whether the token has claims that are defined for ID tokens. Some providers' access tokens have them too, so
/// they are no reason to refuse one.
pub(crate) fn has_id_claims(claims: &Value) -> bool {
    claims["typ"] != "Bearer" && (claims.get("at_hash").is_some() || claims.get("nonce").is_some())
}

/// Applies the additional checks of an ID token (OpenID Connect Core 1.0, §3.1.3.7).
fn check_sign_in(claims: &Value, issuer: &Issuer, nonce: Option<&str>) -> Result<(), InvalidToken> {
    if nonce.is_some_and(|nonce| claims["nonce"] != nonce) {
        return Err(InvalidToken::Claim("nonce"));
    }
    if claims
        .get("azp")
        .is_some_and(|party| party.as_str() != issuer.settings.client_id.as_deref())
    {
        return Err(InvalidToken::Claim("azp"));
    }
    Ok(())
}

/// Checks `exp` and `nbf`, and returns the expiry plus the leeway.
fn check_dates(claims: &Value, now: Timestamp) -> Result<Timestamp, InvalidToken> {
    let date = |name: &'static str| {
        claims[name]
            .as_f64()
            .map(|seconds| Timestamp::from_secs(seconds.min(MAX_DATE_SECONDS) as u64))
            .ok_or(InvalidToken::Claim(name))
    };
    let expiry = date("exp")?;
    if expiry.saturating_add(CLOCK_LEEWAY) <= now {
        return Err(InvalidToken::Expired(expiry));
    }
    if claims.get("nbf").is_some() {
        let start = date("nbf")?;
        if start > now.saturating_add(CLOCK_LEEWAY) {
            return Err(InvalidToken::NotYetValid(start));
        }
    }
    Ok(expiry.saturating_add(CLOCK_LEEWAY))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_token_is_valid_for_exactly_the_leeway_around_its_dates() {
        let claims = json!({"nbf": 1000, "exp": 2000});
        let is_valid = |seconds| check_dates(&claims, Timestamp::from_secs(seconds)).is_ok();
        assert!(!is_valid(1000 - JWT_LEEWAY_SECONDS - 1));
        assert!(is_valid(1000 - JWT_LEEWAY_SECONDS));
        assert!(is_valid(2000 + JWT_LEEWAY_SECONDS - 1));
        assert!(!is_valid(2000 + JWT_LEEWAY_SECONDS));
    }
}
