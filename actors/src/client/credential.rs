//! Binds work to the [credential](roost_model::credential) that requested it.

use roost_model::credential::ServiceCredential;
use roost_model::customer::CustomerRights;
use roost_model::{Action, Actions, Level, Permissions};

use super::HubClient;
use crate::wire::error::HubError;

impl HubClient {
    /// Returns the current permissions of a recorded credential.
    ///
    /// # Errors
    /// 401003 if it is revoked or has lost one of `needed`, 401001 if the hub was deleted.
    pub fn revalidate_credential(
        &self,
        credential: &ServiceCredential,
        needed: Actions,
    ) -> Result<Permissions, HubError> {
        self.context.revalidate_service(credential, needed)
    }

    /// Returns the current roles of a credential that are limited to customers. The caller must have revalidated it.
    pub fn customer_rights(&self, credential: &ServiceCredential) -> CustomerRights {
        match credential {
            ServiceCredential::User(user) => self.user_directory().customer_rights(user),
            ServiceCredential::Policy { name, .. } => {
                let is_allowed = self.context.access().service_policies.allows(name);
                let policy = self.limited_policy(name).filter(|_| is_allowed);
                policy.map(|it| it.rights()).unwrap_or_default()
            }
        }
    }

    /// Returns whether policies lack the indirect access that their permissions gave them in release 0.7. Until the
    /// upgrade is finished, the setting `access.least_privilege` decides.
    pub fn is_least_privilege(&self) -> bool {
        self.level() >= Level::V0_8 || self.context.access().least_privilege
    }

    /// Returns whether the restrictions of least privilege apply to an action. They always apply to an action that is
    /// granted only through a role.
    pub fn enforces_least_privilege(&self, permissions: Permissions, action: Action) -> bool {
        self.is_least_privilege() || !permissions.rights().allows(action)
    }
}
