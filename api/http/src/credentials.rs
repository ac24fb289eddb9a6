//! Determines the credentials of updated identities, and generates keys for new hubs.

use roost_actors::{BulkOperation, HubClient, PutMode};
use roost_model::limits::GENERATED_KEY_BYTES;
use roost_model::x509::tls_provider;
use roost_model::{
    Authentication, ConnectionString, HubName, Identity, SharedAccessPolicy, SymmetricKey,
    SymmetricKeys, default_policies,
};

use crate::call::Call;
use crate::dto::{AuthenticationRequest, RequestedCredentials};
use crate::error::ApiError;

/// Returns the new credentials of an existing identity, or `None` to keep the current ones.
///
/// Errors: ArgumentNull if an SDK's defaults would switch an identity from certificates to keys, and so lock it out.
pub(crate) async fn for_update(
    call: &Call,
    identity: &Identity,
    request: Option<AuthenticationRequest>,
) -> Result<Option<Authentication>, ApiError> {
    let Some(request) = request else {
        return Ok(None);
    };
    let regenerates = request.has_empty_keys() && call.back_end().regenerates_empty_keys();
    let has_chosen_type = request.has_chosen_type();
    if let RequestedCredentials::Explicit(authentication) = request.parse()? {
        return Ok(Some(authentication));
    }
    if !regenerates {
        match call.hub().identity(identity).await?.record.authentication {
            Authentication::Sas(_) => return Ok(None),
            Authentication::None => {}
            _ if has_chosen_type => {}
            _ => {
                return Err(ApiError::missing(
                    r#"a change to sas needs primaryKey and secondaryKey, or {"type":"sas"} alone to generate them"#,
                ));
            }
        }
    }
    Ok(Some(Authentication::Sas(SymmetricKeys {
        primary: new_key()?,
        secondary: new_key()?,
    })))
}

/// Generates keys for an update whose caller chose `sas` without giving keys, unless the identity already has keys.
pub(crate) async fn switch_to_keys(
    hub: &HubClient,
    operation: &mut BulkOperation,
) -> Result<(), ApiError> {
    if let BulkOperation::Put {
        draft,
        mode: PutMode::Update,
        ..
    } = operation
        && draft.authentication.is_none()
    {
        let current = hub.identity(&draft.identity).await?;
        if !matches!(current.record.authentication, Authentication::Sas(_)) {
            draft.authentication = Some(Authentication::Sas(SymmetricKeys {
                primary: new_key()?,
                secondary: new_key()?,
            }));
        }
    }
    Ok(())
}

pub(crate) fn new_key() -> Result<SymmetricKey, ApiError> {
    let mut bytes = vec![0; GENERATED_KEY_BYTES];
    let random = tls_provider().secure_random;
    let result = random.fill(&mut bytes);
    result.map_err(|_| ApiError::internal("the system's random number generator failed"))?;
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

/// Returns a policy's connection string, with its primary key.
pub(crate) fn connection_string(hub: &HubName, policy: &SharedAccessPolicy) -> String {
    ConnectionString::policy(hub.clone(), &policy.name, policy.primary.clone()).to_string()
}
