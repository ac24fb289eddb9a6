//! The record of the certificates that the hub has issued to a device.
//!
//! A serial number begins with the time of issue, and a revocation covers everything before a time. So a certificate
//! that a restored hub has no record of still works, and can still be revoked.

use std::ops::RangeInclusive;
use std::time::Duration;

use bincode::{Decode, Encode};

use crate::codec::{self, CodecError};
use crate::id::{DeviceId, Generation};
use crate::kv::{Key, Keyspace};
use crate::limits::MAX_AUTHORITIES;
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
const SERIAL_TIME_BYTES: usize = 6;
const SERIAL_RANDOM_BYTES: usize = 13;

/// The value of a device's entry in [`Keyspace::Certificate`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct DeviceCertificates {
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
        now.max(newest).max(self.revoked_before)
    }

    pub fn is_revoked(&self, certificate: &IssuedCertificate) -> bool {
        self.revoked_issuers.contains(&certificate.issuer)
            && time_of_issue(certificate).is_some_and(|time| time < self.revoked_before)
    }

    /// Revokes the recorded certificates, and all others that `issuers` have issued so far.
    pub fn revoke(&mut self, mut issuers: Vec<[u8; 16]>, now: Timestamp) {
        self.revoked_before = Timestamp(self.next_time_of_issue(now).0.saturating_add(1));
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
