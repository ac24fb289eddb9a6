//! Checks a registration's signing request before anything is written, and returns its certificate to polls.

use std::sync::Arc;

use roost_edge::{Credential, Edge};
use roost_model::issued::{IssuanceProtocol, time_of_issue};
use roost_model::x509::IssuedCertificate;
use roost_service::prelude::*;

use super::{AuthenticatedDevice, Claim, Submission};
use crate::allocation;
use crate::catalog::Catalog;
use crate::enrollment::AllocationPolicy;
use crate::error::Error;
use crate::issuance::{
    IssueError, Order, Signer, SigningRequest, StoredCertificates, check_required_ca, device_of,
    run_blocking, with_chain,
};
use crate::registration::{CertificateState, Registration};
use crate::settings::HubRef;

impl Claim {
    fn presented_certificate(&self) -> Option<IssuedCertificate> {
        match &self.credential {
            Credential::Certificate(chain) => IssuedCertificate::of(chain.leaf()).ok(),
            _ => None,
        }
    }

    /// Fails with 401002 if this hub or a linked one has issued the device's certificate, and has revoked it.
    pub(super) async fn check_not_revoked(&self, catalog: &Catalog) -> Result<(), Error> {
        if let Credential::Certificate(chain) = &self.credential
            && let Some(presented) = self.presented_certificate()
            && time_of_issue(&presented).is_some()
            && let Some(device) = device_of(chain)
        {
            let settings = catalog.settings()?;
            for name in settings.hubs() {
                let Ok(hub) = settings.open(&self.edge, &name) else {
                    continue;
                };
                if name == HubRef::Own || hub.client().has_issuing_authority() {
                    StoredCertificates::read(&hub, &device)
                        .await?
                        .check_not_revoked(&presented)?;
                }
            }
        }
        Ok(())
    }

    /// Verifies the signing request, if there is one, and checks that a CA would sign it. EST cannot name another hub
    /// to the device, so it also limits the caller's enrollment to this hub.
    pub(super) async fn order(
        &self,
        caller: &mut AuthenticatedDevice,
        submission: &Submission,
    ) -> Result<Option<Order>, IssueError> {
        let enrollment = Arc::clone(&caller.attested.enrollment);
        let Some((der, protocol)) = submission.csr.clone().filter(|_| enrollment.is_enabled) else {
            return Ok(None);
        };
        let names = [
            self.id.as_str().to_owned(),
            caller.attested.device.to_string(),
        ];
        let request = run_blocking(move || SigningRequest::parse(&der, &names)).await?;
        let Some(ca) = enrollment.issuing_ca() else {
            return Err(IssueError::forbidden(
                "the enrollment names no issuing CA in certificateAuthorityName",
            ));
        };
        check_required_ca(&self.edge, submission.required_ca.as_deref(), ca)?;

        let settings = caller.catalog.settings()?;
        let current = caller
            .row
            .as_ref()
            .and_then(|row| row.value.assignment.as_ref());
        let hubs = allocation::candidates(&self.edge, settings, &enrollment, current);
        let has_webhook = enrollment.policy == AllocationPolicy::Custom;
        if protocol == IssuanceProtocol::Est {
            if has_webhook {
                return Err(IssueError::forbidden(
                    "EST does not support an enrollment with a webhook",
                ));
            }
            if !hubs.is_ok_and(|hubs| hubs.contains(&HubRef::Own)) {
                return Err(IssueError::forbidden(
                    "the enrollment assigns the device to another hub",
                ));
            }
            Signer::open(&self.edge, ca)?;
            Arc::make_mut(&mut caller.attested.enrollment).hubs = vec![HubRef::Own];
        } else if !has_webhook {
            let target = allocation::by_hash(&self.id, hubs?);
            Signer::open(&settings.open(&self.edge, &target)?, ca)?;
        }
        Ok(Some(Order {
            request,
            ca: ca.to_owned(),
            protocol,
            presented: self.presented_certificate(),
        }))
    }
}

impl AuthenticatedDevice {
    /// Returns the chain that the registration has issued, or nothing.
    pub(super) fn issued_chain(
        &self,
        own_hub: &Edge,
        registration: &Registration,
    ) -> Result<Vec<Vec<u8>>, Error> {
        match (&registration.certificate.0, &registration.assignment) {
            (Some(CertificateState::Issued { ca, leaf }), Some(assignment))
                if self.attested.enrollment.is_enabled =>
            {
                match self.catalog.settings()?.open(own_hub, &assignment.hub) {
                    Ok(hub) => with_chain(&hub, ca, leaf.clone()),
                    Err(_) => Ok(vec![leaf.clone()]),
                }
            }
            _ => Ok(Vec::new()),
        }
    }
}
