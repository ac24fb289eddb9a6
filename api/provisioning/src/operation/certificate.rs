//! Issues the certificate of a registration, and revokes those of the credential that it replaces.
//!
//! Issuing is last, so that the device has been assigned by its enrollment's credential before anything is signed. That
//! credential is recorded with the certificate before the identity loses it, so an interrupted attempt can be repeated.

use roost_edge::Edge;
use roost_model::issued::{DeviceCertificates, Registrant, time_of_issue};
use roost_model::x509::IssuedCertificate;
use roost_model::{Authentication, ErrorCode, IdentityRecord};
use roost_service::prelude::*;

use super::identity::{Placement, draft_of, put};
use crate::attest::Proof;
use crate::catalog::Catalog;
use crate::error::Error;
use crate::issuance::{Signer, StoredCertificates, issue};
use crate::registration::{CertificateState, PlacedIdentity};

impl Placement<'_> {
    /// Fails if the device has asked for a certificate that the chosen hub cannot sign.
    pub(super) fn check_signer(&self) -> Result<(), Error> {
        if let Some(order) = self.order {
            Signer::open(&self.target()?, &order.ca)?;
        }
        Ok(())
    }

    /// Issues the certificate, if the device has asked for one, and gives the identity CA authentication.
    pub(crate) async fn issue_certificate(
        &self,
        placed: PlacedIdentity,
    ) -> Result<Option<CertificateState>, Error> {
        let Some(order) = self.order else {
            return Ok(None);
        };
        let hub = self.target()?;
        let device = &self.operation.device;
        let record = self.read(&hub).await?;
        let Some(record) = record.filter(|record| record.generation == placed.generation) else {
            let cause = format!("{device} was deleted while it registered");
            return Err(Error::new(ErrorCode::GenericConflict, cause));
        };
        let stored = StoredCertificates::read(&hub, device).await?;
        self.check_login_access(&hub, &record, &stored).await?;
        self.confirm_row().await?;
        let proof = &self.operation.proof;
        let mut registered = self.without_replaced(&hub, &record, &stored)?;
        // After a restore, CA authentication would also admit unrecorded certificates, of any credential.
        if registered == DeviceCertificates::default()
            && record.authentication != Authentication::CertificateAuthority
        {
            registered.revoke(hub.client().certificate_issuers(), hub.now());
        }
        if stored.registrant_of(&record).is_none() || !is_issued(proof, &stored.record) {
            let registrant = Registrant {
                id: self.id.key(),
                generation: record.generation,
                fingerprints: proof.all_fingerprints(),
            };
            registered.set_registrant(registrant, proof.fingerprint());
        }
        let leaf = Box::pin(issue(&hub, &record, stored, order, Some(registered))).await?;
        if record.authentication != Authentication::CertificateAuthority {
            let mut draft = draft_of(&record);
            draft.authentication = Some(Authentication::CertificateAuthority);
            self.write_fenced(&hub, vec![put(draft, Some(&record), None)])
                .await?;
        }
        Ok(Some(CertificateState::Issued {
            ca: order.ca.clone(),
            leaf,
        }))
    }

    /// Ends the certificates that a move has left under the id of a new identity, unless the device returns with one.
    pub(super) async fn end_earlier_certificates(
        &self,
        hub: &Edge,
        created: &IdentityRecord,
    ) -> Result<(), Error> {
        if !hub.client().has_issuing_authority() {
            return Ok(());
        }
        let stored = StoredCertificates::read(hub, &created.identity.device).await?;
        let mut record = stored.record.clone();
        if record.has_certificate_since_deletion() && !is_issued(&self.operation.proof, &record) {
            record.record_earlier_deletion(hub.now());
        }
        stored.replace(hub, created, &record).await
    }

    /// Revokes the certificates of the credential that a registration without a request replaces. `authentication` is
    /// that of its own credential. Returns the identity as it is afterwards.
    pub(super) async fn revoke_replaced(
        &self,
        hub: &Edge,
        identity: &IdentityRecord,
        authentication: &Authentication,
    ) -> Result<IdentityRecord, Error> {
        let accepts_issued = [&identity.authentication, authentication]
            .contains(&&Authentication::CertificateAuthority);
        if self.order.is_some() || !accepts_issued || !hub.client().has_issuing_authority() {
            return Ok(identity.clone());
        }
        let device = &identity.identity.device;
        let stored = StoredCertificates::read(hub, device).await?;
        let record = self.without_replaced(hub, identity, &stored)?;
        if record == stored.record {
            return Ok(identity.clone());
        }
        self.confirm_row().await?;
        stored.replace(hub, identity, &record).await?;
        let current = self.read(hub).await?;
        current
            .filter(|current| current.generation == identity.generation)
            .ok_or_else(|| Error::changed("identity", device.as_str()))
    }

    /// Returns the device's record, with its certificates revoked if this registration replaces their credential.
    ///
    /// | case | revoked |
    /// |---|---|
    /// | the registration presents one of them | no |
    /// | they have ended with an earlier identity, which may still be restored | no |
    /// | it asks for no new one, and its own credential is unchanged | no |
    /// | a registration obtained them | if its credential is no longer enrolled |
    /// | they are renewals of another CA's certificate | unless the registration has such a certificate too |
    fn without_replaced(
        &self,
        hub: &Edge,
        identity: &IdentityRecord,
        stored: &StoredCertificates,
    ) -> Result<DeviceCertificates, Error> {
        let proof = &self.operation.proof;
        let mut record = stored.record.clone();
        let have_ended = stored.registrant_of(identity).is_none()
            && record.recent.iter().all(|it| record.is_revoked(&it.id));
        let still_needs_them = self.order.is_none()
            && record
                .registrant
                .as_ref()
                .is_some_and(|it| it.fingerprints.contains(&proof.fingerprint()));
        if have_ended || still_needs_them || is_issued(proof, &record) {
            return Ok(record);
        }
        let is_replaced =
            match record.is_credential_replaced(&proof.fingerprint(), &proof.all_fingerprints()) {
                Some(is_replaced) => is_replaced,
                None => !proof.authenticates(
                    &identity.identity.device,
                    &Authentication::CertificateAuthority,
                    &Catalog::of(hub)?.trust,
                    hub.now(),
                ),
            };
        if is_replaced {
            record.revoke(hub.client().certificate_issuers(), hub.now());
            record.registrant = None;
        }
        Ok(record)
    }

    /// A certificate gives access to a device's plain MQTT login, and a key does not. A key therefore obtains a
    /// certificate for such a device only with the public key of the previous one.
    async fn check_login_access(
        &self,
        hub: &Edge,
        record: &IdentityRecord,
        stored: &StoredCertificates,
    ) -> Result<(), Error> {
        let proof = &self.operation.proof;
        if !matches!(proof, Proof::Key { .. }) || !hub.client().is_least_privilege() {
            return Ok(());
        }
        let device = &record.identity.device;
        let is_known = stored.registrant_of(record).is_some()
            && self
                .order
                .is_some_and(|order| order.request.has_key_of(&stored.record.newest));
        if is_known || hub.client().login(device).await?.login.is_none() {
            return Ok(());
        }
        let cause = format!(
            "{device} has an MQTT login, so an enrollment's key obtains no certificate for a new private key: renew the certificate instead"
        );
        Err(Error::new(ErrorCode::GenericConflict, cause))
    }
}

/// Returns whether the credential is a certificate that the hub has issued to this device.
fn is_issued(proof: &Proof, record: &DeviceCertificates) -> bool {
    let Proof::Certificate { chain, .. } = proof else {
        return false;
    };
    IssuedCertificate::of(chain.leaf()).is_ok_and(|leaf| {
        time_of_issue(&leaf).is_some() && record.recent.iter().any(|it| it.id.issuer == leaf.issuer)
    })
}
