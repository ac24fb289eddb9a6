//! The certificates that the hub issues to devices.

use roost_model::issued::DeviceCertificates;
use roost_model::kv::Transaction;
use roost_model::{DeviceId, Grant, Identity, IdentityRecord};
use roost_partition::operation::{RecordCertificate, RevokeCertificates};

use super::HubClient;
use crate::wire::credential::{ReadGrant, Requester};
use crate::wire::error::HubError;

impl HubClient {
    /// Returns the ids by which certificates name the hub's issuing CAs.
    pub fn certificate_issuers(&self) -> Vec<[u8; 16]> {
        self.context.certificate_issuers().0
    }

    /// Authenticates a device, and returns the source of its authorization. Waits in the queue of new connections.
    pub async fn device_grant(
        &self,
        identity: &Identity,
        requester: Requester,
    ) -> Result<Grant, HubError> {
        let partition = self.try_partition_of(identity)?;
        let _turn = self.context.connect_permit(partition).await?;
        self.ask(partition, ReadGrant(identity.clone(), requester))
            .await
    }

    /// Like [`HubClient::commit`], but also fails with 412001 if `device` has changed. Waits in the queue of new
    /// connections.
    pub async fn record_certificate(
        &self,
        device: &IdentityRecord,
        transaction: Transaction,
    ) -> Result<(), HubError> {
        let partition = self.try_partition_of(&device.identity)?;
        let _quota_guard = self.check_bounds(&transaction).await?;
        let _turn = self.context.connect_permit(partition).await?;
        let request = RecordCertificate {
            device: device.identity.device.clone(),
            identity_etag: device.etag,
            transaction,
        };
        self.ask(partition, request).await
    }

    /// Revokes all certificates that the hub has issued to a device, and ends whatever relies on them.
    pub async fn revoke_certificates(&self, device: &DeviceId) -> Result<(), HubError> {
        let partition = self.try_partition_of(&Identity::device(device.clone()))?;
        let key = DeviceCertificates::key(device);
        let mut entries = self.read_entries(partition, vec![key.clone()]).await?;
        if entries.pop().flatten().is_none() {
            let addition = Transaction::default().put(key, Vec::new());
            drop(self.check_bounds(&addition).await?);
        }
        let (issuers, last_expiry) = self.context.certificate_issuers();
        let request = RevokeCertificates {
            device: device.clone(),
            issuers,
            last_expiry,
        };
        self.ask(partition, request).await
    }
}
