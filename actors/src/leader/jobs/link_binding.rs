//! Binds the download links that jobs issue to device credentials.
//!
//! A link must stay short, so it carries only hashes of credentials. A link that is sent to a session or requested over
//! HTTPS is bound to the credential in use, which is stored with the identity. A link in a twin can be read with any
//! credential, so it is bound to both registered keys or thumbprints, and is valid while either remains registered.

use roost_model::credential::DeviceCredential;
use roost_model::job::{JobAction, JobSpec, LinkToken};
use roost_model::kv::{Key, Keyspace, Transaction};
use roost_model::{
    Authentication, ETag, ErrorCode, GatewayProof, Grant, Identity, codec, identity_key,
};
use roost_partition::operation::CommitEntries;
use roost_partition::{PartitionError, Reader, SessionState};

use crate::leader::Leadership;
use crate::leader::credential::{is_revoked, session_credential};
use crate::wire::error::{Refused, storage_error};

const VERSION: u8 = 1;
/// How many credentials are stored for an identity. Evicting the least recently used one revokes its links.
const MAX_CREDENTIALS: usize = 4;

/// The argument of [`LinkToken::bind`].
pub(super) type Binding = [Vec<u8>; 2];

/// Returns the binding of the links that a job sends to a target; `None` if it sends none.
pub(super) fn target_binding(
    reader: &Reader,
    spec: &JobSpec,
    identity: &Identity,
    session: Option<&SessionState>,
) -> Result<Option<Binding>, PartitionError> {
    if spec.files.is_empty() {
        return Ok(None);
    }
    if let Some(credential) = call_credential(reader, spec, identity, session)? {
        return Ok(Some(credential_binding(identity, &credential)));
    }
    Ok(reader
        .identity(identity)?
        .map(|record| registry_binding(identity, &record.authentication)))
}

/// Returns the credential that must be stored before a job's method is called on this session.
pub(super) fn call_credential(
    reader: &Reader,
    spec: &JobSpec,
    identity: &Identity,
    session: Option<&SessionState>,
) -> Result<Option<DeviceCredential>, PartitionError> {
    if spec.files.is_empty() || !matches!(spec.action, JobAction::InvokeMethod { .. }) {
        return Ok(None);
    }
    // The grant of a plain MQTT gateway ends with its connection, which a link must outlast.
    let outlives_connection = |session: &&SessionState| match &session.grant {
        Grant::Gateway(grant) => matches!(grant.proof, GatewayProof::Key(_)),
        _ => true,
    };
    session
        .filter(outlives_connection)
        .map(|session| session_credential(reader, identity, session))
        .transpose()
}

/// Adds the identity to a binding. After a restore with more partitions, two targets can share both a generation and
/// a credential, such as a certificate authority.
fn with_identity(identity: &Identity, binding: Binding) -> Binding {
    binding.map(|bytes| codec::encode(VERSION, &(identity, bytes)))
}

pub(super) fn credential_binding(identity: &Identity, credential: &DeviceCredential) -> Binding {
    let bytes = codec::encode(VERSION, credential);
    with_identity(identity, [bytes.clone(), bytes])
}

fn registry_binding(identity: &Identity, authentication: &Authentication) -> Binding {
    let binding = match authentication {
        Authentication::Sas(keys) => keys.both().map(|key| key.bytes().to_vec()),
        Authentication::SelfSigned(thumbprints) => {
            let primary = thumbprints.primary.as_deref();
            let secondary = thumbprints.secondary.as_deref();
            [primary.or(secondary), secondary.or(primary)]
                .map(|text| text.unwrap_or_default().to_ascii_lowercase().into_bytes())
        }
        other => [other.type_name(); 2].map(|name| name.as_bytes().to_vec()),
    };
    with_identity(identity, binding)
}

/// Stores a credential, so that the links that are bound to it can be revalidated.
pub(super) async fn store_credential(
    leadership: &Leadership,
    identity: &Identity,
    credential: &DeviceCredential,
) -> Result<(), Refused> {
    for _ in 0..MAX_CREDENTIALS {
        let (mut stored, etag) = stored_credentials(leadership, identity)?;
        if stored.first() == Some(credential) {
            return Ok(());
        }
        stored.retain(|other| other != credential);
        stored.insert(0, credential.clone());
        stored.truncate(MAX_CREDENTIALS);
        let write = Transaction::default()
            .expect(key(identity), etag)
            .put(key(identity), codec::encode(VERSION, &stored));
        if leadership.try_propose(CommitEntries(write)).await?.is_ok() {
            return Ok(());
        }
    }
    Err(Refused::Unknown)
}

/// Returns whether one of the credentials of a bound link is still valid.
pub(super) async fn has_valid_credential(
    leadership: &Leadership,
    spec: &JobSpec,
    identity: &Identity,
    token: &LinkToken,
) -> Result<bool, Refused> {
    let is_bound = |binding: Binding| {
        binding
            .iter()
            .any(|bytes| token.is_bound_to(&spec.link_key, bytes))
    };
    if is_bound(registry_binding(
        identity,
        &leadership.registered(identity)?.authentication,
    )) {
        return Ok(true);
    }
    let (stored, _) = stored_credentials(leadership, identity)?;
    for credential in stored {
        if is_bound(credential_binding(identity, &credential))
            && !is_revoked(leadership, identity, &credential).await?
        {
            return Ok(true);
        }
    }
    Ok(false)
}

fn stored_credentials(
    leadership: &Leadership,
    identity: &Identity,
) -> Result<(Vec<DeviceCredential>, Option<ETag>), Refused> {
    let Some(entry) = leadership
        .reader()
        .entry(&key(identity))
        .map_err(storage_error)?
    else {
        return Ok((Vec::new(), None));
    };
    let (_, stored) = codec::decode(VERSION, &entry.value).map_err(|error| {
        let reason = format!("cannot read the link credentials of {identity}: {error}");
        Refused::rejected(ErrorCode::ServerError, reason)
    })?;
    Ok((stored, Some(entry.etag)))
}

fn key(identity: &Identity) -> Key {
    Key::new(Keyspace::LinkCredentials, identity_key(identity))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn devices_of_one_authority_have_different_bindings() {
        let [first, second] = ["a", "b"].map(|id| {
            let identity = Identity::device(id.parse().unwrap());
            registry_binding(&identity, &Authentication::CertificateAuthority)
        });
        assert!(first.iter().all(|bytes| !second.contains(bytes)));
    }
}
