//! The record of the certificates that the hub has issued to a device.
//!
//! A serial number begins with the time of issue, and a revocation covers everything before a time. So a certificate
//! that a restored hub has no record of still works, and can still be revoked.
//!
//! Deletions divide the same time line among the identities that have had the device's id:
//!
//! ```text
//!  ── revoked ──┤── generation 1 ──┤── generation 2 ──┤── the current identity ──►
//!        revoked_before         deleted            deleted
//! ```
//!
//! The certificates of a deleted identity count as revoked, unless it has been restored with its generation.

use std::ops::RangeInclusive;
use std::time::Duration;

use bincode::{Decode, Encode};

use crate::codec::{self, CodecError, Extension};
use crate::id::{DeviceId, Generation};
use crate::kv::{Key, Keyspace};
use crate::limits::{ISSUED_SERIAL_BYTES, MAX_AUTHORITIES};
use crate::time::Timestamp;
use crate::x509::IssuedCertificate;

/// The lifetimes that an issuing CA may give to device certificates.
pub const CERTIFICATE_LIFETIMES: RangeInclusive<Duration> =
    Duration::from_secs(60)..=Duration::from_secs(3653 * 86_400);
/// The size of a certificate signing request in base64.
pub const MAX_CSR_BYTES: usize = 8 * 1024;
/// The new certificates that one device can get in an hour.
pub const MAX_CERTIFICATES_PER_HOUR: u32 = 20;

const VERSION: u8 = 1;
/// The deletions of one id that can be undone. The certificates of earlier identities are revoked permanently.
const MAX_DELETIONS: usize = 8;
const SERIAL_TIME_BYTES: usize = 6;
const SERIAL_RANDOM_BYTES: usize = ISSUED_SERIAL_BYTES - SERIAL_TIME_BYTES;

/// The value of a device's entry in [`Keyspace::Certificate`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct DeviceCertificates {
    extension: Extension<Field>,
    /// The newest certificate, in DER.
    pub newest: Vec<u8>,
    /// The last few certificates, the newest first.
    pub recent: Vec<CertificateSummary>,
    pub registrant: Option<Registrant>,
    /// The start of the hour in which `hourly_count` certificates were issued.
    pub hour_start: Timestamp,
    pub hourly_count: u32,
    /// The certificates that `revoked_issuers` issued before this time are revoked.
    pub revoked_before: Timestamp,
    pub revoked_issuers: Vec<[u8; 16]>,
    /// The time by which all certificates have expired.
    pub last_expiry: Timestamp,
}

/// The fields of level 10. Each may occur several times, the oldest first.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
enum Field {
    Deletion(Deletion),
    /// One of the [`Registrant::fingerprints`], which has been used to obtain a certificate.
    UsedCredential(Vec<u8>),
}

/// The deletion of an identity, whose certificates are those between the previous deletion and `at`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
struct Deletion {
    generation: Generation,
    at: Timestamp,
    /// Whether the identity exists again.
    is_undone: bool,
}

/// One certificate of a device.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct CertificateSummary {
    pub id: IssuedCertificate,
    /// The name of the CA that signed it.
    pub ca: String,
    pub issued_at: Timestamp,
    pub expires_at: Timestamp,
    pub protocol: IssuanceProtocol,
}

/// How a certificate was requested. Variants are encoded by position: append only.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum IssuanceProtocol {
    Registration,
    Mqtt,
    Est,
}

/// The last registration that obtained a certificate.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Registrant {
    pub id: String,
    /// The generation of the identity that it was assigned to.
    pub generation: Generation,
    /// The fingerprints of its keys or certificates, which the identity no longer has.
    pub fingerprints: Vec<Vec<u8>>,
}

/// Returns the serial number of a new certificate.
pub fn serial_number(issued_at: Timestamp, random: [u8; SERIAL_RANDOM_BYTES]) -> Vec<u8> {
    let time = issued_at.as_millis().to_be_bytes();
    [&time[time.len() - SERIAL_TIME_BYTES..], &random[..]].concat()
}

/// Returns the time in a [`serial_number`], or `None` if the hub cannot have issued the certificate.
pub fn time_of_issue(certificate: &IssuedCertificate) -> Option<Timestamp> {
    let (time, random) = certificate.serial.split_at_checked(SERIAL_TIME_BYTES)?;
    let millis = time
        .iter()
        .fold(0_u64, |sum, byte| (sum << 8) | u64::from(*byte));
    (random.len() == SERIAL_RANDOM_BYTES).then_some(Timestamp(millis))
}

impl DeviceCertificates {
    pub fn key(device: &DeviceId) -> Key {
        Key::new(Keyspace::Certificate, device.as_str())
    }

    pub fn to_bytes(&self) -> Vec<u8> {
        codec::encode(VERSION, self)
    }

    pub fn from_bytes(bytes: &[u8]) -> Result<Self, CodecError> {
        codec::decode(VERSION, bytes).map(|(_, record)| record)
    }

    /// Returns the time of issue for a new certificate. It never goes back, even if the clock does.
    pub fn next_time_of_issue(&self, now: Timestamp) -> Timestamp {
        let newest = self.recent.first().map_or(now, |newest| newest.issued_at);
        let deleted_at = self.deletions().next_back().map_or(now, |last| last.at);
        now.max(newest).max(deleted_at).max(self.revoked_before)
    }

    /// Returns whether a certificate was revoked, or belongs to a deleted identity.
    pub fn is_revoked(&self, certificate: &IssuedCertificate) -> bool {
        self.revoked_issuers.contains(&certificate.issuer)
            && time_of_issue(certificate).is_some_and(|time| {
                time < self.revoked_before
                    || self.deletion_after(time).is_some_and(|it| !it.is_undone)
            })
    }

    /// Returns whether a registration replaces a credential that has obtained certificates. It has `presented` one of
    /// the `enrolled` fingerprints. Returns `None` if no registration has obtained any.
    pub fn is_credential_replaced(&self, presented: &[u8], enrolled: &[Vec<u8>]) -> Option<bool> {
        let known = &self.registrant.as_ref()?.fingerprints;
        let mut used = self.used_credentials().peekable();
        Some(match used.peek() {
            Some(_) => used.any(|fingerprint| !enrolled.contains(fingerprint)),
            // Level 9 did not record whether the primary or the secondary credential was used.
            None => !known.iter().any(|fingerprint| fingerprint == presented),
        })
    }

    /// Records the registration that is obtaining a certificate with the credential `presented`.
    pub fn set_registrant(&mut self, registrant: Registrant, presented: Vec<u8>) {
        self.extension.0.retain(|field| {
            !matches!(field, Field::UsedCredential(used) if !registrant.fingerprints.contains(used))
        });
        let field = Field::UsedCredential(presented);
        if !self.extension.0.contains(&field) {
            self.extension.0.push(field);
        }
        self.registrant = Some(registrant);
    }

    /// Revokes the recorded certificates, and all others that `issuers` have issued so far.
    pub fn revoke(&mut self, issuers: Vec<[u8; 16]>, now: Timestamp) {
        self.revoked_before = self.time_after_all_certificates(now);
        self.extension = Extension::default();
        self.add_issuers(issuers);
    }

    /// Ends the same certificates as [`Self::revoke`], until the identity is restored.
    pub fn record_deletion(
        &mut self,
        generation: Generation,
        issuers: Vec<[u8; 16]>,
        now: Timestamp,
    ) {
        let deletion = Deletion {
            generation,
            at: self.time_after_all_certificates(now),
            is_undone: false,
        };
        // Consecutive deletions of one identity take a single field.
        let previous = self.deletions().next_back();
        self.remove_deletion(previous.filter(|it| it.generation == generation));
        let oldest = self.deletions().nth_back(MAX_DELETIONS - 1);
        if let Some(oldest) = oldest {
            self.revoked_before = oldest.at;
        }
        self.remove_deletion(oldest);
        self.extension.0.push(Field::Deletion(deletion));
        self.set_identity(None);
        self.add_issuers(issuers);
    }

    /// Records a deletion that was noticed only when a new identity took the id.
    pub fn record_earlier_deletion(&mut self, now: Timestamp) {
        let former = self
            .registrant
            .as_ref()
            .map_or(Generation(0), |it| it.generation);
        self.record_deletion(former, Vec::new(), now);
    }

    /// Returns whether a certificate was issued after the last recorded deletion.
    pub fn has_certificate_since_deletion(&self) -> bool {
        let newest = self.recent.first();
        newest.is_some_and(|newest| self.deletion_after(newest.issued_at).is_none())
    }

    /// Sets the identity that has the id now. Its certificates are valid again if it had been deleted.
    pub fn set_identity(&mut self, generation: Option<Generation>) {
        for field in &mut self.extension.0 {
            if let Field::Deletion(deletion) = field {
                deletion.is_undone = Some(deletion.generation) == generation;
            }
        }
    }

    fn deletions(&self) -> impl DoubleEndedIterator<Item = Deletion> {
        self.extension.0.iter().filter_map(|field| match field {
            Field::Deletion(deletion) => Some(*deletion),
            Field::UsedCredential(_) => None,
        })
    }

    fn used_credentials(&self) -> impl Iterator<Item = &Vec<u8>> {
        self.extension.0.iter().filter_map(|field| match field {
            Field::UsedCredential(fingerprint) => Some(fingerprint),
            Field::Deletion(_) => None,
        })
    }

    fn deletion_after(&self, time: Timestamp) -> Option<Deletion> {
        self.deletions().find(|deletion| time < deletion.at)
    }

    fn remove_deletion(&mut self, deletion: Option<Deletion>) {
        let removed = deletion.map(Field::Deletion);
        self.extension.0.retain(|it| Some(it) != removed.as_ref());
    }

    fn time_after_all_certificates(&self, now: Timestamp) -> Timestamp {
        Timestamp(self.next_time_of_issue(now).0.saturating_add(1))
    }

    fn add_issuers(&mut self, mut issuers: Vec<[u8; 16]>) {
        // The certificates of a deleted CA may still be trusted through its root.
        let recorded = self.recent.iter().map(|certificate| &certificate.id.issuer);
        for issuer in recorded.chain(&self.revoked_issuers) {
            if !issuers.contains(issuer) {
                issuers.push(*issuer);
            }
        }
        issuers.truncate(2 * MAX_AUTHORITIES);
        self.revoked_issuers = issuers;
    }
}

impl IssuanceProtocol {
    pub fn name(self) -> &'static str {
        match self {
            Self::Registration => "registration",
            Self::Mqtt => "mqtt",
            Self::Est => "est",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Timestamp = Timestamp(1_800_000_000_000);

    fn certificate(issuer: u8, at: Timestamp) -> IssuedCertificate {
        IssuedCertificate {
            issuer: [issuer; 16],
            serial: serial_number(at, [7; 13]),
        }
    }

    #[test]
    fn a_revocation_covers_only_earlier_certificates_of_issuing_cas() {
        let mut record = DeviceCertificates::default();
        assert!(!record.is_revoked(&certificate(1, NOW)));
        record.revoke(vec![[1; 16]], NOW);
        assert!(record.is_revoked(&certificate(1, NOW)));
        assert!(!record.is_revoked(&certificate(2, NOW)));
        let next = record.next_time_of_issue(Timestamp(NOW.0 - 5000));
        assert!(!record.is_revoked(&certificate(1, next)));
    }

    #[test]
    fn only_the_certificates_of_the_existing_identity_are_valid() {
        let mut record = DeviceCertificates::default();
        let held = [1, 2].map(|generation| {
            let held = certificate(1, record.next_time_of_issue(NOW));
            assert!(!record.is_revoked(&held));
            record.record_deletion(Generation(generation), vec![[1; 16]], NOW);
            held
        });
        let revoked = |record: &DeviceCertificates| held.each_ref().map(|it| record.is_revoked(it));
        assert_eq!(revoked(&record), [true, true]);
        assert!(!record.is_revoked(&certificate(2, NOW)));
        for (generation, expected) in [(1, [false, true]), (2, [true, false]), (3, [true, true])] {
            record.set_identity(Some(Generation(generation)));
            assert_eq!(revoked(&record), expected);
        }
        record.revoke(Vec::new(), NOW);
        record.set_identity(Some(Generation(1)));
        assert_eq!(revoked(&record), [true, true]);
    }

    #[test]
    fn the_last_eight_identities_can_be_restored() {
        for (generations, is_revoked) in [
            (vec![1; 20], false),
            (Vec::from_iter(1..=8), false),
            (Vec::from_iter(1..=9), true),
        ] {
            let mut record = DeviceCertificates::default();
            for generation in generations {
                record.record_deletion(Generation(generation), vec![[1; 16]], NOW);
            }
            record.set_identity(Some(Generation(2)));
            assert!(record.is_revoked(&certificate(1, NOW)));
            record.set_identity(Some(Generation(1)));
            assert_eq!(record.is_revoked(&certificate(1, NOW)), is_revoked);
        }
    }

    #[test]
    fn a_credential_is_replaced_once_it_is_no_longer_enrolled() {
        // Key 1 has obtained a certificate, while the keys 1 and 2 were enrolled.
        for (presented, enrolled, expected) in [
            (1, [1, 2], [false, false]),
            (2, [1, 2], [false, false]),
            (1, [1, 3], [false, false]),
            (3, [1, 3], [true, false]),
            (2, [3, 2], [false, true]),
            (3, [3, 2], [true, true]),
        ] {
            let found = [false, true].map(|records_use| {
                let registrant = Registrant {
                    id: "d".to_owned(),
                    generation: Generation(1),
                    fingerprints: vec![vec![1], vec![2]],
                };
                let mut record = DeviceCertificates::default();
                record.set_registrant(registrant, vec![1]);
                if !records_use {
                    // As in a record of level 9.
                    record.extension = Extension::default();
                }
                record.is_credential_replaced(&[presented], &enrolled.map(|key| vec![key]))
            });
            assert_eq!(found, expected.map(Some), "{presented} of {enrolled:?}");
        }
    }

    #[test]
    fn the_fields_of_level_10_precede_the_other_bytes() {
        let mut record = DeviceCertificates::default();
        assert_eq!(record.to_bytes(), [1, 0, 0, 0, 0, 0, 0, 0, 0]);
        record.record_deletion(Generation(5), Vec::new(), Timestamp(6));
        record.extension.0.push(Field::UsedCredential(vec![9]));
        let fields = [1, 255, 2, 0, 5, 7, 0, 1, 1, 9];
        assert_eq!(record.to_bytes(), [&fields[..], &[0; 8]].concat());
    }

    #[test]
    fn a_revocation_by_a_slow_clock_covers_the_newest_certificate() {
        let mut record = DeviceCertificates::default();
        record.recent.push(CertificateSummary {
            id: certificate(1, NOW),
            ca: "deleted".to_owned(),
            issued_at: NOW,
            expires_at: NOW,
            protocol: IssuanceProtocol::Est,
        });
        record.revoke(Vec::new(), Timestamp(NOW.0 - 5000));
        assert!(record.is_revoked(&certificate(1, NOW)));
        assert_eq!(
            DeviceCertificates::from_bytes(&record.to_bytes()),
            Ok(record)
        );
    }
}
