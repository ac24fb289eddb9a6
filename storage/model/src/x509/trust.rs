//! Certificate path validation against a hub's CAs.

use std::cell::RefCell;
use std::time::Duration;

use rustls_pki_types::{CertificateDer, SignatureVerificationAlgorithm, TrustAnchor, UnixTime};
use webpki::{EndEntityCert, KeyUsage, VerifiedPath};
use x509_parser::certificate::X509Certificate;

use super::facts::{half_digest, parse, strip_zeros};
use super::older::OlderCertificate;
use super::path_error::path_error;
use super::{
    CertificateAuthority, CertificateChain, CertificateError, CertificateFacts, RevocationList,
};
use crate::time::Timestamp;

/// A hub's CAs, parsed for path validation. Rebuilt whenever they change.
#[derive(Debug, Default)]
pub struct TrustStore {
    cas: Vec<ParsedCa>,
    /// Trust anchors of the verified CAs, parallel to `verified`.
    anchors: Vec<TrustAnchor<'static>>,
    /// Indices into `cas`.
    verified: Vec<usize>,
    revoked: Vec<RevocationList>,
}

#[derive(Debug)]
struct ParsedCa {
    name: String,
    fingerprint: [u8; 16],
    subject: Vec<u8>,
    facts: CertificateFacts,
    /// The CA's own issuer and serial number, since another CA may revoke it.
    issued: IssuedCertificate,
    /// Maximum intermediates between the CA and a leaf; `None` is unlimited.
    path_length: Option<u32>,
    verified: bool,
}

/// The authorization of a session by a certificate authority: enough to revalidate the session later without
/// its certificates.
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct AuthorityGrant {
    /// The CA's registered name.
    pub authority: String,
    /// The first half of the SHA-256 of the CA's certificate.
    pub fingerprint: [u8; 16],
    /// The device's certificate, then the intermediates in use.
    pub path: Vec<IssuedCertificate>,
}

/// The issuer and serial number by which revocation lists identify a certificate.
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct IssuedCertificate {
    /// The first half of the SHA-256 of the issuer's name.
    pub issuer: [u8; 16],
    /// The serial number, without leading zeros.
    pub serial: Vec<u8>,
}

/// The result of successful path validation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Trusted {
    pub grant: AuthorityGrant,
    /// The earliest expiry on the path.
    pub expires_at: Timestamp,
}

// === impl TrustStore ===

impl TrustStore {
    /// Builds the store. Skips CAs with a malformed certificate, which are never stored anyway.
    pub fn new<'a>(authorities: impl IntoIterator<Item = &'a CertificateAuthority>) -> Self {
        let mut store = Self::default();
        for authority in authorities {
            store.add(authority);
        }
        store
    }

    fn add(&mut self, authority: &CertificateAuthority) {
        let der = CertificateDer::from(authority.certificate.as_slice());
        let (Ok(anchor), Ok(certificate)) = (
            webpki::anchor_from_trusted_cert(&der),
            parse(&authority.certificate),
        ) else {
            return;
        };
        let constraints = certificate.basic_constraints().ok().flatten();
        if authority.verified {
            self.verified.push(self.cas.len());
            self.anchors.push(anchor.to_owned());
        }
        self.cas.push(ParsedCa {
            name: authority.name.clone(),
            fingerprint: half_digest(&authority.certificate),
            subject: certificate.subject().as_raw().to_vec(),
            facts: authority.facts.clone(),
            issued: IssuedCertificate::read(&certificate),
            path_length: constraints.and_then(|found| found.value.path_len_constraint),
            verified: authority.verified,
        });
        self.revoked.extend(authority.revoked.clone());
    }

    /// Checks that `chain` leads to a verified CA and that the leaf's common name is `name`. Validates signatures,
    /// validity, basic and name constraints, key usage and revocation along the path (RFC 5280 §6), using the
    /// intermediates that the peer sent. The leaf may be of any X.509 version; intermediates must be version 3.
    ///
    /// # Errors
    /// Returns the first failed check.
    pub fn verify(
        &self,
        chain: &CertificateChain,
        name: &str,
        now: Timestamp,
    ) -> Result<Trusted, CertificateError> {
        let facts = CertificateFacts::read(chain.leaf())?;
        facts.check_validity(now)?;
        if facts.common_name.as_deref() != Some(name) {
            return Err(CertificateError::OtherCommonName {
                found: facts
                    .common_name
                    .unwrap_or_default()
                    .chars()
                    .take(128)
                    .collect(),
                expected: name.to_owned(),
            });
        }
        let older = OlderCertificate::read(chain.leaf());
        let verifiers = older
            .as_ref()
            .map(|older| older.algorithms(webpki::ALL_VERIFICATION_ALGS));
        let algorithms: Vec<&dyn SignatureVerificationAlgorithm> = match &verifiers {
            None => webpki::ALL_VERIFICATION_ALGS.to_vec(),
            Some(algorithms) => algorithms
                .iter()
                .map(|verifier| verifier as &dyn SignatureVerificationAlgorithm)
                .collect(),
        };
        let reencoded = older.as_ref().map(|older| older.reencoded.as_slice());
        let leaf = CertificateDer::from(reencoded.unwrap_or(chain.leaf()));
        let leaf = EndEntityCert::try_from(&leaf).map_err(path_error)?;
        let sent: Vec<_> = chain.intermediates().map(CertificateDer::from).collect();
        let outcome = RefCell::new(Err(CertificateError::UnknownAuthority(facts.issuer)));
        let check_path = |path: &VerifiedPath<'_>| {
            let result = self.check_anchor_and_revocation(path, chain.leaf(), now);
            let accepted = result.is_ok();
            *outcome.borrow_mut() = result;
            accepted.then_some(()).ok_or(webpki::Error::UnknownIssuer)
        };
        let at = UnixTime::since_unix_epoch(Duration::from_secs(now.as_secs()));
        let built = leaf.verify_for_usage(
            &algorithms,
            &self.anchors,
            &sent,
            at,
            KeyUsage::client_auth(),
            None,
            Some(&check_path),
        );
        match built {
            Ok(_) => outcome.into_inner(),
            Err(webpki::Error::UnknownIssuer) => {
                let result = outcome.into_inner();
                Err(self
                    .unverified_ca_error(chain)
                    .unwrap_or(result.err().unwrap_or(CertificateError::Malformed)))
            }
            Err(error) => Err(path_error(error)),
        }
    }

    /// Returns whether a session's grant is still valid.
    pub fn holds(&self, grant: &AuthorityGrant) -> bool {
        let is_ca_trusted = self.cas.iter().any(|ca| {
            ca.verified
                && ca.name == grant.authority
                && ca.fingerprint == grant.fingerprint
                && !self.is_revoked(&ca.issued)
        });
        is_ca_trusted && !grant.path.iter().any(|cert| self.is_revoked(cert))
    }

    /// Checks the anchor's own validity and constraints, and revocation, which webpki leaves to its caller.
    fn check_anchor_and_revocation(
        &self,
        path: &VerifiedPath<'_>,
        leaf: &[u8],
        now: Timestamp,
    ) -> Result<Trusted, CertificateError> {
        let position = self
            .anchors
            .iter()
            .position(|anchor| std::ptr::eq(anchor, path.anchor()));
        let ca = position
            .and_then(|position| self.cas.get(*self.verified.get(position)?))
            .ok_or(CertificateError::Malformed)?;
        let out_of_date = |_| CertificateError::AuthorityOutOfDate(ca.name.clone());
        ca.facts.check_validity(now).map_err(out_of_date)?;
        self.check_revocation(&ca.issued)?;
        let mut expires_at = ca.facts.not_after;
        let mut issued = Vec::new();
        let intermediates: Vec<_> = path
            .intermediate_certificates()
            .map(|cert| cert.der())
            .collect();
        for der in std::iter::once(leaf).chain(intermediates.iter().map(|der| der.as_ref())) {
            let cert = IssuedCertificate::of(der)?;
            self.check_revocation(&cert)?;
            expires_at = expires_at.min(CertificateFacts::read(der)?.not_after);
            issued.push(cert);
        }
        if ca
            .path_length
            .is_some_and(|length| intermediates.len() > length as usize)
        {
            let text = format!(
                "the chain has more intermediates than the CA {} allows",
                ca.name
            );
            return Err(CertificateError::Path(text));
        }
        Ok(Trusted {
            grant: AuthorityGrant {
                authority: ca.name.clone(),
                fingerprint: ca.fingerprint,
                path: issued,
            },
            // `not_after` is inclusive.
            expires_at: expires_at.saturating_add(Duration::from_secs(1)),
        })
    }

    fn check_revocation(&self, cert: &IssuedCertificate) -> Result<(), CertificateError> {
        if self.is_revoked(cert) {
            return Err(CertificateError::Revoked(hex::encode_upper(&cert.serial)));
        }
        Ok(())
    }

    fn is_revoked(&self, cert: &IssuedCertificate) -> bool {
        self.revoked
            .iter()
            .any(|list| list.revokes(&cert.issuer, &cert.serial))
    }

    /// Returns a more specific error if the chain names a registered but unverified CA.
    fn unverified_ca_error(&self, chain: &CertificateChain) -> Option<CertificateError> {
        std::iter::once(chain.leaf())
            .chain(chain.intermediates())
            .find_map(|der| {
                let certificate = parse(der).ok()?;
                let issuer = certificate.issuer().as_raw();
                let mut unverified = self.cas.iter().filter(|ca| !ca.verified);
                let ca = unverified.find(|ca| ca.subject == issuer)?;
                Some(CertificateError::UnverifiedAuthority(ca.name.clone()))
            })
    }
}

// === impl IssuedCertificate ===

impl IssuedCertificate {
    /// Returns the `issuer` of the certificates that a CA signs, given the CA's certificate in DER.
    pub fn issuer_id(authority: &[u8]) -> Option<[u8; 16]> {
        Some(half_digest(parse(authority).ok()?.subject().as_raw()))
    }

    /// Returns the serial number in hexadecimal.
    pub fn serial_text(&self) -> String {
        hex::encode_upper(&self.serial)
    }

    /// Reads a certificate in DER.
    pub fn of(der: &[u8]) -> Result<Self, CertificateError> {
        Ok(Self::read(&parse(der)?))
    }

    fn read(certificate: &X509Certificate<'_>) -> Self {
        Self {
            issuer: half_digest(certificate.issuer().as_raw()),
            serial: strip_zeros(certificate.raw_serial()).to_vec(),
        }
    }
}

#[cfg(test)]
mod tests;
