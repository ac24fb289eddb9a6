//! Signs device certificates. Registrations, renewals and EST all end in [`issue`].
//!
//! ```text
//!  read the identity and its record ─► sign ─► commit the record, if neither has changed ─► release the certificate
//! ```
//!
//! A revocation changes both, so a certificate is either recorded before it and revoked, or never released.

mod chain;
mod error;
mod request;
mod signer;
mod sweep;
#[cfg(test)]
mod tests;

use std::time::Duration;

use bincode::{Decode, Encode};
use roost_cluster::blocking;
use roost_edge::Edge;
use roost_model::document::Issuance;
use roost_model::issued::{
    CertificateSummary, DeviceCertificates, IssuanceProtocol, MAX_CERTIFICATES_PER_HOUR, Registrant,
};
use roost_model::kv::Transaction;
use roost_model::x509::IssuedCertificate;
use roost_model::{
    CertificateChain, CertificateError, CertificateFacts, DeviceId, ETag, ErrorCode, Identity,
    IdentityRecord, Timestamp, feed,
};
use roost_service::prelude::*;

pub(crate) use self::chain::{chain_warnings, check_chain_order};
pub use self::error::IssueError;
pub(crate) use self::request::{SigningRequest, decode_csr};
use self::signer::signed_at;
pub(crate) use self::signer::{Signer, generate_authority, is_registered};
pub use self::sweep::sweep_certificates;
use crate::error::Error;
use crate::id::excerpt;
use crate::metrics;

/// The number of certificates that a device's record lists.
const RECENT_CERTIFICATES: usize = 8;
/// The length of a chain in JSON. Azure's embedded C SDK has room for three certificates, and does not check.
const MAX_SENT_CERTIFICATES: usize = 3;
const RATE_WINDOW: Duration = Duration::from_secs(3600);
/// How long a renewal with an unchanged key counts as a retry. Some clients renew without changing their key.
const RENEWAL_RETRY_WINDOW: Duration = Duration::from_secs(600);

/// An authorized request for a certificate. A registration stores it until the device is assigned.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Order {
    pub(crate) request: SigningRequest,
    /// The name of the CA that signs.
    pub(crate) ca: String,
    pub(crate) protocol: IssuanceProtocol,
    /// The certificate with which the device authenticated, if any.
    pub(crate) presented: Option<IssuedCertificate>,
}

/// A device's record, and the version of its entry if it has one.
#[derive(Debug, Default)]
pub(crate) struct StoredCertificates {
    pub(crate) record: DeviceCertificates,
    etag: Option<ETag>,
}

impl StoredCertificates {
    pub(crate) async fn read(hub: &Edge, device: &DeviceId) -> Result<Self, Error> {
        let partition = hub.client().partition_of_name(device.as_str());
        let keys = vec![DeviceCertificates::key(device)];
        let mut entries = hub.client().read_entries(partition, keys).await?;
        let Some(entry) = entries.pop().flatten() else {
            return Ok(Self::default());
        };
        Ok(Self {
            record: DeviceCertificates::from_bytes(&entry.value)?,
            etag: Some(entry.etag),
        })
    }

    /// Returns the registration that obtained a certificate for this identity, and not for an earlier one of its id.
    pub(crate) fn registrant_of(&self, identity: &IdentityRecord) -> Option<&Registrant> {
        let registrant = self.record.registrant.as_ref();
        registrant.filter(|registrant| registrant.generation == identity.generation)
    }

    /// Replaces the record, unless it is unchanged. Fails with 412001 if `identity` or the stored record has changed.
    pub(crate) async fn replace(
        &self,
        hub: &Edge,
        identity: &IdentityRecord,
        record: &DeviceCertificates,
    ) -> Result<(), Error> {
        if *record == self.record {
            return Ok(());
        }
        let key = DeviceCertificates::key(&identity.identity.device);
        let transaction = Transaction::default()
            .expect(key.clone(), self.etag)
            .put(key, record.to_bytes());
        hub.client()
            .record_certificate(identity, transaction)
            .await?;
        if record.revoked_before != self.record.revoked_before && !self.record.recent.is_empty() {
            report_revocation(
                hub,
                &identity.identity,
                "a registration has replaced the credential",
            );
        }
        Ok(())
    }

    pub(crate) fn check_not_revoked(&self, certificate: &IssuedCertificate) -> Result<(), Error> {
        if self.record.is_revoked(certificate) {
            let cause = CertificateError::Revoked(certificate.serial_text());
            return Err(Error::unauthorized(cause));
        }
        Ok(())
    }
}

/// Returns a certificate for the order, in DER, once its record is committed. A registration passes the record
/// with its own changes in `registered`, which is `None` for a renewal.
///
/// Fails with 412001 if `identity` or `stored` has changed.
pub(crate) async fn issue(
    hub: &Edge,
    identity: &IdentityRecord,
    stored: StoredCertificates,
    order: &Order,
    registered: Option<DeviceCertificates>,
) -> Result<Vec<u8>, IssueError> {
    let device = &identity.identity.device;
    if let Some(presented) = &order.presented {
        stored.check_not_revoked(presented)?;
    }
    if !identity.is_enabled() {
        return Err(Error::new(ErrorCode::DeviceDisabled, format!("{device} is disabled")).into());
    }
    let signer = Signer::open(hub, &order.ca)?;
    let is_renewal = registered.is_none();
    let mut record = registered.unwrap_or_else(|| stored.record.clone());
    // The registration of a deleted identity has not obtained this one's certificates.
    if is_renewal
        && stored.registrant_of(identity).is_none()
        && !record.has_certificate_since_deletion()
    {
        record.registrant = None;
    }
    let (subject, copy, now) = (device.clone(), order.clone(), hub.now());
    let record = run_blocking(move || {
        if !is_repeated(&record, &signer, &copy, is_renewal, now) {
            add_certificate(&mut record, &signer, &subject, &copy, now)?;
        }
        Ok(record)
    })
    .await?;
    stored.replace(hub, identity, &record).await?;
    if record.newest != stored.record.newest
        && let Some(summary) = record.recent.first()
    {
        report(hub, identity, order, summary);
    }
    Ok(record.newest)
}

/// Returns whether the newest certificate answers the order, so that retries and reboots write nothing.
fn is_repeated(
    record: &DeviceCertificates,
    signer: &Signer,
    order: &Order,
    is_renewal: bool,
    now: Timestamp,
) -> bool {
    let Ok(facts) = CertificateFacts::read(&record.newest) else {
        return false;
    };
    record.recent.first().is_some_and(|newest| {
        let age = now.since(signed_at(&facts));
        facts.check_validity(now).is_ok()
            && age < newest.expires_at.since(now)
            && (!is_renewal || age < RENEWAL_RETRY_WINDOW)
            && !record.is_revoked(&newest.id)
            && order.request.has_key_of(&record.newest)
            && signer.has_signed(&record.newest)
    })
}

fn add_certificate(
    record: &mut DeviceCertificates,
    signer: &Signer,
    device: &DeviceId,
    order: &Order,
    now: Timestamp,
) -> Result<(), IssueError> {
    // A start far in the future was written by a wrong clock.
    let elapsed = now.since(record.hour_start);
    if elapsed.max(record.hour_start.since(now)) >= RATE_WINDOW {
        record.hour_start = now;
        record.hourly_count = 0;
    }
    if record.hourly_count >= MAX_CERTIFICATES_PER_HOUR {
        return Err(IssueError::TooMany(RATE_WINDOW.saturating_sub(elapsed)));
    }
    let issued_at = record.next_time_of_issue(now);
    let certificate = signer
        .sign(device.as_str(), &order.request.key, issued_at, now)
        .map_err(Error::internal)?;
    let summary = CertificateSummary {
        id: IssuedCertificate::of(&certificate).map_err(Error::internal)?,
        ca: order.ca.clone(),
        issued_at,
        expires_at: signer.leaf_expiry(now),
        protocol: order.protocol,
    };
    record.newest = certificate;
    record.hourly_count += 1;
    record.last_expiry = record.last_expiry.max(summary.expires_at);
    record.recent.insert(0, summary);
    record.recent.truncate(RECENT_CERTIFICATES);
    Ok(())
}

fn report(hub: &Edge, identity: &IdentityRecord, order: &Order, summary: &CertificateSummary) {
    let id = &identity.identity;
    let serial = summary.id.serial_text();
    tracing::debug!(hub = hub.hub_label(), %id, ca = %order.ca, %serial, "certificate issued");
    let mut operation = feed_operation(order.protocol)
        .of(id)
        .with("ca", &order.ca)
        .with("serialNumber", serial)
        .with("expiry", summary.expires_at.to_iso());
    if order.request.has_other_fields {
        operation = operation.with(
            "dropped",
            "the request's other subject fields and extensions",
        );
    }
    hub.client().record(operation);
    metrics::certificate_issued(hub, order.protocol.name());
}

/// Records in the log and the feed that a device's certificates were revoked.
pub(crate) fn report_revocation(hub: &Edge, id: &Identity, cause: &str) {
    tracing::info!(hub = hub.hub_label(), %id, cause, "certificates revoked");
    let operation = feed::Operation::new(feed::Category::Provisioning, "revokeCertificates");
    hub.client().record(operation.of(id).with("cause", cause));
}

pub(crate) fn feed_operation(protocol: IssuanceProtocol) -> feed::Operation {
    feed::Operation::new(feed::Category::Provisioning, "issueCertificate").via(protocol.name(), "")
}

/// Returns `leaf`, followed by the start of the CA's chain.
pub(crate) fn with_chain(hub: &Edge, ca: &str, leaf: Vec<u8>) -> Result<Vec<Vec<u8>>, Error> {
    let mut chain = vec![leaf];
    if let Some((issuance, _)) = hub.client().document::<Issuance>(ca)? {
        chain.extend(issuance.chain);
    }
    chain.truncate(MAX_SENT_CERTIFICATES);
    Ok(chain)
}

/// Returns the device that a client certificate names. Verifies nothing.
pub(crate) fn device_of(chain: &CertificateChain) -> Option<DeviceId> {
    let name = CertificateFacts::read(chain.leaf()).ok()?.common_name?;
    DeviceId::parse(&name).ok()
}

/// Returns the CAs that serve the EST path of the CA `name`: that CA, which may be deleted, and its successors.
pub(crate) fn authorities_of_path(hub: &Edge, name: &str) -> Result<Vec<String>, Error> {
    let mut names = Vec::new();
    let mut next = (!hub.client().is_foreign_authority(name)).then(|| name.to_owned());
    while let Some(name) = next.filter(|name| !names.contains(name)) {
        next = hub.client().successor_of(&name)?;
        names.push(name);
    }
    Ok(names)
}

/// Fails if `ca`, which would sign, does not serve the path of the `required` CA.
pub(crate) fn check_required_ca(
    hub: &Edge,
    required: Option<&str>,
    ca: &str,
) -> Result<(), IssueError> {
    if let Some(other) = required.filter(|required| *required != ca)
        && !authorities_of_path(hub, other)?
            .iter()
            .any(|name| name == ca)
    {
        return Err(IssueError::Forbidden(format!(
            "the request names the CA {:?}, but {ca} signs for this device, and is not its successor",
            excerpt(other)
        )));
    }
    Ok(())
}

/// Runs public-key operations on a blocking thread.
pub(crate) async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, IssueError> + Send + 'static,
) -> Result<T, IssueError> {
    blocking::run(work).await.map_err(Error::internal)?
}
