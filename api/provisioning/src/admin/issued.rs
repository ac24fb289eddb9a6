//! Lists and revokes the certificates that the hub has issued.

use roost_admin::issuance as api;
use roost_model::issued::{CertificateSummary, DeviceCertificates};
use roost_model::kv::Keyspace;
use roost_model::x509::IssuedCertificate;
use roost_model::{DeviceId, Identity, Timestamp};

use super::Administration;
use super::moved::end_moved_certificates;
use crate::error::Error;
use crate::issuance::{StoredCertificates, report_revocation};
use crate::store::{Cursor, Store};

impl Administration {
    /// Reads the next `max` devices that have certificates, and returns the newest certificate of each, if the CA has
    /// signed it. A deleted device is listed until its certificates have expired.
    ///
    /// # Errors
    /// 404008 for an unknown CA, 400004 for a malformed token.
    pub async fn issued_certificates(
        &self,
        ca: &str,
        expires_before: Option<Timestamp>,
        after: Option<&str>,
        max: usize,
    ) -> Result<api::IssuedCertificatePage, Error> {
        let (issuance, _) = self.stored_issuance(ca)?;
        let issuer = issuance
            .chain
            .first()
            .and_then(|der| IssuedCertificate::issuer_id(der));
        let cursor = Cursor::parse(after)?;
        let (batches, next) = Store(&self.edge)
            .list(Keyspace::Certificate, &[], cursor, max.max(1))
            .await?;
        let mut certificates = Vec::new();
        for entry in batches.iter().flat_map(|batch| &batch.entries) {
            let record = DeviceCertificates::from_bytes(&entry.value)?;
            if let Some(newest) = record.recent.first()
                && newest.ca == ca
                && Some(newest.id.issuer) == issuer
                && expires_before.is_none_or(|limit| newest.expires_at < limit)
            {
                let device = String::from_utf8_lossy(&entry.key.bytes);
                certificates.push(to_document(&device, &record, newest));
            }
        }
        Ok(api::IssuedCertificatePage {
            certificates,
            next: next.map(|cursor| cursor.token()),
        })
    }

    /// Returns a device's last eight certificates, the newest first.
    ///
    /// # Errors
    /// 404001 if there is neither a device nor a certificate.
    pub async fn device_certificates(
        &self,
        device: &DeviceId,
    ) -> Result<Vec<api::IssuedCertificate>, Error> {
        let record = StoredCertificates::read(&self.edge, device).await?.record;
        if record.recent.is_empty() {
            let identity = Identity::device(device.clone());
            self.edge.client().identity(&identity).await?;
        }
        let recent = record.recent.iter();
        Ok(recent
            .map(|summary| to_document(device.as_str(), &record, summary))
            .collect())
    }

    /// Revokes all certificates that the hub has issued to a device so far. The device can still register again.
    ///
    /// # Errors
    /// 404001 if there is neither a device nor a certificate, 409000 if one from another hub still registers.
    pub async fn revoke_certificates(&self, device: &DeviceId) -> Result<(), Error> {
        self.edge.client().revoke_certificates(device).await?;
        report_revocation(&self.edge, &Identity::device(device.clone()), "requested");
        Box::pin(end_moved_certificates(&self.edge, device)).await
    }
}

fn to_document(
    device: &str,
    record: &DeviceCertificates,
    summary: &CertificateSummary,
) -> api::IssuedCertificate {
    api::IssuedCertificate {
        device_id: device.to_owned(),
        ca: summary.ca.clone(),
        serial_number: summary.id.serial_text(),
        issued: summary.issued_at.to_iso(),
        expiry: summary.expires_at.to_iso(),
        protocol: summary.protocol.name().to_owned(),
        revoked: record.is_revoked(&summary.id),
    }
}
