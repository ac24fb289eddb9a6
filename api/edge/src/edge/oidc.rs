//! Authenticates users by the tokens of a hub's OpenID Connect issuers.

use roost_model::feed::{Category, Operation};
use roost_model::oidc::{UserDirectory, bearer_token};
use roost_model::{ErrorCode, Roles, Timestamp, User};
use serde_json::Value;

use super::Edge;
use crate::jwt::{InvalidToken, Purpose, Token, Verified, unverified_claims};
use crate::metrics;
use crate::refusal::Refusal;

/// The result of [`Edge::test_token`].
#[derive(Debug)]
#[non_exhaustive]
pub struct TokenReport {
    /// The claims, if they can be decoded. They are authentic only if `user` is `Ok`.
    pub claims: Option<Value>,
    /// The token's user, who may be blocked or have no role.
    pub user: Result<User, Refusal>,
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

    /// Verifies an access token without caching it or recording a refusal.
    pub async fn test_token(&self, token: &str) -> TokenReport {
        let text = bearer_token(token).unwrap_or(token);
        let user = self.verify_uncached(text, Purpose::Access).await;
        TokenReport {
            claims: unverified_claims(text).ok(),
            user,
        }
    }

    /// Exchanges the authorization code of a sign-in at the named issuer, and returns the user of its ID token. The
    /// user may be blocked or have no role.
    ///
    /// # Errors
    /// 401003 if the provider refuses the code or cannot be reached, or its ID token is invalid.
    pub async fn redeem_code(
        &self,
        issuer: &str,
        code: &str,
        redirect_uri: &str,
        code_verifier: &str,
        nonce: &str,
    ) -> Result<User, Refusal> {
        let grant = [
            ("grant_type", "authorization_code"),
            ("code", code),
            ("redirect_uri", redirect_uri),
            ("code_verifier", code_verifier),
        ];
        let user = Box::pin(self.redeem(issuer, &grant, nonce)).await;
        user.inspect(|_| metrics::user_token(self.hub_label(), "verified"))
            .map_err(|refusal| self.record_refusal(refusal, None))
    }

    async fn redeem(
        &self,
        name: &str,
        grant: &[(&str, &str)],
        nonce: &str,
    ) -> Result<User, Refusal> {
        let directory = self.client().user_directory();
        let issuer = directory
            .issuers
            .get(name)
            .ok_or_else(|| unauthorized("the issuer was deleted"))?;
        let body = self.client().request_tokens(issuer, grant).await?;
        let tokens: Value = serde_json::from_slice(&body).unwrap_or_default();
        let id_token = tokens["id_token"]
            .as_str()
            .ok_or_else(|| unauthorized("the provider returned no ID token"))?;
        let mut user = self
            .verify_uncached(
                id_token,
                Purpose::SignIn {
                    issuer: name,
                    nonce,
                },
            )
            .await?;
        // Some providers put the groups and the name only into the access token.
        if let Some(access_token) = tokens["access_token"].as_str()
            && let Ok(other) = self.verify_uncached(access_token, Purpose::Access).await
            && other.generation == user.generation
            && other.subject == user.subject
        {
            user.groups.extend(other.groups);
            user.groups.sort();
            user.groups.dedup();
            if user.name.is_empty() {
                user.name = other.name;
            }
        }
        Ok(user)
    }

    async fn verify_uncached(&self, text: &str, purpose: Purpose<'_>) -> Result<User, Refusal> {
        let hub = self.client();
        if let Some((issuer, key_id)) =
            unknown_key(text, &hub.user_directory(), purpose, self.now())
        {
            hub.find_signing_key(&issuer, &key_id).await?;
        }
        let directory = hub.user_directory();
        let verified = Token::parse(text, &directory, purpose, self.now()).and_then(Token::verify);
        Ok(verified.map_err(unauthorized)?.user)
    }

    /// Counts a user's failed authentication, and records its cause in the feed.
    fn record_refusal(&self, refusal: Refusal, user: Option<&User>) -> Refusal {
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

fn unauthorized(reason: impl ToString) -> Refusal {
    Refusal::new(ErrorCode::IotHubUnauthorized, reason.to_string())
}
