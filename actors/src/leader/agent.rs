//! The module identity of `roost agent`. It is created on first connect, and may use its device's certificate.

use roost_model::device_stream::is_agent;
use roost_model::{AuthScope, Identity, IdentityRecord, Status};

use super::Leadership;
use super::admission::{device_of_agent, verify_credential};
use super::registry::create_identity;
use crate::wire::credential::Credential;
use crate::wire::error::Refused;
use crate::wire::registry::IdentityDraft;

/// Creates the agent's module if it is missing and the credential is the device's own. That credential could also
/// create the module over HTTPS. Any other credential is left for the normal admission check to refuse.
pub(super) async fn register_agent(
    leadership: &Leadership,
    identity: &Identity,
    credential: &Credential,
) -> Result<(), Refused> {
    if !is_agent(identity) || leadership.identity(identity)?.is_some() {
        return Ok(());
    }
    let device = device_of_agent(leadership, identity)?;
    let Some(device) = device.filter(|device| device.status == Status::Enabled) else {
        return Ok(());
    };
    // A token names the module, and a certificate the device.
    let subject = match credential {
        Credential::Sas(_) => IdentityRecord {
            identity: identity.clone(),
            ..device
        },
        _ => device,
    };
    let proof = verify_credential(leadership, &subject, credential).await;
    if !proof.is_ok_and(|proof| proof.method.scope != AuthScope::Hub) {
        return Ok(());
    }
    let draft = IdentityDraft::new(identity.clone());
    match create_identity(leadership.clone(), draft).await {
        // A concurrent connection may have created it.
        Err(refused) if leadership.identity(identity)?.is_none() => Err(refused),
        _ => Ok(()),
    }
}
