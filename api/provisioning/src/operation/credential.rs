//! Determines the authentication of a provisioned identity.

use roost_edge::Edge;
use roost_model::issued::Registrant;
use roost_model::kv::{Key, Transaction};
use roost_model::{Authentication, CertificateChain, DeviceId, IdentityRecord};

use crate::attest::Proof;
use crate::catalog::Catalog;
use crate::error::Error;
use crate::issuance::StoredCertificates;
use crate::registration::Operation;

/// Returns whether the identity belongs to the holder of `proof`: it accepts that credential, or a registration has
/// exchanged that credential for a certificate.
pub(crate) async fn accepts_proof(
    hub: &Edge,
    record: &IdentityRecord,
    proof: &Proof,
) -> Result<bool, Error> {
    let catalog = Catalog::of(hub)?;
    let device = &record.identity.device;
    if proof.authenticates(device, &record.authentication, &catalog.trust, hub.now()) {
        return Ok(true);
    }
    let registrant = issued_registrant(hub, record).await?;
    Ok(registrant.is_some_and(|registrant| registrant.fingerprints.contains(&proof.fingerprint())))
}

/// Returns the registration that obtained a certificate for the identity, if it still has CA authentication.
pub(crate) async fn issued_registrant(
    hub: &Edge,
    record: &IdentityRecord,
) -> Result<Option<Registrant>, Error> {
    if record.authentication != Authentication::CertificateAuthority {
        return Ok(None);
    }
    let stored = StoredCertificates::read(hub, &record.identity.device).await?;
    Ok(stored.registrant_of(record).cloned())
}

/// Returns the authentication of the device in `hub`. `own_hub` is the provisioning hub.
///
/// For CA authentication, stores the device's intermediate certificates first, so that the identity never exists
/// without them.
pub(super) async fn prepare_authentication(
    own_hub: &Edge,
    hub: &Edge,
    operation: &Operation,
) -> Result<Authentication, Error> {
    let Operation { device, proof, .. } = operation;
    let uses_thumbprints = Catalog::of(own_hub)?.uses_thumbprints;
    let mut authentication = proof.authentication(
        device,
        &Catalog::of(hub)?.trust,
        uses_thumbprints,
        hub.now(),
    );
    match (&mut authentication, proof) {
        // IoT Edge's hub fails on an identity with only one thumbprint.
        (Authentication::SelfSigned(thumbprints), _) if thumbprints.secondary.is_none() => {
            thumbprints.secondary.clone_from(&thumbprints.primary);
        }
        (Authentication::CertificateAuthority, Proof::Certificate { chain, .. }) => {
            store_intermediates(hub, device, chain).await?;
        }
        _ => {}
    }
    Ok(authentication)
}

/// Stores the intermediates of `chain` in the device's partition, unless they are there already.
///
/// The write does not check that the operation is still current: intermediates grant no access by themselves, and the
/// next registration replaces stale ones.
async fn store_intermediates(
    hub: &Edge,
    device: &DeviceId,
    chain: &CertificateChain,
) -> Result<(), Error> {
    let Some(value) = chain.encode_intermediates() else {
        return Ok(());
    };
    let client = hub.client();
    let partition = client.partition_of_name(device.as_str());
    let key = Key::of_intermediates(device);
    let mut entries = client.read_entries(partition, vec![key.clone()]).await?;
    let stored = entries.pop().flatten();
    if stored.as_ref().is_some_and(|entry| entry.value == value) {
        return Ok(());
    }
    let transaction = Transaction::default()
        .expect(key.clone(), stored.map(|entry| entry.etag))
        .put(key, value);
    client.commit(partition, transaction).await?;
    Ok(())
}
