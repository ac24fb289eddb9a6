//! Maps a token's claims to a user.

use std::collections::BTreeSet;

use roost_model::limits::{MAX_CLAIM_BYTES, MAX_JWT_BYTES};
use roost_model::oidc::{Grantee, Issuer, User};
use serde_json::Value;

use super::error::InvalidToken;

const MAX_NAME_CHARS: usize = 64;

/// Decodes a token's claims without verifying anything.
pub(crate) fn unverified_claims(token: &str) -> Result<Value, InvalidToken> {
    if token.len() > MAX_JWT_BYTES {
        return Err(InvalidToken::TooLarge);
    }
    let claims = jsonwebtoken::dangerous::insecure_decode_claims::<Value>(token);
    claims
        .ok()
        .filter(Value::is_object)
        .ok_or(InvalidToken::Malformed)
}

/// Returns the strings of a claim that is one string or an array.
pub(super) fn strings(claim: &Value) -> impl Iterator<Item = &str> {
    let values = claim
        .as_array()
        .map_or(std::slice::from_ref(claim), Vec::as_slice);
    values.iter().filter_map(Value::as_str)
}

/// Builds a user from verified claims. Keeps only the groups that have been granted a role.
pub(super) fn user(
    claims: &Value,
    issuer_name: &str,
    issuer: &Issuer,
) -> Result<User, InvalidToken> {
    // Accept only subjects that are valid in the block list, so that every user can be blocked.
    let subject = claims["sub"].as_str().filter(|subject| {
        (1..=MAX_CLAIM_BYTES).contains(&subject.len())
            && subject.trim() == *subject
            && !subject.contains(char::is_control)
    });
    let subject = subject.ok_or(InvalidToken::Claim("sub"))?;
    let name = ["name", "preferred_username", "email"]
        .into_iter()
        .find_map(|claim| claims[claim].as_str());
    let name = name
        .unwrap_or_default()
        .chars()
        .filter(|character| !character.is_control());
    let path = issuer.settings.groups_claim.as_str();
    let groups = find_claim(claims, path);
    let matched: BTreeSet<&str> = strings(groups.unwrap_or(&Value::Null))
        .filter(|group| !issuer.roles_of(Grantee::Group(group)).is_empty())
        .collect();
    let mut user = User::new(
        issuer_name.to_owned(),
        issuer.settings.url.clone(),
        subject.to_owned(),
        name.take(MAX_NAME_CHARS).collect(),
        matched.into_iter().map(str::to_owned).collect(),
    );
    user.generation = issuer.generation;
    // Providers signal omitted groups with a distributed claim (OpenID Connect Core 1.0, §5.6.2) or, in Entra ID, with
    // `hasgroups`.
    user.groups_omitted = groups.is_none()
        && (claims["_claim_names"].get(path).is_some() || claims.get("hasgroups").is_some());
    Ok(user)
}

/// Looks up a claim by a path separated by dots. The names in it may contain dots themselves, as URLs do.
fn find_claim<'a>(claims: &'a Value, path: &str) -> Option<&'a Value> {
    claims.get(path).or_else(|| {
        path.match_indices('.')
            .find_map(|(index, _)| find_claim(claims.get(&path[..index])?, &path[index + 1..]))
    })
}
