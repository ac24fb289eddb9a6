//! Records the credentials of devices, and revalidates them for streams, uploads and download links.

use roost_model::credential::DeviceCredential;
use roost_model::file::{Upload, UploadId};
use roost_model::{
    AuthKind, AuthMethod, AuthScope, Authentication, ErrorCode, Grant, Identity, Timestamp,
};
use roost_partition::{FileOperation, PartitionError, Reader, SessionState};

use super::admission::{admit_to_endpoint, check_not_revoked, enabled_record};
use super::{Leadership, ServeAtLeader, gateway};
use crate::wire::credential::{BindUpload, Credential};
use crate::wire::error::{HubError, Refused, not_found, storage_error};
use crate::wire::request::Answer;

/// Returns the credential of an identity's session.
pub(super) fn session_credential(
    reader: &Reader,
    identity: &Identity,
    session: &SessionState,
) -> Result<DeviceCredential, PartitionError> {
    let credential = DeviceCredential::new(session.generation, session.grant.clone(), session.key);
    with_auth_details(
        reader,
        identity,
        credential,
        session.auth,
        session.expires_at,
    )
}

/// Authenticates an HTTPS request, and returns its credential.
pub(super) async fn request_credential(
    leadership: &Leadership,
    identity: &Identity,
    presented: &Credential,
) -> Result<DeviceCredential, Refused> {
    let (record, proof) = admit_to_endpoint(leadership, identity, presented).await?;
    let expires_at = proof.expiry();
    let credential = DeviceCredential::new(record.generation, proof.grant, proof.key);
    with_auth_details(
        leadership.reader(),
        identity,
        credential,
        proof.method,
        expires_at,
    )
    .map_err(storage_error)
}

/// Fills in the fields that depend on the method of authentication.
fn with_auth_details(
    reader: &Reader,
    identity: &Identity,
    mut credential: DeviceCredential,
    method: AuthMethod,
    expires_at: Option<Timestamp>,
) -> Result<DeviceCredential, PartitionError> {
    credential.is_of_device = identity.is_module() && method.scope == AuthScope::Device;
    if method.kind == AuthKind::X509 {
        credential.expires_at = expires_at;
        if let Some(record) = reader.identity(&owner(identity, &credential))?
            && let Authentication::SelfSigned(thumbprints) = record.authentication
        {
            credential.thumbprints = Some(thumbprints);
        }
    }
    Ok(credential)
}

/// Returns the identity in whose record the credential is registered.
fn owner(identity: &Identity, credential: &DeviceCredential) -> Identity {
    if credential.is_of_device {
        Identity::device(identity.device.clone())
    } else {
        identity.clone()
    }
}

/// Fails if the credential is revoked, or the identity is disabled or deleted.
pub(super) async fn revalidate_device(
    leadership: &Leadership,
    identity: &Identity,
    credential: &DeviceCredential,
) -> Result<(), Refused> {
    if enabled_record(leadership, identity)?.generation != credential.generation {
        return Err(not_found(identity));
    }
    leadership.context.revalidate_grant(credential)?;
    check_not_revoked(leadership, identity, &credential.grant)?;
    let registered = leadership
        .registered(&owner(identity, credential))?
        .authentication;
    let is_valid = match (&credential.grant, registered) {
        (Grant::Own, Authentication::Sas(keys)) => credential.key.is_some_and(|key| keys.have(key)),
        // It is not recorded which of the thumbprints matched.
        (Grant::Own, Authentication::SelfSigned(current)) => {
            credential.thumbprints.as_ref().is_some_and(|recorded| {
                let mut recorded = recorded.primary.iter().chain(&recorded.secondary);
                recorded.all(|thumbprint| current.contains(thumbprint))
            })
        }
        (Grant::Password, _) => {
            let login = leadership
                .reader()
                .login(&identity.device)
                .map_err(storage_error)?;
            login.is_some_and(|login| login.admits(login.profile.as_deref(), credential.key))
        }
        (Grant::Gateway(grant), _) => {
            Box::pin(gateway::is_authorized(leadership, identity, grant)).await?
        }
        (Grant::Authority(_), Authentication::CertificateAuthority) | (Grant::Policy { .. }, _) => {
            true
        }
        _ => false,
    };
    let reason = "the device's credential was changed";
    is_valid
        .then_some(())
        .ok_or_else(|| Refused::rejected(ErrorCode::IotHubUnauthorized, reason))
}

/// Returns whether [`revalidate_device`] rejects the credential. Fails only if that cannot be determined.
pub(super) async fn is_revoked(
    leadership: &Leadership,
    identity: &Identity,
    credential: &DeviceCredential,
) -> Result<bool, Refused> {
    match revalidate_device(leadership, identity, credential).await {
        Ok(()) => Ok(false),
        Err(refused) if HubError::from(refused.clone()).is_transient() => Err(refused),
        Err(_) => Ok(true),
    }
}

/// Returns whether an upload's credential is revoked. Not every upload has a recorded credential.
pub(super) async fn is_upload_revoked(
    leadership: &Leadership,
    id: UploadId,
) -> Result<bool, Refused> {
    let reader = leadership.reader();
    let Some(credential) = reader.upload_credential(id).map_err(storage_error)? else {
        return Ok(false);
    };
    let Some(Upload {
        uploader: Some(uploader),
        ..
    }) = reader.upload(id).map_err(storage_error)?
    else {
        return Ok(false);
    };
    is_revoked(leadership, &Identity::device(uploader.device), &credential).await
}

impl ServeAtLeader for BindUpload {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        let credential = request_credential(leadership, &self.identity, &self.credential).await?;
        let bind = FileOperation::Bind {
            upload: self.upload,
            credential: Box::new(credential),
        };
        leadership.propose(bind).await.map(drop)
    }
}
