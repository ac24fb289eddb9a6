//! Binds work to the [credential](roost_model::credential) that requested it.

use roost_model::credential::ServiceCredential;
use roost_model::file::UploadId;
use roost_model::{Action, Actions, DeviceId, Identity, Level, Permissions};

use super::HubClient;
use crate::wire::credential::{BindUpload, Credential};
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

    /// Binds an upload to the device's credential, so that revoking the credential also revokes the upload. Call it
    /// before handing out the URL. Does nothing until the cluster is upgraded to level 7.
    ///
    /// # Errors
    /// 401003 if the credential is no longer valid.
    pub async fn bind_upload(
        &self,
        device: &DeviceId,
        upload: UploadId,
        credential: Credential,
    ) -> Result<(), HubError> {
        if self.level() < Level::V0_4 {
            return Ok(());
        }
        let identity = Identity::device(device.clone());
        let partition = self.try_partition_of(&identity)?;
        self.ask(
            partition,
            BindUpload {
                identity,
                upload,
                credential,
            },
        )
        .await
    }
}
