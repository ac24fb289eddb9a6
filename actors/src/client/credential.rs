//! Binds work to the [credential](roost_model::credential) that requested it.

use roost_model::credential::ServiceCredential;
use roost_model::{Action, Actions, Permissions};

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

    /// Returns whether the restrictions of `access.least_privilege` apply to an action. They always apply to an action
    /// that is granted only through a role.
    pub fn enforces_least_privilege(&self, permissions: Permissions, action: Action) -> bool {
        self.context.access().least_privilege || !permissions.rights().allows(action)
    }
}
