//! Records and revokes the certificates that the hub issues to a device.

use bincode::{Decode, Encode};
use roost_model::issued::DeviceCertificates;
use roost_model::kv::Transaction;
use roost_model::{DetachReason, DeviceId, ETag, Grant, Identity, Timestamp, identity_key};

use super::detach::end_and_store;
use super::entries::CommitEntries;
use crate::context::{Context, Stop};
use crate::rejection::Rejection;
use crate::session::EndedSession;

/// Writes a device's [`DeviceCertificates`], unless its identity has changed.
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

impl RecordCertificate {
    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<(), Stop> {
        if context.existing(&Identity::device(self.device))?.etag != self.identity_etag {
            return Err(Rejection::PreconditionFailed.into());
        }
        CommitEntries(self.transaction).apply(context).map(drop)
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
        CommitEntries(Transaction::default().put(key, record.to_bytes())).apply(context)?;

        let Some(mut device) = device else {
            return Ok(Vec::new());
        };
        // Fences the connections whose certificate was checked before this entry.
        device.etag = context.row.next_etag();
        context.put_identity(&device);
        let mut ended = Vec::new();
        for holder in [vec![device], context.modules(&self.device)?].concat() {
            if has_revoked_session(&holder.identity, &record, context) {
                ended.extend(end_and_store(holder, DetachReason::Revoked, context)?);
            }
        }
        Ok(ended)
    }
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
