//! Maps a token's claims to a user.

use std::collections::BTreeSet;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::digest::{SHA256, digest};
use roost_model::limits::{MAX_CLAIM_BYTES, MAX_JWT_BYTES};
use roost_model::oidc::{Grantee, Issuer, User};
use serde_json::Value;

use super::error::InvalidToken;

const MAX_NAME_CHARS: usize = 64;
/// The claims that name a person, in the order in which they are preferred for display.
const NAME_CLAIMS: [&str; 3] = ["name", "preferred_username", "email"];
/// The claims in which providers name the client that obtained a token.
const CLIENT_CLAIMS: [&str; 4] = ["client_id", "azp", "cid", "appid"];

/// Decodes a token's claims without verifying anything.
pub(crate) fn unverified_claims(token: &str) -> Result<Value, InvalidToken> {
    if token.len() > MAX_JWT_BYTES {
        return Err(InvalidToken::TooLarge(token.len()));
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

/// Returns the groups in a claim: one string, an array, or the keys of an object, as Zitadel sends its roles.
pub(super) fn group_names(claim: &Value) -> Vec<&str> {
    let Some(object) = claim.as_object() else {
        return strings(claim).collect();
    };
    let members = object
        .iter()
        .filter(|(_, value)| !matches!(value, Value::Null | Value::Bool(false)));
    members.map(|(name, _)| name.as_str()).collect()
}

/// Returns all groups in the issuer's groups claim.
pub(crate) fn groups<'a>(claims: &'a Value, issuer: &Issuer) -> Vec<&'a str> {
    find_claim(claims, &issuer.settings.groups_claim).map_or_else(Vec::new, group_names)
}

/// Returns whether the provider left the groups out because there are too many. It signals that with a distributed
/// claim (OpenID Connect Core 1.0, §5.6.2) or, in Entra ID, with `hasgroups`.
pub(super) fn omits_groups(claims: &Value, issuer: &Issuer) -> bool {
    let path = issuer.settings.groups_claim.as_str();
    find_claim(claims, path).is_none()
        && (claims["_claim_names"].get(path).is_some() || claims.get("hasgroups").is_some())
}

/// Returns the subject, if it is valid in the block list. So every user who is accepted can be blocked.
pub(super) fn subject(claims: &Value) -> Result<&str, InvalidToken> {
    let subject = claims["sub"].as_str().filter(|subject| {
        (1..=MAX_CLAIM_BYTES).contains(&subject.len())
            && subject.trim() == *subject
            && !subject.contains(char::is_control)
    });
    subject.ok_or(InvalidToken::Subject)
}

/// Returns the names by which an owner may know a token's user. A back end is known by its client id.
pub(crate) fn names(claims: &Value, issuer: &Issuer) -> Vec<String> {
    let text = |name: &str| claims[name].as_str();
    let client = CLIENT_CLAIMS.into_iter().find_map(text);
    let client = client.filter(|client| Some(*client) != issuer.settings.client_id.as_deref());
    let names = NAME_CLAIMS.into_iter().filter_map(text).chain(client);
    names.map(printable).collect()
}

fn printable(name: &str) -> String {
    let characters = name.chars().filter(|character| !character.is_control());
    characters.take(MAX_NAME_CHARS).collect()
}

/// Returns whether an ID token and an access token with different subjects are for one user: the first has the hash of
/// the second (OpenID Connect Core 1.0, §3.1.3.6), or both have the same object and tenant of Entra ID.
pub(crate) fn is_same_user(id: &Value, access: &Value, access_token: &str) -> bool {
    let hash = digest(&SHA256, access_token.as_bytes());
    let is_shared = |name: &str| id[name].is_string() && id[name] == access[name];
    id["at_hash"] == URL_SAFE_NO_PAD.encode(&hash.as_ref()[..16])
        || (is_shared("oid") && is_shared("tid"))
}

/// Returns the expiry, in Unix seconds, of an ID token that has a subject or groups which the access token lacks. Returns
/// `None` for one that a client need not send.
pub fn id_token_expiry(id_token: &str, access_token: &str, groups_claim: &str) -> Option<u64> {
    let id = unverified_claims(id_token).ok()?;
    let access = unverified_claims(access_token).ok()?;
    let [id_groups, access_groups] = [&id, &access]
        .map(|claims| find_claim(claims, groups_claim).map_or_else(Vec::new, group_names));
    let adds_groups = id_groups.iter().any(|group| !access_groups.contains(group));
    let expiry = id["exp"].as_u64();
    expiry.filter(|_| adds_groups || id["sub"] != access["sub"])
}

/// Builds a user from verified claims. Keeps only the groups that have been granted a role.
pub(super) fn user(
    claims: &Value,
    issuer_name: &str,
    issuer: &Issuer,
) -> Result<User, InvalidToken> {
    let name = NAME_CLAIMS
        .into_iter()
        .find_map(|claim| claims[claim].as_str());
    let matched: BTreeSet<&str> = groups(claims, issuer)
        .into_iter()
        .filter(|group| issuer.has_grant(Grantee::Group(group)))
        .collect();
    let mut user = User::new(
        issuer_name.to_owned(),
        issuer.settings.url.clone(),
        subject(claims)?.to_owned(),
        printable(name.unwrap_or_default()),
        matched.into_iter().map(str::to_owned).collect(),
    );
    user.generation = issuer.generation;
    user.groups_omitted = omits_groups(claims, issuer);
    Ok(user)
}

/// Looks up a claim by a path separated by dots. The names in it may contain dots themselves, as URLs do.
fn find_claim<'a>(claims: &'a Value, path: &str) -> Option<&'a Value> {
    claims.get(path).or_else(|| {
        path.match_indices('.')
            .find_map(|(index, _)| find_claim(claims.get(&path[..index])?, &path[index + 1..]))
    })
}
