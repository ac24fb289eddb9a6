//! Authorizes back ends and operators. Their tokens belong to a hub policy, a user, or the cluster key.

use std::sync::Arc;
use std::time::Duration;

use roost_actors::auth::{self, AuthError};
use roost_cluster::CLUSTER_KEY_NAME;
use roost_model::customer::CustomerRights;
use roost_model::error_code::ReasonCode;
use roost_model::{
    Actions, Authentication, ErrorCode, HubName, Identity, KeyFingerprint, Permissions, SasToken,
    SharedAccessPolicy, SymmetricKey, Timestamp, User,
};

use super::principal::Principal;
use super::{ClientKind, Edge};
use crate::refusal::Refusal;
use crate::refusal::answer::Cause;

impl Edge {
    /// Returns how long after its expiry the hub still accepts a token.
    pub fn token_clock_skew(&self) -> Duration {
        self.access().token_clock_skew()
    }

    /// Returns the longest time for which this node was paused or overloaded in the last second or two. A token that it
    /// reads now may have arrived that much earlier.
    pub fn recent_pause(&self) -> Duration {
        self.scope.devices.recent_pause()
    }

    /// Returns whether the device's leader is admitting devices, however slowly.
    pub fn is_admitting(&self, identity: &Identity) -> bool {
        self.scope.devices.is_admitting(identity)
    }

    /// Returns whether `token` was still accepted at `time`, and has expired since.
    pub fn has_expired_since(&self, token: &str, time: Timestamp) -> bool {
        let skew = self.token_clock_skew();
        SasToken::parse(token).is_ok_and(|token| {
            token.is_expired(self.now().saturating_sub(skew))
                && !token.is_expired(time.saturating_sub(skew))
        })
    }

    /// Returns a transient refusal in place of a missing hub, key or consumer group while this node may not know of it
    /// yet. A node that has restarted lacks the last changes until it hears from a leader.
    pub fn unless_outdated(&self, refusal: Refusal) -> Refusal {
        let depends_on_settings = matches!(
            refusal.cause(),
            Cause::UnknownHub | Cause::Unauthorized | Cause::NotFound
        );
        if depends_on_settings && !self.scope.devices.has_caught_up() {
            return Refusal::starting();
        }
        refusal
    }

    /// Returns the policy, if any, and the key that signed a token which [`Edge::prove`] has accepted for `identity`.
    ///
    /// # Errors
    /// The key has been replaced since, or the registry cannot be read.
    pub async fn token_signer(
        &self,
        identity: &Identity,
        token: &str,
    ) -> Result<(Option<String>, KeyFingerprint), Refusal> {
        let token = SasToken::parse(token).map_err(AuthError::from)?;
        let signed_by = |keys: [&SymmetricKey; 2]| {
            let key = keys.into_iter().find(|key| token.verify(key))?;
            Some((token.policy().map(str::to_owned), key.fingerprint()))
        };
        if let Some(name) = token.policy() {
            let settings = self
                .scope
                .devices
                .settings()
                .ok_or_else(|| self.unavailable_error())?;
            let signer = settings
                .policies
                .get(name)
                .and_then(|policy| signed_by(policy.keys()));
            return signer.ok_or_else(|| AuthError::WrongSignature.into());
        }
        // A module may use a key of its device.
        for owner in [identity.clone(), Identity::device(identity.device.clone())] {
            let record = self.client().identity(&owner).await?.record;
            if let Authentication::Sas(keys) = &record.authentication
                && let Some(signer) = signed_by(keys.both())
            {
                return Ok(signer);
            }
        }
        Err(AuthError::WrongSignature.into())
    }

    /// Checks that the caller of a service request has the `needed` actions. The token is a policy's or a user's.
    ///
    /// # Errors
    /// 401003 for an invalid token, 401002 for a caller without one of the actions.
    pub fn authorize_actions(
        &self,
        authorization: Option<&str>,
        resource: &[&str],
        needed: Actions,
    ) -> Result<Principal, Refusal> {
        self.check_peer(ClientKind::Service)?;
        if let Some(verified) = authorization.and_then(|token| self.verify_bearer(token)) {
            let (user, expires_at) = verified?;
            return self.authorize_user(user, expires_at, needed);
        }
        let principal = self.authorize(authorization, resource, Permissions::NONE)?;
        self.check_service_policy(&principal.policy)?;
        principal.require(needed)
    }

    /// Looks up the roles of an authenticated user, and checks that they allow the `needed` actions.
    ///
    /// # Errors
    /// Fails if the user is blocked, their issuer was deleted, or they lack one of the actions.
    pub fn authorize_user(
        &self,
        user: User,
        expires_at: Timestamp,
        needed: Actions,
    ) -> Result<Principal, Refusal> {
        let principal = Principal {
            policy: String::new(),
            permissions: self.user_roles(&user)?.into(),
            customer_rights: self.client().user_directory().customer_rights(&user),
            limit: None,
            user: Some(Arc::new(user)),
            needed: Actions::NONE,
            needed_rights: Permissions::NONE,
            key: KeyFingerprint::NONE,
            expires_at,
        };
        principal.require(needed)
    }

    /// Checks that a token is signed by a policy with the `needed` rights. Roles cannot substitute for them. Service
    /// requests use [`Edge::authorize_actions`].
    ///
    /// # Errors
    /// 401003 for an invalid token, 401002 for a policy without the permission.
    pub fn authorize(
        &self,
        authorization: Option<&str>,
        resource: &[&str],
        needed: Permissions,
    ) -> Result<Principal, Refusal> {
        let settings = self
            .scope
            .devices
            .settings()
            .ok_or_else(|| self.unavailable_error())?;
        let token = authorization.unwrap_or("");
        let skew = self.token_clock_skew();
        let now = self.now().saturating_sub(skew);
        let parsed = SasToken::parse(token);
        let name = parsed.as_ref().ok().and_then(SasToken::policy);
        let limited = name.and_then(|name| self.client().limited_policy(name));
        let (policy, key) =
            auth::verify_policy(&settings, limited.as_ref(), token, resource, needed, now)
                .map_err(policy_refusal)?;
        let expires_at = parsed
            .map_err(AuthError::from)?
            .expires_at()
            .saturating_add(skew);
        Ok(Principal {
            policy: policy.name.clone(),
            permissions: policy.permissions,
            customer_rights: limited.as_ref().map(|it| it.rights()).unwrap_or_default(),
            limit: None,
            user: None,
            needed: Actions::NONE,
            needed_rights: needed,
            key,
            expires_at,
        })
    }

    /// Returns how long the token of a request is still valid; zero once it has expired.
    pub fn token_left(&self, principal: &Principal) -> Duration {
        principal.expires_at.since(self.now())
    }

    /// Like [`Edge::revalidate`], but also checks expiry. Use it for open-ended requests that keep delivering new data.
    ///
    /// # Errors
    /// As [`Edge::revalidate`], and 401003 when the token has expired.
    pub fn revalidate_token(&self, principal: &Principal) -> Result<(), Refusal> {
        self.revalidate(principal)?;
        if self.token_left(principal).is_zero() {
            return Err(AuthError::Expired(principal.expires_at).into());
        }
        Ok(())
    }

    /// Checks that a long-running request is still authorized: its key or user is still valid, and still has the
    /// needed actions. Token expiry is ignored, so that finite requests such as exports can finish.
    ///
    /// # Errors
    /// 401003 when the credential is no longer valid or lacks a needed action, 401001 when the hub was deleted.
    pub fn revalidate(&self, principal: &Principal) -> Result<(), Refusal> {
        self.check_peer(ClientKind::Service)?;
        self.current_permissions(principal).map(drop)
    }

    /// Returns the permissions that the caller's credential has now. Fails if they do not suffice for its request.
    pub(super) fn current_permissions(
        &self,
        principal: &Principal,
    ) -> Result<Permissions, Refusal> {
        if self.scope.devices.settings().is_none() {
            return Err(self.unavailable_error());
        }
        let permissions = self
            .client()
            .revalidate_credential(&principal.credential(), principal.needed)
            .map_err(|error| Refusal::new(error.code(), error.to_string()))?;
        if let Some((actions, customers)) = &principal.limit
            && let rights = self.client().customer_rights(&principal.credential())
            && !rights
                .customers_for(*actions)
                .is_some_and(|it| it.includes(customers))
        {
            let reason = format!("the access of {principal} to a customer was revoked");
            return Err(Refusal::new(ErrorCode::IotHubUnauthorized, reason));
        }
        if permissions.contains(principal.needed_rights) {
            return Ok(permissions);
        }
        let reason = format!("the policy {} was changed or deleted", principal.policy);
        Err(Refusal::new(ErrorCode::IotHubUnauthorized, reason))
    }

    /// Checks that a cluster-level request is signed with the cluster key. A single-hub cluster without such a key
    /// accepts a hub policy with the permissions `owner_permissions` instead.
    ///
    /// # Errors
    /// 401003 for an invalid token, 401002 for a valid token of a hub.
    pub fn authorize_operator(
        &self,
        authorization: Option<&str>,
        resource: &[&str],
        owner_permissions: Permissions,
    ) -> Result<Principal, Refusal> {
        let meta = self.node.directory.meta();
        let token = authorization.and_then(|token| SasToken::parse(token).ok());
        let token = token.filter(|token| token.policy() == Some(CLUSTER_KEY_NAME));
        if let (Some(key), Some(token)) = (&meta.cluster_key, token) {
            return Ok(verify_cluster_token(key, &token, resource, self.now())?);
        }
        let edge = self.for_request("", authorization)?;
        let principal = edge.authorize_actions(authorization, resource, Actions::NONE)?;
        // A cluster with several hubs should have a key. If it is missing, hub owners must not inherit its rights.
        if meta.cluster_key.is_none() && meta.hubs.len() <= 1 {
            if principal.user.is_none() && principal.permissions.contains(owner_permissions) {
                return Ok(Principal {
                    needed_rights: owner_permissions,
                    ..principal
                });
            }
            let reason = format!(
                "no role manages the cluster: this needs a policy with {owner_permissions}"
            );
            return Err(Refusal::misdirected(
                ErrorCode::IotHubUnauthorizedAccess,
                reason,
            ));
        }
        let reason = "this needs the cluster key, not a policy of a hub: use the connection string that \
            `roost cluster key` wrote (if it is lost, run `roost policy recover --cluster` on a node)";
        let refusal = Refusal::misdirected(ErrorCode::IotHubUnauthorizedAccess, reason);
        Err(refusal.with_reason_code(ReasonCode::ClusterKey))
    }

    /// Returns the error for a hub without settings, which is either starting or deleted.
    pub(super) fn unavailable_error(&self) -> Refusal {
        let hubs = &self.node.directory.meta().hubs;
        if hubs.is_empty() || hubs.contains_key(&self.scope.hub.id()) {
            Refusal::starting()
        } else {
            Refusal::hub_deleted()
        }
    }
}

/// Verifies a token signed with the cluster key. Any host is accepted in its resource, because an owner who renames a
/// hub must not lock the operator out.
fn verify_cluster_token(
    cluster_key: &SharedAccessPolicy,
    token: &SasToken,
    resource: &[&str],
    now: Timestamp,
) -> Result<Principal, AuthError> {
    if token.is_expired(now) {
        return Err(AuthError::Expired(token.expires_at()));
    }
    let host = HubName::parse(token.host().split(':').next().unwrap_or_default());
    if !host.is_ok_and(|host| token.covers(&host, resource)) {
        return Err(AuthError::OtherResource);
    }
    let key = cluster_key.keys().into_iter().find(|key| token.verify(key));
    Ok(Principal {
        policy: CLUSTER_KEY_NAME.to_owned(),
        permissions: Permissions::NONE,
        customer_rights: CustomerRights::default(),
        limit: None,
        user: None,
        needed: Actions::NONE,
        needed_rights: Permissions::NONE,
        key: key.ok_or(AuthError::WrongSignature)?.fingerprint(),
        expires_at: token.expires_at(),
    })
}

fn policy_refusal(error: AuthError) -> Refusal {
    match error {
        AuthError::UnknownPolicy(name) if name == CLUSTER_KEY_NAME => Refusal::misdirected(
            ErrorCode::IotHubUnauthorized,
            "the cluster key grants no access to a hub: use a connection string of the hub",
        )
        .with_reason_code(ReasonCode::ClusterKey),
        AuthError::Expired(_) => Refusal::new(
            ErrorCode::IotHubUnauthorized,
            format!("{error}. The setting access.token_clock_skew_seconds allows for slow clocks"),
        ),
        error => error.into(),
    }
}

#[cfg(test)]
mod tests {
    use roost_model::sign;

    use super::*;

    #[test]
    fn a_cluster_token_is_checked_for_signature_resource_and_expiry() {
        let key = |byte| SymmetricKey::from_bytes(vec![byte; 32]).unwrap();
        let cluster_key = SharedAccessPolicy {
            name: CLUSTER_KEY_NAME.to_owned(),
            primary: key(1),
            secondary: key(2),
            permissions: Permissions::NONE,
        };
        let expires_at = Timestamp(9_000);
        for (resource, byte, now, error) in [
            ("any.example", 1, 0, None),
            ("any.example%3A8443%2Fadmin", 2, 0, None),
            ("any.example", 3, 0, Some(AuthError::WrongSignature)),
            (
                "any.example%2Fdevices",
                1,
                0,
                Some(AuthError::OtherResource),
            ),
            (
                "any.example",
                1,
                9_000,
                Some(AuthError::Expired(expires_at)),
            ),
        ] {
            let token = sign(resource, &key(byte), expires_at, Some(CLUSTER_KEY_NAME));
            let token = SasToken::parse(&token).unwrap();
            let verified =
                verify_cluster_token(&cluster_key, &token, &["admin", "hubs"], Timestamp(now));
            assert_eq!(verified.err(), error, "{resource}");
        }
    }
}
