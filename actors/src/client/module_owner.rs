//! Authorizes a device to manage its own modules.

use roost_model::{AuthScope, DeviceId, ErrorCode, Identity};

use super::HubClient;
use crate::node::auth::stranger::conceal_identity;
use crate::wire::credential::Credential;
use crate::wire::error::HubError;
use crate::wire::session::ProveCredential;

impl HubClient {
    /// Checks that `credential` is the device's own, as on connect. This allows the device to read, create, update and
    /// delete its modules, and nothing else in the registry.
    ///
    /// # Errors
    /// 401003 for an invalid credential or a policy's token, 403012 if the device is disabled.
    pub async fn verify_module_owner(
        &self,
        device: &DeviceId,
        credential: Credential,
    ) -> Result<(), HubError> {
        let identity = Identity::device(device.clone());
        let request = ProveCredential {
            identity: identity.clone(),
            credential: credential.clone(),
            session: None,
        };
        let response = self.ask(self.try_partition_of(&identity)?, request).await;
        let refused = |error| conceal_identity(&self.context, &identity, &credential, error);
        let proved = response.map_err(refused)?;
        if proved.auth.scope != AuthScope::Device {
            let reason = "a device must use its own credential to manage its modules, not a shared access policy";
            return Err(HubError::new(ErrorCode::IotHubUnauthorized, reason));
        }
        Ok(())
    }
}
