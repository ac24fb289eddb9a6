//! A registered certificate authority.

pub(super) mod revocation;

use thiserror::Error;
use x509_parser::oid_registry::{OID_PKCS1_SHA1WITHRSA, OID_SHA1_WITH_RSA};
use x509_parser::x509::X509Version;

use super::facts::parse;
use super::{CertificateError, CertificateFacts, RevocationList};
use crate::etag::ETag;
use crate::limits::MAX_AUTHORITY_NAME_CHARS;
use crate::time::Timestamp;

/// Why a certificate cannot be registered, or does not prove possession of the CA's key.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum InvalidAuthority {
    #[error(
        "the name of a CA must have 1 to {MAX_AUTHORITY_NAME_CHARS} letters, digits, `-`, `.` or `_`"
    )]
    Name,
    #[error("the certificate is not a CA certificate: it may not sign certificates")]
    NotAnAuthority,
    #[error(
        "the certificate is of X.509 version 1, which cannot mark it as a CA: create it again with `-addext basicConstraints=critical,CA:TRUE`"
    )]
    OlderVersion,
    #[error(transparent)]
    Certificate(#[from] CertificateError),
    #[error("the verification certificate's common name must be the verification code")]
    OtherCode,
    #[error("the verification certificate is not signed by the CA")]
    NotSigned,
}

/// A CA registered with a hub. Devices that chain to it may connect once possession of its key is proven.
///
/// Source: IoT Hub developer guide, "Authenticate identities with X.509 certificates".
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct CertificateAuthority {
    pub name: String,
    /// The CA's certificate, in DER.
    pub certificate: Vec<u8>,
    pub facts: CertificateFacts,
    /// Whether possession of the key was proven.
    pub verified: bool,
    /// The common name that a proof of possession must carry. Each request for a code replaces it.
    pub verification_code: Option<String>,
    pub revoked: Option<RevocationList>,
    pub etag: ETag,
    pub created_at: Timestamp,
    pub updated_at: Timestamp,
}

impl CertificateAuthority {
    /// Creates an unverified CA. The etag is assigned when it is stored.
    ///
    /// # Errors
    /// Fails on an invalid name, a non-CA certificate or one outside its validity period.
    pub fn new(name: &str, certificate: Vec<u8>, now: Timestamp) -> Result<Self, InvalidAuthority> {
        check_authority_name(name)?;
        let facts = CertificateFacts::read(&certificate)?;
        if !facts.is_authority {
            return Err(if parse(&certificate)?.version() == X509Version::V3 {
                InvalidAuthority::NotAnAuthority
            } else {
                InvalidAuthority::OlderVersion
            });
        }
        facts.check_validity(now)?;
        Ok(Self {
            name: name.to_owned(),
            certificate,
            facts,
            verified: false,
            verification_code: None,
            revoked: None,
            etag: ETag::default(),
            created_at: now,
            updated_at: now,
        })
    }

    /// Returns whether this has the same subject and key as `before`, so that existing signatures stay valid.
    pub fn renews(&self, before: &Self) -> bool {
        let (Ok(new), Ok(old)) = (parse(&self.certificate), parse(&before.certificate)) else {
            return false;
        };
        new.subject().as_raw() == old.subject().as_raw()
            && new.public_key().raw == old.public_key().raw
    }

    /// Checks that one of `certificates` is a proof of possession. Uploads may also include the CA's certificate.
    ///
    /// # Errors
    /// The error of [`Self::check_proof`] for the first certificate, when none is a proof.
    pub fn check_proof_among(
        &self,
        certificates: &[Vec<u8>],
        now: Timestamp,
    ) -> Result<(), InvalidAuthority> {
        let mut checked = certificates.iter().map(|der| self.check_proof(der, now));
        let first = checked.next().unwrap_or(Err(InvalidAuthority::OtherCode));
        if checked.any(|result| result.is_ok()) {
            return Ok(());
        }
        first
    }

    /// Checks a proof of possession: a certificate, of any version of X.509, that the CA itself has signed and whose
    /// common name is the verification code.
    ///
    /// # Errors
    /// Fails if the proof is invalid or no verification code was requested.
    pub fn check_proof(&self, certificate: &[u8], now: Timestamp) -> Result<(), InvalidAuthority> {
        let facts = CertificateFacts::read(certificate)?;
        if facts.common_name.is_none() || facts.common_name != self.verification_code {
            return Err(InvalidAuthority::OtherCode);
        }
        facts.check_validity(now)?;
        let authority = parse(&self.certificate)?;
        let leaf = parse(certificate)?;
        let algorithm = &leaf.signature_algorithm.algorithm;
        let weak = *algorithm == OID_PKCS1_SHA1WITHRSA || *algorithm == OID_SHA1_WITH_RSA;
        let signed = leaf.verify_signature(Some(authority.public_key())).is_ok();
        if weak || !signed || leaf.issuer().as_raw() != authority.subject().as_raw() {
            return Err(InvalidAuthority::NotSigned);
        }
        Ok(())
    }
}

/// Returns whether a certificate has the key of a CA, or is signed with it. The holder of its key can then sign
/// wherever the CA is trusted.
pub fn is_within_authority(certificate: &[u8], authority: &[u8]) -> bool {
    let (Ok(certificate), Ok(authority)) = (parse(certificate), parse(authority)) else {
        return false;
    };
    let key = authority.public_key();
    certificate.public_key().raw == key.raw || certificate.verify_signature(Some(key)).is_ok()
}

/// Checks the name under which a CA is registered.
pub fn check_authority_name(name: &str) -> Result<(), InvalidAuthority> {
    let allowed = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.' | b'_');
    if (1..=MAX_AUTHORITY_NAME_CHARS).contains(&name.len()) && name.bytes().all(allowed) {
        Ok(())
    } else {
        Err(InvalidAuthority::Name)
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{Ca, NOW, YEAR, self_signed};
    use super::*;

    fn registered(ca: &Ca, code: &str) -> CertificateAuthority {
        CertificateAuthority {
            verification_code: Some(code.to_owned()),
            ..CertificateAuthority::new("root", ca.der().to_vec(), NOW).unwrap()
        }
    }

    #[test]
    fn only_a_valid_ca_certificate_can_be_registered() {
        let ca = Ca::new("root");
        assert!(CertificateAuthority::new("root", ca.der().to_vec(), NOW).is_ok());
        assert_eq!(
            CertificateAuthority::new("root", self_signed("dev1"), NOW),
            Err(InvalidAuthority::NotAnAuthority)
        );
        let late = NOW.saturating_add(YEAR * 30);
        assert!(matches!(
            CertificateAuthority::new("root", ca.der().to_vec(), late),
            Err(InvalidAuthority::Certificate(CertificateError::Expired(_)))
        ));
    }

    #[test]
    fn a_ca_covers_its_own_key_and_the_certificates_it_signed() {
        let ca = Ca::new("root");
        let intermediate = ca.intermediate("below");
        assert!(is_within_authority(ca.der(), ca.der()));
        assert!(is_within_authority(intermediate.der(), ca.der()));
        assert!(!is_within_authority(ca.der(), intermediate.der()));
        assert!(!is_within_authority(Ca::new("root").der(), ca.der()));
        assert!(!is_within_authority(b"no", ca.der()));
    }

    #[test]
    fn a_name_has_up_to_64_plain_characters() {
        let ca = Ca::new("root");
        let named = |name: &str| CertificateAuthority::new(name, ca.der().to_vec(), NOW);
        assert!(named(&"a".repeat(MAX_AUTHORITY_NAME_CHARS)).is_ok());
        for bad in [
            "",
            "a b",
            "a/b",
            "ü",
            &"a".repeat(MAX_AUTHORITY_NAME_CHARS + 1),
        ] {
            assert_eq!(named(bad), Err(InvalidAuthority::Name), "{bad}");
        }
    }

    #[test]
    fn a_proof_of_possession_needs_the_verification_code_and_the_ca_signature() {
        let ca = Ca::new("root");
        let authority = registered(&ca, "c0de");
        assert_eq!(authority.check_proof(&ca.issue("c0de"), NOW), Ok(()));
        assert_eq!(
            authority.check_proof(&ca.issue("other"), NOW),
            Err(InvalidAuthority::OtherCode)
        );
        // Another CA of the same name.
        let other = Ca::new("root");
        assert_eq!(
            authority.check_proof(&other.issue("c0de"), NOW),
            Err(InvalidAuthority::NotSigned)
        );
        // A proof signed by an intermediate does not show possession of the root's key.
        let intermediate = ca.intermediate("below");
        assert_eq!(
            authority.check_proof(&intermediate.issue("c0de"), NOW),
            Err(InvalidAuthority::NotSigned)
        );
        assert_eq!(
            authority.check_proof(&self_signed("c0de"), NOW),
            Err(InvalidAuthority::NotSigned)
        );
    }

    #[test]
    fn a_version_1_proof_is_accepted_alone_or_with_the_ca_certificate() {
        let ca = Ca::new("root");
        let authority = registered(&ca, "c0de");
        let proof = ca.issue_version_1("c0de");
        assert_eq!(authority.check_proof(&proof, NOW), Ok(()));
        let ca_der = ca.der().to_vec();
        for upload in [
            vec![ca_der.clone(), proof.clone()],
            vec![proof, ca_der.clone()],
        ] {
            assert_eq!(authority.check_proof_among(&upload, NOW), Ok(()));
        }
        let refused = Err(InvalidAuthority::OtherCode);
        assert_eq!(authority.check_proof_among(&[ca_der], NOW), refused);
        assert_eq!(authority.check_proof_among(&[], NOW), refused);
    }

    #[test]
    fn a_version_1_certificate_cannot_be_a_ca() {
        let older = Ca::new("root").issue_version_1("other");
        let refused = CertificateAuthority::new("root", older, NOW);
        assert_eq!(refused, Err(InvalidAuthority::OlderVersion));
    }

    #[test]
    fn a_proof_requires_a_verification_code() {
        let ca = Ca::new("root");
        let authority = CertificateAuthority::new("root", ca.der().to_vec(), NOW).unwrap();
        assert_eq!(
            authority.check_proof(&ca.issue("root"), NOW),
            Err(InvalidAuthority::OtherCode)
        );
    }
}
