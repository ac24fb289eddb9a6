//! Credentials of updated identities, and of new hubs.

use roost_actors::client::HubClient;
use roost_model::limits::GENERATED_KEY_BYTES;
use roost_model::{
    Authentication, ConnectionString, HubName, Identity, SharedAccessPolicy, SymmetricKey,
    SymmetricKeys, default_policies,
};
use rustls::crypto::ring::default_provider;

use crate::dto::{AuthenticationRequest, Wanted};
use crate::error::ApiError;

/// Returns the new credentials of an existing identity, or `None` to keep the current ones.
///
/// Errors: ArgumentNull for a switch to shared access signatures without keys, because generated keys would silently
/// lock the device out. Keys are generated only for an identity that had no credentials.
pub(crate) async fn for_update(
    hub: &HubClient,
    identity: &Identity,
    request: Option<AuthenticationRequest>,
) -> Result<Option<Authentication>, ApiError> {
    match request.map(AuthenticationRequest::wanted).transpose()? {
        None => Ok(None),
        Some(Wanted::Exactly(authentication)) => Ok(Some(authentication)),
        Some(Wanted::SasWithAnyKeys) => match hub.identity(identity).await?.record.authentication {
            Authentication::Sas(_) => Ok(None),
            Authentication::None => Ok(Some(Authentication::Sas(SymmetricKeys {
                primary: new_key()?,
                secondary: new_key()?,
            }))),
            _ => Err(ApiError::missing(
                "a change to sas needs primaryKey and secondaryKey",
            )),
        },
    }
}

fn new_key() -> Result<SymmetricKey, ApiError> {
    let mut bytes = vec![0; GENERATED_KEY_BYTES];
    let random = default_provider().secure_random;
    let drawn = random.fill(&mut bytes);
    drawn.map_err(|_| ApiError::internal("the system's random number generator failed"))?;
    SymmetricKey::from_bytes(bytes).map_err(ApiError::internal)
}

/// Returns the policies of a new hub, with random keys.
pub(crate) fn new_policies() -> Result<Vec<SharedAccessPolicy>, ApiError> {
    let placeholder = new_key()?;
    let mut policies = default_policies(|| placeholder.clone());
    for policy in &mut policies {
        (policy.primary, policy.secondary) = (new_key()?, new_key()?);
    }
    Ok(policies)
}

/// A policy's connection string, with its primary key.
pub(crate) fn connection_string(hub: &HubName, policy: &SharedAccessPolicy) -> String {
    ConnectionString::policy(hub.clone(), &policy.name, policy.primary.clone()).to_string()
}
