//! Turns the two tokens of a sign-in into one user.
//!
//! ```text
//! dashboard:    code ─► provider ─► ID token and access token ─┐
//! roost login:  both tokens in the headers of a request ───────┴─► user_of_sign_in ─► subject, groups, name
//! ```

use roost_model::oidc::{Issuer, bearer_token};
use roost_model::{Actions, User};
use serde_json::Value;

use super::Edge;
use super::oidc::{Identified, unauthorized};
use super::principal::Principal;
use crate::jwt::{self, Purpose, Verified};
use crate::metrics;
use crate::refusal::Refusal;

/// The user of a sign-in at the dashboard, who may be blocked or have no role.
#[derive(Debug)]
pub struct SignIn {
    pub user: User,
    /// Describes the groups of the tokens, for a user who has no role.
    pub explanation: String,
}

impl Edge {
    /// Exchanges the authorization code of a sign-in at the named issuer, and returns its user. The user may be blocked
    /// or have no role.
    ///
    /// # Errors
    /// 401003 if the provider refuses the code or cannot be reached, or its ID token is invalid.
    pub async fn finish_sign_in(
        &self,
        issuer: &str,
        code: &str,
        redirect_uri: &str,
        code_verifier: &str,
        nonce: &str,
    ) -> Result<SignIn, Refusal> {
        let grant = [
            ("grant_type", "authorization_code"),
            ("code", code),
            ("redirect_uri", redirect_uri),
            ("code_verifier", code_verifier),
        ];
        let sign_in = Box::pin(self.redeem(issuer, &grant, nonce)).await;
        sign_in
            .inspect(|_| metrics::user_token(self.hub_label(), "verified"))
            .map_err(|refusal| self.record_refusal(refusal, None))
    }

    /// Adds an ID token to the user whom `authorization` has authenticated as `principal`. A token that is invalid, or
    /// cannot be shown to be the same user's, is ignored.
    ///
    /// # Errors
    /// 401003 if the ID token's subject is blocked.
    pub async fn add_id_token(
        &self,
        principal: Principal,
        authorization: &str,
        id_token: &str,
    ) -> Result<Principal, Refusal> {
        let (Some(user), Some(text)) = (principal.user(), bearer_token(authorization)) else {
            return Ok(principal);
        };
        let purpose = Purpose::SignIn {
            issuer: &user.issuer,
            nonce: None,
        };
        let Ok(id) = self.verify_uncached(id_token, purpose).await else {
            return Ok(principal);
        };
        let access = Identified {
            claims: jwt::unverified_claims(text).map_err(unauthorized)?,
            verified: Verified {
                user: user.clone(),
                expires_at: principal.expires_at,
            },
        };
        if !self.are_linked(user, &id.verified.user)
            && !jwt::is_same_user(&id.claims, &access.claims, text)
        {
            return Ok(principal);
        }
        let combined = self.user_of_sign_in(&id, Some(&access)).await;
        if let Err(refusal) = self.user_roles(&id.verified.user) {
            return Err(self.record_refusal(refusal, Some(&id.verified.user)));
        }
        let expires_at = if combined.groups == user.groups {
            principal.expires_at
        } else {
            principal.expires_at.min(id.verified.expires_at)
        };
        self.authorize_user(combined, expires_at, Actions::NONE)
    }

    async fn redeem(
        &self,
        name: &str,
        grant: &[(&str, &str)],
        nonce: &str,
    ) -> Result<SignIn, Refusal> {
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
        let purpose = Purpose::SignIn {
            issuer: name,
            nonce: Some(nonce),
        };
        let id = self.verify_uncached(id_token, purpose).await?;
        let access_token = tokens["access_token"].as_str().unwrap_or_default();
        let access = match self.verify_uncached(access_token, Purpose::Access).await {
            Err(refusal) if refusal.is_transient() => return Err(refusal),
            Ok(other) if other.verified.user.issuer != name => Err(unauthorized(format!(
                "it has the audience of the issuer {}",
                other.verified.user.issuer
            ))),
            access => access,
        };
        let mut user = self.user_of_sign_in(&id, access.as_ref().ok()).await;
        // A session has one subject. If the hub could not store the pair, it keeps the ID token's, unless the other
        // one is blocked.
        if !self.are_linked(&user, &id.verified.user) && self.user_roles(&user).is_ok() {
            user.subject.clone_from(&id.verified.user.subject);
        }
        Ok(SignIn {
            user,
            explanation: explain(issuer, &id, access.as_ref()),
        })
    }

    /// Returns the user of a sign-in, with the subject of the access token and the groups of both tokens. If the subjects
    /// differ, stores them as a pair, so that a grant or block of either applies to every later token.
    async fn user_of_sign_in(&self, id: &Identified, access: Option<&Identified>) -> User {
        let id_user = &id.verified.user;
        let mut user = access.unwrap_or(id).verified.user.clone();
        user.groups.extend(id_user.groups.iter().cloned());
        user.groups.sort();
        user.groups.dedup();
        user.groups_omitted |= id_user.groups_omitted;
        if !id_user.name.is_empty() {
            user.name.clone_from(&id_user.name);
        }
        let claims = Vec::from_iter(std::iter::once(id).chain(access).map(|token| &token.claims));
        let mut known = self.known_user(&user, &claims);
        known.id_token_subject = Some(id_user.subject.clone()).filter(|id| *id != user.subject);
        // A sign-in without an access token must not replace a stored pair.
        let directory = self.client().user_directory();
        let subjects = directory.known_users();
        if access.is_some() || !subjects.has_subject(&user.issuer_url, &user.subject) {
            self.client().remember_sign_in(known).await;
        }
        user
    }

    /// Returns whether two users have one subject, or subjects that are stored as a pair.
    fn are_linked(&self, user: &User, other: &User) -> bool {
        let directory = self.client().user_directory();
        let known = directory.known_users();
        let subjects = known.subjects_of(&user.issuer_url, &user.subject);
        subjects.contains(&other.subject.as_str())
    }
}

fn explain(issuer: &Issuer, id: &Identified, access: Result<&Identified, &Refusal>) -> String {
    let has_groups = |token: &Identified| !jwt::groups(&token.claims, issuer).is_empty();
    let describe = |token: &Identified| jwt::explain_no_role(&token.claims, issuer);
    match access {
        Ok(access) if has_groups(access) || !has_groups(id) => describe(access),
        Ok(_) => describe(id),
        Err(refusal) => format!(
            "the access token did not count, because {refusal}. As for the ID token, {}",
            describe(id)
        ),
    }
}
