//! Issues the certificate of a registration.
//!
//! This comes last, so that the device has been assigned by its enrollment's credential before anything is signed. That
//! credential is recorded with the certificate before the identity loses it, so an interrupted attempt can be repeated.

use roost_edge::Edge;
use roost_model::issued::Registrant;
use roost_model::{Authentication, ErrorCode, IdentityRecord};

use super::identity::{Placement, draft_of, put};
use crate::attest::Proof;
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
        let registrant = Registrant {
            id: self.id.key(),
            generation: record.generation,
            fingerprints: self.operation.proof.all_fingerprints(),
        };
        let leaf = Box::pin(issue(&hub, &record, stored, order, Some(registrant))).await?;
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

    /// A certificate gives access to a device's plain MQTT login, and a key does not. Under `access.least_privilege`, a
    /// key therefore obtains a certificate for such a device only with the public key of the previous one.
    async fn check_login_access(
        &self,
        hub: &Edge,
        record: &IdentityRecord,
        stored: &StoredCertificates,
    ) -> Result<(), Error> {
        let proof = &self.operation.proof;
        if !matches!(proof, Proof::Key { .. }) || !hub.access().least_privilege {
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
            "{device} has an MQTT login, so access.least_privilege allows an enrollment's key no certificate for a new private key: renew the certificate instead"
        );
        Err(Error::new(ErrorCode::GenericConflict, cause))
    }
}
