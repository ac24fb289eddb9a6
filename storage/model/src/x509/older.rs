//! Validation of X.509 version 1 and 2 certificates by the rules of version 3.
//!
//! rustls-webpki parses only version 3. Older certificates have a subset of its fields in the same order, so changing
//! the version yields a version 3 certificate without extensions. The signature covers the original bytes, which the
//! algorithm wrappers here substitute during verification.

use rustls_pki_types::{AlgorithmIdentifier, InvalidSignature, SignatureVerificationAlgorithm};
use x509_parser::asn1_rs::{Any, FromDer as _};
use x509_parser::x509::X509Version;

use super::facts::{parse, strip_zeros};

/// `[0] EXPLICIT INTEGER 2`, which stands for version 3 (RFC 5280 §4.1.2.1).
const VERSION_3: [u8; 5] = [0xa0, 3, 2, 1, 2];
/// The tag of the version element.
const VERSION: u8 = 0xa0;

/// A version 1 or 2 certificate, re-encoded for webpki.
#[derive(Debug)]
pub(super) struct OlderCertificate {
    /// The certificate re-encoded as version 3.
    pub(super) reencoded: Vec<u8>,
    /// The TBSCertificate of `reencoded`.
    reencoded_body: Vec<u8>,
    /// The original TBSCertificate, which the signature covers.
    signed_body: Vec<u8>,
}

/// An algorithm wrapper that verifies against the original TBSCertificate.
#[derive(Debug)]
pub(super) struct OriginalBodyVerifier<'a> {
    algorithm: &'a dyn SignatureVerificationAlgorithm,
    certificate: &'a OlderCertificate,
}

// === impl OlderCertificate ===

impl OlderCertificate {
    /// Re-encodes a certificate as version 3. Returns `None` if it is malformed or already version 3.
    pub(super) fn read(der: &[u8]) -> Option<Self> {
        let certificate = parse(der).ok()?;
        if certificate.version() == X509Version::V3 {
            return None;
        }
        let signed_body = certificate.tbs_certificate.as_ref().to_vec();
        let (_, whole) = Any::from_der(der).ok()?;
        let signature = whole.data.get(signed_body.len()..)?;
        let (_, body) = Any::from_der(&signed_body).ok()?;
        let mut fields = body.data;
        if fields.first() == Some(&VERSION) {
            fields = Any::from_der(fields).ok()?.0;
        }
        let reencoded_body = sequence(&[&VERSION_3, fields]);
        Some(Self {
            reencoded: sequence(&[&reencoded_body, signature]),
            reencoded_body,
            signed_body,
        })
    }

    /// Wraps each algorithm to verify against the original TBSCertificate.
    pub(super) fn algorithms<'a>(
        &'a self,
        known: &'a [&'a dyn SignatureVerificationAlgorithm],
    ) -> Vec<OriginalBodyVerifier<'a>> {
        let wrap = |algorithm: &&'a dyn SignatureVerificationAlgorithm| OriginalBodyVerifier {
            algorithm: *algorithm,
            certificate: self,
        };
        known.iter().map(wrap).collect()
    }
}

impl SignatureVerificationAlgorithm for OriginalBodyVerifier<'_> {
    fn verify_signature(
        &self,
        public_key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        let message = if message == self.certificate.reencoded_body {
            &self.certificate.signed_body
        } else {
            message
        };
        self.algorithm
            .verify_signature(public_key, message, signature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.algorithm.public_key_alg_id()
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.algorithm.signature_alg_id()
    }
}

/// Encodes a SEQUENCE of these elements in DER.
fn sequence(elements: &[&[u8]]) -> Vec<u8> {
    element(0x30, &elements.concat())
}

/// Encodes an element in DER.
pub(super) fn element(tag: u8, content: &[u8]) -> Vec<u8> {
    let length = content.len().to_be_bytes();
    let digits = strip_zeros(&length);
    let mut der = vec![tag];
    match u8::try_from(content.len()) {
        Ok(short @ ..0x80) => der.push(short),
        _ => {
            // A length has at most eight bytes.
            der.push(0x80 | digits.len() as u8);
            der.extend_from_slice(digits);
        }
    }
    der.extend_from_slice(content);
    der
}

#[cfg(test)]
mod tests {
    use super::super::testing::{Ca, self_signed};
    use super::*;

    #[test]
    fn reencoding_as_version_3_preserves_all_fields() {
        let older = Ca::new("root").issue_version_1("dev1");
        let before = parse(&older).unwrap();
        let reencoded = OlderCertificate::read(&older).unwrap().reencoded;
        let after = parse(&reencoded).unwrap();
        assert_eq!(
            (before.version(), after.version()),
            (X509Version::V1, X509Version::V3)
        );
        assert_eq!(before.subject(), after.subject());
        assert_eq!(before.raw_serial(), after.raw_serial());
        assert_eq!(before.public_key(), after.public_key());
        assert_eq!(before.signature_value, after.signature_value);
        assert!(after.extensions().is_empty());
    }

    #[test]
    fn version_3_and_malformed_certificates_are_not_reencoded() {
        assert!(OlderCertificate::read(&self_signed("dev1")).is_none());
        assert!(OlderCertificate::read(b"no").is_none());
    }

    #[test]
    fn lengths_use_der_encoding() {
        assert_eq!(sequence(&[]), [0x30, 0]);
        assert_eq!(sequence(&[&[1; 0x7f]])[..2], [0x30, 0x7f]);
        assert_eq!(sequence(&[&[1; 0x80]])[..3], [0x30, 0x81, 0x80]);
        assert_eq!(sequence(&[&[1; 0x100]])[..4], [0x30, 0x82, 1, 0]);
    }
}
