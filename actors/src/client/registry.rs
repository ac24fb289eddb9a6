//! The identity registry.

mod bulk;
pub(super) mod keys;
mod parents;

use roost_model::{DeviceId, Identity, Precondition};

use super::HubClient;
use crate::node::offload;
use crate::wire::error::HubError;
use crate::wire::registry::{
    ChangeIdentity, ConnectionView, IdentityDraft, IdentityView, ListDevices, ListModules,
    ReadConnection, ReadIdentity, ReadStatistics, RegisterIdentity, RegistryStatistics,
    RemoveIdentity,
};

impl HubClient {
    /// Registers an identity.
    ///
    /// # Errors
    /// 409001 or 409301 if it exists, 404001 if a module's device does not, 413002 or 413003 at the identity limit of
    /// the hub or device, 400028 for an invalid parent.
    pub async fn create_identity(&self, draft: IdentityDraft) -> Result<IdentityView, HubError> {
        let partition = self.try_partition_of(&draft.identity)?;
        self.check_parent(&draft).await?;
        self.ask(partition, RegisterIdentity { draft }).await
    }

    /// Updates an identity. Sessions that the change revokes are closed before this returns.
    ///
    /// # Errors
    /// 404001 or 404010 for an unknown identity, 412001 if the precondition fails, 400028 for an invalid parent.
    pub async fn update_identity(
        &self,
        draft: IdentityDraft,
        precondition: Precondition,
    ) -> Result<IdentityView, HubError> {
        let partition = self.try_partition_of(&draft.identity)?;
        self.check_parent_change(&draft).await?;
        self.ask(
            partition,
            ChangeIdentity {
                draft,
                precondition,
            },
        )
        .await
    }

    /// Reads an identity, linearizably.
    ///
    /// # Errors
    /// 404001 or 404010 for an unknown identity.
    pub async fn identity(&self, identity: &Identity) -> Result<IdentityView, HubError> {
        let partition = self.try_partition_of(identity)?;
        let identity = identity.clone();
        self.ask(partition, ReadIdentity { identity }).await
    }

    /// Deletes an identity, including a device's modules. Their sessions are closed before this returns.
    ///
    /// # Errors
    /// 404001 or 404010 for an unknown identity, 412001 if the precondition fails.
    pub async fn delete_identity(
        &self,
        identity: &Identity,
        precondition: Precondition,
    ) -> Result<(), HubError> {
        let partition = self.try_partition_of(identity)?;
        let request = RemoveIdentity {
            identity: identity.clone(),
            precondition,
        };
        self.ask(partition, request).await
    }

    /// Returns up to `top` devices with ids after `after`, sorted by id. Modules are not listed.
    ///
    /// # Errors
    /// 503001 when a partition has no leader.
    pub async fn identities(
        &self,
        after: Option<DeviceId>,
        top: usize,
    ) -> Result<Vec<IdentityView>, HubError> {
        self.context.check_not_deleted()?;
        let limit = top as u32;
        let mut all: Vec<_> = self
            .ask_all(ListDevices { after, limit })
            .await?
            .into_iter()
            .flatten()
            .collect();
        let count = all.len();
        let first = move || {
            all.sort_unstable_by(|a, b| a.record.identity.cmp(&b.record.identity));
            all.truncate(top);
            all
        };
        offload::run(count, first).await
    }

    /// Reads an identity's connection, linearizably.
    ///
    /// # Errors
    /// 404001 or 404010 when there is no such identity.
    pub async fn connection(&self, identity: &Identity) -> Result<ConnectionView, HubError> {
        let partition = self.try_partition_of(identity)?;
        let identity = identity.clone();
        self.ask(partition, ReadConnection { identity }).await
    }

    /// The modules of a device.
    ///
    /// # Errors
    /// 404001 when there is no such device.
    pub async fn modules(&self, device: &Identity) -> Result<Vec<IdentityView>, HubError> {
        let partition = self.try_partition_of(device)?;
        let device = device.clone();
        self.ask(partition, ListModules { device }).await
    }

    /// Returns the device and module counts of the whole registry.
    ///
    /// # Errors
    /// 503001 when a partition has no leader.
    pub async fn statistics(&self) -> Result<RegistryStatistics, HubError> {
        self.context.check_not_deleted()?;
        let mut sum = RegistryStatistics::default();
        for part in self.ask_all(ReadStatistics).await? {
            sum.total_devices += part.total_devices;
            sum.enabled_devices += part.enabled_devices;
            sum.disabled_devices += part.disabled_devices;
            sum.connected_devices += part.connected_devices;
            sum.total_modules += part.total_modules;
        }
        Ok(sum)
    }
}
