//! Records and revokes the certificates that the hub issues to a device.

use bincode::{Decode, Encode};
use roost_model::identity::is_reserved_status_reason;
use roost_model::issued::DeviceCertificates;
use roost_model::kv::Transaction;
use roost_model::{
    Authentication, DetachReason, DeviceId, ETag, Grant, Identity, IdentityRecord, Timestamp,
    identity_key,
};

use super::delete_identity::{DeleteIdentity, Deleted};
use super::detach::end_and_store;
use super::entries::CommitEntries;
use crate::context::{Context, Stop};
use crate::rejection::Rejection;
use crate::session::EndedSession;

/// Writes a device's [`DeviceCertificates`], unless its identity has changed. It ends the sessions of the certificates
/// that the new record revokes. Its output is `None` if there can be no such session.
///
/// Fails with [`Rejection::DeviceNotFound`] and [`Rejection::PreconditionFailed`], and as [`CommitEntries`] does.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct RecordCertificate {
    pub device: DeviceId,
    pub identity_etag: ETag,
    pub transaction: Transaction,
}

/// Revokes all certificates that the hub has issued to a device, which may be deleted, and ends their sessions.
///
/// Fails with [`Rejection::DeviceNotFound`] if there is neither a device nor a record.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct RevokeCertificates {
    pub device: DeviceId,
    /// The hub's issuing CAs. After a restore, the record may lack some of their certificates.
    pub issuers: Vec<[u8; 16]>,
    /// The time by which such certificates have expired.
    pub last_expiry: Timestamp,
}

/// A [`DeleteIdentity`] in a hub with issuing CAs, which also ends the device's certificates.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct DeleteWithCertificates {
    pub delete: DeleteIdentity,
    /// As in [`RevokeCertificates`].
    pub issuers: Vec<[u8; 16]>,
    pub last_expiry: Timestamp,
}

impl RecordCertificate {
    pub(crate) fn apply(
        self,
        context: &mut Context<'_>,
    ) -> Result<Option<Vec<EndedSession>>, Stop> {
        let key = DeviceCertificates::key(&self.device);
        let device = context.existing(&Identity::device(self.device))?;
        if device.etag != self.identity_etag {
            return Err(Rejection::PreconditionFailed.into());
        }
        let before: DeviceCertificates = context.entry(&key)?.unwrap_or_default();
        CommitEntries(self.transaction).apply(context)?;
        let after: DeviceCertificates = context.entry(&key)?.unwrap_or_default();
        if !context.rules.enforces_revocations
            || after.revoked_before == before.revoked_before
            || device.authentication != Authentication::CertificateAuthority
        {
            return Ok(None);
        }
        end_revoked_sessions(device, &after, context).map(Some)
    }
}

impl RevokeCertificates {
    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<Vec<EndedSession>, Stop> {
        let key = DeviceCertificates::key(&self.device);
        let device = context.identity(&Identity::device(self.device.clone()))?;
        let mut record = match context.entry::<DeviceCertificates>(&key)? {
            Some(record) => record,
            None if device.is_none() => return Err(Rejection::DeviceNotFound.into()),
            None if self.issuers.is_empty() => return Ok(Vec::new()),
            None => DeviceCertificates::default(),
        };
        record.revoke(self.issuers, context.at);
        record.last_expiry = record.last_expiry.max(self.last_expiry);
        store(&self.device, &record, context)?;
        device.map_or(Ok(Vec::new()), |device| {
            end_revoked_sessions(device, &record, context)
        })
    }
}

impl DeleteWithCertificates {
    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<Deleted, Stop> {
        let identity = context.existing(&self.delete.identity)?;
        // A device that moves to another hub may be registering with one of its certificates.
        let keeps_certificates = identity.identity.is_module() || context.is_moving(&identity)?;
        let deleted = self.delete.apply(context)?;
        let device = &identity.identity.device;
        if !keeps_certificates {
            // Even a device without a record may have obtained a certificate after the backup of a restored hub.
            let stored = context.entry::<DeviceCertificates>(&DeviceCertificates::key(device))?;
            let mut record = stored.unwrap_or_default();
            record.record_deletion(identity.generation, self.issuers, context.at);
            record.last_expiry = record.last_expiry.max(self.last_expiry);
            store(device, &record, context)?;
        }
        Ok(deleted)
    }
}

/// Updates the record, if any, that an earlier identity has left under the id of a new one. `is_restored` means that
/// the identity has been given its former generation.
pub(super) fn record_creation(
    identity: &IdentityRecord,
    is_restored: bool,
    context: &mut Context<'_>,
) -> Result<(), Stop> {
    if !context.rules.enforces_revocations || identity.identity.is_module() {
        return Ok(());
    }
    let device = &identity.identity.device;
    let Some(mut record) = context.entry::<DeviceCertificates>(&DeviceCertificates::key(device))?
    else {
        return Ok(());
    };
    // No deletion was recorded below level 10, and none is for a move. A registration records it itself, unless it
    // presents one of the certificates.
    let is_registering = identity
        .status_reason
        .as_deref()
        .is_some_and(is_reserved_status_reason);
    if record.has_certificate_since_deletion() && !is_restored && !is_registering {
        record.record_earlier_deletion(context.at);
    }
    record.set_identity(Some(identity.generation));
    store(device, &record, context)
}

fn store(
    device: &DeviceId,
    record: &DeviceCertificates,
    context: &mut Context<'_>,
) -> Result<(), Stop> {
    let transaction =
        Transaction::default().put(DeviceCertificates::key(device), record.to_bytes());
    CommitEntries(transaction).apply(context).map(drop)
}

fn end_revoked_sessions(
    mut device: IdentityRecord,
    record: &DeviceCertificates,
    context: &mut Context<'_>,
) -> Result<Vec<EndedSession>, Stop> {
    // Fences the connections whose certificate was checked before this entry.
    device.etag = context.row.next_etag();
    context.put_identity(&device);
    let modules = context.modules(&device.identity.device)?;
    let mut ended = Vec::new();
    for holder in [vec![device], modules].concat() {
        if has_revoked_session(&holder.identity, record, context) {
            ended.extend(end_and_store(holder, DetachReason::Revoked, context)?);
        }
    }
    Ok(ended)
}

fn has_revoked_session(
    identity: &Identity,
    record: &DeviceCertificates,
    context: &Context<'_>,
) -> bool {
    let sessions = context.sessions.read();
    match sessions
        .get(&identity_key(identity))
        .map(|session| &session.grant)
    {
        Some(Grant::Authority(grant)) => grant
            .path
            .first()
            .is_some_and(|leaf| record.is_revoked(leaf)),
        _ => false,
    }
}
