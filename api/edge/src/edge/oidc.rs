//! Authenticates users by the tokens of a hub's OpenID Connect issuers.

use roost_model::feed::{Category, Operation};
use roost_model::oidc::{KnownUser, UserDirectory, bearer_token};
use roost_model::{ErrorCode, Roles, Timestamp, User};
use serde_json::Value;

use super::Edge;
use crate::jwt::{self, InvalidToken, Purpose, Token, Verified, unverified_claims};
use crate::metrics;
use crate::refusal::Refusal;

/// The result of [`Edge::test_token`].
#[derive(Debug)]
pub struct TokenReport {
    /// The claims, if they can be decoded. They are authentic only if `user` is `Ok`.
    pub claims: Option<Value>,
    /// The token's user, who may be blocked or have no role.
    pub user: Result<User, Refusal>,
    /// Describes the token's groups and the grants that nearly match, if its user has no role.
    pub explanation: Option<String>,
    /// Probable mistakes that neither the refusal nor the explanation names.
    pub warnings: Vec<String>,
}

/// A verified token with its claims.
pub(super) struct Identified {
    pub(super) verified: Verified,
    pub(super) claims: Value,
}

impl Edge {
    /// Returns the current roles of a user, which may be none.
    ///
    /// # Errors
    /// 401003 if the user is blocked, or their issuer was changed or deleted.
    pub fn user_roles(&self, user: &User) -> Result<Roles, Refusal> {
        self.client()
            .user_directory()
            .roles(user)
            .map_err(unauthorized)
    }

    /// If `authorization` is a JWT with an unknown key, returns a future that looks for the key at the provider. Await
    /// it before [`Edge::authorize_actions`], so that the first request after a key rotation succeeds. The future
    /// fails with 503001 if the leader that fetches keys cannot be reached.
    pub fn load_signing_key(
        &self,
        authorization: &str,
    ) -> Option<impl Future<Output = Result<(), Refusal>> + Send + use<>> {
        let text = bearer_token(authorization)?;
        let directory = self.client().user_directory();
        let now = self.now();
        if self
            .scope
            .tokens
            .read()
            .get(&directory, text, now)
            .is_some()
        {
            return None;
        }
        let (issuer, key_id) = unknown_key(text, &directory, Purpose::Access, now)?;
        // Do not fetch keys for a client that the IP filter excludes. Authorization will refuse it anyway.
        if self.peer.is_some() && !self.access().service_networks.allows(self.peer) {
            return None;
        }
        let hub = self.client().clone();
        Some(Box::pin(async move {
            hub.find_signing_key(&issuer, &key_id)
                .await
                .map_err(Refusal::from)
        }))
    }

    /// Returns the user of a bearer token and its expiry, or `None` for any other kind of token.
    pub(super) fn verify_bearer(
        &self,
        authorization: &str,
    ) -> Option<Result<(User, Timestamp), Refusal>> {
        let text = bearer_token(authorization)?;
        let verified = self.verify_access_token(text);
        Some(verified.map(|verified| (verified.user, verified.expires_at)))
    }

    fn verify_access_token(&self, text: &str) -> Result<Verified, Refusal> {
        let directory = self.client().user_directory();
        let now = self.now();
        if let Some(verified) = self.scope.tokens.read().get(&directory, text, now) {
            return Ok(verified.clone());
        }
        if self.scope.devices.settings().is_none() {
            return Err(self.unavailable_error());
        }
        let verified = Token::parse(text, &directory, Purpose::Access, now)
            .and_then(Token::verify)
            .map_err(|error| self.record_refusal(unauthorized(error), None))?;
        let claims = unverified_claims(text).unwrap_or_default();
        self.client()
            .remember_user(self.known_user(&verified.user, &[&claims]));
        // A blocked user's token is not cached, so that every refusal is recorded.
        if let Err(error) = directory.roles(&verified.user) {
            return Err(self.record_refusal(unauthorized(error), Some(&verified.user)));
        }
        metrics::user_token(self.hub_label(), "verified");
        self.scope
            .tokens
            .write()
            .insert(&directory, text, verified.clone());
        Ok(verified)
    }

    /// Returns the entry for the list of known users, with the names in the claims of the user's tokens.
    pub(super) fn known_user(&self, user: &User, claims: &[&Value]) -> KnownUser {
        let directory = self.client().user_directory();
        let mut names = Vec::new();
        if let Some(issuer) = directory.issuers.get(&user.issuer) {
            for name in claims.iter().flat_map(|claims| jwt::names(claims, issuer)) {
                if !name.is_empty() && !names.contains(&name) {
                    names.push(name);
                }
            }
        }
        KnownUser {
            issuer_url: user.issuer_url.clone(),
            subject: user.subject.clone(),
            id_token_subject: None,
            names,
        }
    }

    /// Verifies an access token without caching it or recording a refusal.
    pub async fn test_token(&self, token: &str) -> TokenReport {
        let text = bearer_token(token).unwrap_or(token);
        let identified = self.verify_uncached(text, Purpose::Access).await;
        let mut report = TokenReport {
            claims: unverified_claims(text).ok(),
            user: identified.map(|token| token.verified.user),
            explanation: None,
            warnings: Vec::new(),
        };
        let claims = report.claims.as_ref().unwrap_or(&Value::Null);
        let directory = self.client().user_directory();
        let user = report.user.as_ref().ok();
        let found = directory.issuers.iter().find(|(name, issuer)| match user {
            Some(user) => **name == user.issuer,
            None => claims["iss"] == issuer.settings.url.as_str(),
        });
        let Some((_, issuer)) = found else {
            return report;
        };
        let has_no_role = |user| {
            directory.roles(user) == Ok(Roles::NONE) && directory.customer_rights(user).is_empty()
        };
        if user.is_some_and(has_no_role) {
            report.explanation = Some(jwt::explain_no_role(claims, issuer));
        } else {
            report.warnings = jwt::find_mistakes(claims, issuer);
        }
        if user.is_some() && jwt::has_id_claims(claims) && !issuer.settings.allows_id_tokens {
            report.warnings.push(
                "the token has the claim nonce or at_hash, so it may be an ID token: if the provider can, have it add \
                 the hub's audience to access tokens only"
                    .to_owned(),
            );
        }
        report
    }

    pub(super) async fn verify_uncached(
        &self,
        text: &str,
        purpose: Purpose<'_>,
    ) -> Result<Identified, Refusal> {
        let hub = self.client();
        if let Some((issuer, key_id)) =
            unknown_key(text, &hub.user_directory(), purpose, self.now())
        {
            hub.find_signing_key(&issuer, &key_id).await?;
        }
        let directory = hub.user_directory();
        let verified = Token::parse(text, &directory, purpose, self.now()).and_then(Token::verify);
        Ok(Identified {
            verified: verified.map_err(unauthorized)?,
            claims: unverified_claims(text).map_err(unauthorized)?,
        })
    }

    /// Counts a user's failed authentication, and records its cause in the feed.
    pub(super) fn record_refusal(&self, refusal: Refusal, user: Option<&User>) -> Refusal {
        let mut operation = Operation::new(Category::Connections, "userAuthenticate")
            .failed(refusal.code(), &refusal.to_string());
        operation.peer = self.peer.map(|address| address.to_canonical().to_string());
        if let Some(user) = user {
            operation = operation
                .with("issuer", &user.issuer)
                .with("subject", &user.subject);
        }
        self.client().record(operation);
        metrics::user_token(self.hub_label(), "refused");
        refusal
    }
}

/// Returns the issuer's name and the key id of a token whose key is not stored.
fn unknown_key(
    text: &str,
    directory: &UserDirectory,
    purpose: Purpose<'_>,
    now: Timestamp,
) -> Option<(String, String)> {
    match Token::parse(text, directory, purpose, now) {
        Err(InvalidToken::UnknownKey { issuer, key_id }) => Some((issuer, key_id)),
        _ => None,
    }
}

pub(super) fn unauthorized(reason: impl ToString) -> Refusal {
    Refusal::new(ErrorCode::IotHubUnauthorized, reason.to_string())
}
