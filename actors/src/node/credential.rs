//! Revalidates [recorded credentials](roost_model::credential) against the hub's settings.

use roost_model::credential::{DeviceCredential, ServiceCredential};
use roost_model::document::{DocumentKey, DocumentKind, Issuance, LimitedPolicy};
use roost_model::x509::IssuedCertificate;
use roost_model::{Actions, ErrorCode, Permissions, Timestamp};

use super::Context;
use crate::wire::error::HubError;

impl Context {
    /// Returns the ids of the issuing CAs, and the time by which a certificate that one of them signs now has expired.
    pub(crate) fn certificate_issuers(&self) -> (Vec<[u8; 16]>, Timestamp) {
        let (meta, now) = (self.meta_state(), self.cluster.clock().now());
        let (mut issuers, mut last_expiry) = (Vec::new(), now);
        let documents = meta.documents.get(&self.hub.id()).into_iter();
        for (_, stored) in documents.flat_map(|all| all.of_kind(DocumentKind::Issuance)) {
            if let Ok(issuance) = stored.read::<Issuance>()
                && let Some(certificate) = issuance.chain.first()
            {
                issuers.extend(IssuedCertificate::issuer_id(certificate));
                last_expiry = last_expiry.max(now.saturating_add(issuance.lifetime));
            }
        }
        (issuers, last_expiry)
    }

    /// Returns a policy that is limited to customers. One for the whole hub with the same name would hide it.
    pub(crate) fn limited_policy(&self, name: &str) -> Option<LimitedPolicy> {
        if self.settings()?.policies.contains_key(name) {
            return None;
        }
        let (meta, key) = (self.meta_state(), DocumentKey::of::<LimitedPolicy>(name));
        meta.document(self.hub.id(), &key)?.read().ok()
    }

    /// Returns the credential's current permissions. Fails if it is revoked or has lost one of `needed`.
    pub(crate) fn revalidate_service(
        &self,
        credential: &ServiceCredential,
        needed: Actions,
    ) -> Result<Permissions, HubError> {
        let settings = self.settings().ok_or_else(HubError::deleted)?;
        let is_sufficient = |permissions: &Permissions| permissions.allows_all(needed);
        match credential {
            ServiceCredential::Policy { name, key } => {
                // If no action is needed, the token is not being used for the service API, so this setting does not
                // apply.
                if !needed.is_empty() && !self.access().service_policies.allows(name) {
                    return Err(revoked(format!(
                        "access.service_policies excludes the policy {name}"
                    )));
                }
                let limited = self.limited_policy(name).map(|it| it.signer);
                limited
                    .as_ref()
                    .or(settings.policies.get(name))
                    .filter(|policy| {
                        policy
                            .keys()
                            .iter()
                            .any(|candidate| candidate.fingerprint() == *key)
                    })
                    .map(|policy| policy.permissions)
                    .filter(is_sufficient)
                    .ok_or_else(|| revoked(format!("the policy {name} was changed or deleted")))
            }
            ServiceCredential::User(user) => {
                let roles = self.user_directory().roles(user);
                let roles = roles.map_err(|refused| revoked(refused.to_string()))?;
                Some(Permissions::from(roles))
                    .filter(is_sufficient)
                    .ok_or_else(|| revoked(format!("a role of the user {user} was revoked")))
            }
        }
    }

    /// Checks a device's policy, CA and certificate expiry. Only the leader of the device's partition can check the
    /// registry.
    pub(crate) fn revalidate_grant(&self, credential: &DeviceCredential) -> Result<(), HubError> {
        let settings = self.settings().ok_or_else(HubError::deleted)?;
        if !settings.grants(&credential.grant, &self.trust.of(&settings)) {
            return Err(revoked("the device's credential was revoked"));
        }
        let now = self.cluster.clock().now();
        if credential.expires_at.is_some_and(|expiry| expiry <= now) {
            return Err(revoked("the device's certificate has expired"));
        }
        Ok(())
    }
}

fn revoked(reason: impl Into<String>) -> HubError {
    HubError::new(ErrorCode::IotHubUnauthorized, reason)
}
