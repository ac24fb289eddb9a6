//! CAs and certificates for tests, valid around [`NOW`].

use std::time::Duration;

use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, DistinguishedName,
    DnType, IsCa, Issuer, KeyIdMethod, KeyPair, KeyUsagePurpose, RevokedCertParams, SerialNumber,
    SigningKey as _, date_time_ymd,
};
use x509_parser::asn1_rs::{Any, FromDer as _};

use super::CertificateChain;
use super::older::element;
use crate::time::Timestamp;

/// 2027-01-15.
pub(super) const NOW: Timestamp = Timestamp(1_800_000_000_000);
pub(super) const DAY: Duration = Duration::from_secs(24 * 3600);
pub(super) const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);
/// The serial number of every intermediate.
pub(super) const INTERMEDIATE_SERIAL: u64 = 77;

pub(super) struct Ca {
    issuer: Issuer<'static, KeyPair>,
    der: Vec<u8>,
    pem: String,
    /// The intermediates that a peer sends.
    intermediates: Vec<Vec<u8>>,
}

impl Ca {
    pub(super) fn new(name: &str) -> Self {
        Self::with(name, |_| {})
    }

    pub(super) fn with(name: &str, change: impl FnOnce(&mut CertificateParams)) -> Self {
        let mut params = authority(name);
        change(&mut params);
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        let certificate = params.self_signed(&key).unwrap();
        Self {
            der: certificate.der().to_vec(),
            pem: certificate.pem(),
            issuer: Issuer::new(params, key),
            intermediates: Vec::new(),
        }
    }

    pub(super) fn intermediate(&self, name: &str) -> Self {
        self.intermediate_with(name, |_| {})
    }

    pub(super) fn intermediate_with(
        &self,
        name: &str,
        change: impl FnOnce(&mut CertificateParams),
    ) -> Self {
        let mut params = authority(name);
        change(&mut params);
        params.serial_number = Some(SerialNumber::from(INTERMEDIATE_SERIAL));
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        let certificate = params.signed_by(&key, &self.issuer).unwrap();
        let mut intermediates = vec![certificate.der().to_vec()];
        intermediates.extend(self.intermediates.iter().cloned());
        Self {
            der: certificate.der().to_vec(),
            pem: certificate.pem(),
            issuer: Issuer::new(params, key),
            intermediates,
        }
    }

    pub(super) fn der(&self) -> &[u8] {
        &self.der
    }

    pub(super) fn pem(&self) -> String {
        self.pem.clone()
    }

    pub(super) fn issue(&self, common_name: &str) -> Vec<u8> {
        self.issue_with(common_name, |_| {})
    }

    pub(super) fn issue_with(
        &self,
        common_name: &str,
        change: impl FnOnce(&mut CertificateParams),
    ) -> Vec<u8> {
        let mut params = named(common_name);
        change(&mut params);
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        params.signed_by(&key, &self.issuer).unwrap().der().to_vec()
    }

    /// Issues an X.509 version 1 certificate, as `openssl x509 -req` does without an extensions file.
    pub(super) fn issue_version_1(&self, common_name: &str) -> Vec<u8> {
        self.issue_version_1_with(common_name, |_| {})
    }

    pub(super) fn issue_version_1_with(
        &self,
        common_name: &str,
        change: impl FnOnce(&mut CertificateParams),
    ) -> Vec<u8> {
        let newer = self.issue_with(common_name, change);
        let (_, whole) = Any::from_der(&newer).unwrap();
        let (rest, body) = Any::from_der(whole.data).unwrap();
        let (_, algorithm) = Any::from_der(rest).unwrap();
        let mut fields = body.data;
        let mut kept = Vec::new();
        while let Ok((remaining, _)) = Any::from_der(fields) {
            let field = &fields[..fields.len() - remaining.len()];
            // Drop the version and the extensions.
            if !matches!(field[0], 0xa0 | 0xa3) {
                kept.extend_from_slice(field);
            }
            fields = remaining;
        }
        let body = element(0x30, &kept);
        let signature = [vec![0], self.issuer.key().sign(&body).unwrap()].concat();
        let parts = [body, element(0x30, algorithm.data), element(3, &signature)];
        element(0x30, &parts.concat())
    }

    /// Returns the chain of `leaf`, excluding the root.
    pub(super) fn chain(&self, leaf: Vec<u8>) -> CertificateChain {
        let mut certificates = vec![leaf];
        certificates.extend(self.intermediates.iter().cloned());
        CertificateChain::from_der(certificates).unwrap()
    }

    /// Creates a revocation list that expires a day after `dated`.
    pub(super) fn crl(&self, number: u64, serials: &[u64], dated: Timestamp) -> Vec<u8> {
        let at = time::OffsetDateTime::from_unix_timestamp(dated.as_secs() as i64).unwrap();
        let revoked = |serial: &u64| RevokedCertParams {
            serial_number: SerialNumber::from(*serial),
            revocation_time: at,
            reason_code: None,
            invalidity_date: None,
        };
        let params = CertificateRevocationListParams {
            this_update: at,
            next_update: at + DAY,
            crl_number: SerialNumber::from(number),
            issuing_distribution_point: None,
            revoked_certs: serials.iter().map(revoked).collect(),
            key_identifier_method: KeyIdMethod::Sha256,
        };
        params.signed_by(&self.issuer).unwrap().der().to_vec()
    }
}

pub(super) fn self_signed(common_name: &str) -> Vec<u8> {
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    named(common_name).self_signed(&key).unwrap().der().to_vec()
}

fn authority(name: &str) -> CertificateParams {
    let mut params = named(name);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params.not_after = date_time_ymd(2040, 1, 1);
    params
}

fn named(common_name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params
        .distinguished_name
        .push(DnType::CommonName, common_name);
    params.not_before = date_time_ymd(2026, 1, 1);
    params.not_after = date_time_ymd(2028, 1, 1);
    params
}
