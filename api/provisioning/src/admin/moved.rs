//! Completes the revocation of a device's certificates, if provisioning has moved it away from the hub that issued them.
//!
//! Such a certificate can outlive a revocation in two ways. The identity in the new hub accepts it, usually by its
//! thumbprint. And it registers until its issuer revokes it, which the owner of another hub cannot make it do.

use roost_edge::{Credential, Edge};
use roost_model::{Authentication, CertificateChain, DeviceId, ErrorCode, Identity, Precondition};

use crate::attest::{Attester, Proof};
use crate::catalog::Catalog;
use crate::error::Error;
use crate::id::Id;
use crate::issuance::{StoredCertificates, with_chain};
use crate::operation::{draft_of, read_identity};
use crate::settings::HubRef;
use crate::store::Store;

/// Makes the device's identity refuse the certificates that it has brought into `hub`, or taken from there into a hub
/// that `hub` has linked. Fails with 409000 if one of them still registers.
pub(super) async fn end_moved_certificates(hub: &Edge, device: &DeviceId) -> Result<(), Error> {
    // A certificate registers under its common name, which is the device's id.
    let Ok(id) = Id::parse("deviceId", device.as_str()) else {
        return Ok(());
    };
    let mut outcome = Ok(());
    for source in hub.all_hubs() {
        let catalog = Catalog::of(&source)?;
        let Some(settings) = catalog.settings().ok().filter(|it| !it.links.is_empty()) else {
            continue;
        };
        let Some(here) = settings.find_hub(&source, hub.hub().as_str()) else {
            continue;
        };
        let (individual, row) = Store(&source).enrollment_and_registration(&id).await?;
        let assignment = row.and_then(|row| row.value.assignment);
        let assigned = assignment.map_or(here.clone(), |it| it.hub);
        let issuers = match here {
            _ if assigned == here => settings.hubs(),
            HubRef::Own => vec![here],
            HubRef::Linked(_) => continue,
        };
        for name in issuers.iter().filter(|name| **name != assigned) {
            let issuer = match settings.open(&source, name) {
                Ok(issuer) => issuer,
                Err(error) if error.code().is_transient() => return Err(error),
                Err(_) => continue,
            };
            let Some((chain, is_revoked)) = newest_certificate(&issuer, device).await? else {
                continue;
            };
            remove_credential(&settings.open(&source, &assigned)?, device, &chain).await?;
            let attester = Attester {
                catalog: &catalog,
                scope: &settings.scope,
                id: &id,
                now: source.now(),
                clock_skew: source.token_clock_skew(),
            };
            let credential = Credential::Certificate(chain);
            if !is_revoked
                && attester
                    .attest(&credential, individual.clone(), None)
                    .is_ok()
            {
                let issuer = issuer.hub();
                let cause = format!(
                    "a certificate that the hub {issuer} has issued to {device} still registers: revoke the device's certificates there"
                );
                outcome = Err(Error::new(ErrorCode::GenericConflict, cause));
            }
        }
    }
    outcome
}

/// Returns the newest certificate that `issuer` has given the device, and whether it is revoked.
async fn newest_certificate(
    issuer: &Edge,
    device: &DeviceId,
) -> Result<Option<(CertificateChain, bool)>, Error> {
    let record = StoredCertificates::read(issuer, device).await?.record;
    let Some(newest) = record.recent.first() else {
        return Ok(None);
    };
    let chain = CertificateChain::from_der(with_chain(issuer, &newest.ca, record.newest.clone())?);
    Ok(chain
        .ok()
        .map(|chain| (chain, record.is_revoked(&newest.id))))
}

/// Leaves the device in `hub` without a credential until it registers again, if it accepts `chain`.
async fn remove_credential(
    hub: &Edge,
    device: &DeviceId,
    chain: &CertificateChain,
) -> Result<(), Error> {
    let proof = Proof::Certificate {
        chain: chain.clone(),
        enrolled: None,
    };
    if let Some(record) = read_identity(hub, &Identity::device(device.clone())).await?
        && proof.authenticates(
            device,
            &record.authentication,
            &Catalog::of(hub)?.trust,
            hub.now(),
        )
    {
        let mut draft = draft_of(&record);
        draft.authentication = Some(Authentication::None);
        hub.client()
            .update_identity(draft, Precondition::Matches(record.etag))
            .await?;
    }
    Ok(())
}
