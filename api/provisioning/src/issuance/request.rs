//! Parses and verifies certificate signing requests (PKCS #10, RFC 2986).
//!
//! rcgen's parser is not used, because it copies names and `CA:TRUE` from a request into the certificate.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bincode::{Decode, Encode};
use rcgen::{PublicKeyData as _, SubjectPublicKeyInfo};
use roost_model::issued::MAX_CSR_BYTES;
use roost_model::x509::attribute_text;
use x509_parser::asn1_rs::FromDer as _;
use x509_parser::certification_request::X509CertificationRequest;
use x509_parser::extensions::ParsedExtension;
use x509_parser::oid_registry::{OID_PKCS1_SHA1WITHRSA, OID_SHA1_WITH_RSA};

use super::error::IssueError;
use crate::error::Error;
use crate::id::excerpt;

const ALGORITHMS: &str =
    "use RSA from 2048 bits, ECDSA on P-256 or P-384, or Ed25519, with SHA-256 or SHA-384";

/// A verified request.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct SigningRequest {
    /// The SubjectPublicKeyInfo in DER. Nothing else enters the certificate.
    pub(super) key: Vec<u8>,
    /// Whether it asks for extensions, or for subject fields besides the common name.
    pub(super) has_other_fields: bool,
}

/// Decodes a request from base64, which may have line breaks. Fails with 400004.
pub(crate) fn decode_csr(text: &[u8]) -> Result<Vec<u8>, Error> {
    if text.len() > MAX_CSR_BYTES {
        let problem = format!(
            "has {} bytes; it must have at most {MAX_CSR_BYTES}",
            text.len()
        );
        return Err(Error::field("csr", problem));
    }
    let mut digits = text.to_vec();
    digits.retain(|byte| !byte.is_ascii_whitespace());
    let der = STANDARD.decode(digits).ok().filter(|der| !der.is_empty());
    der.ok_or_else(|| {
        Error::field(
            "csr",
            "must be DER in base64, without the BEGIN and END lines of PEM",
        )
    })
}

impl SigningRequest {
    /// Verifies a request in DER, whose common name must be one of `names`, in any case.
    pub(crate) fn parse(der: &[u8], names: &[String]) -> Result<Self, IssueError> {
        let invalid = |problem: &str| IssueError::InvalidRequest(problem.to_owned());
        let Ok(([], request)) = X509CertificationRequest::from_der(der) else {
            return Err(invalid("it is not a PKCS #10 request in DER"));
        };
        let info = &request.certification_request_info;
        // `verify_signature` accepts short RSA keys with SHA-1, and only with it.
        let algorithm = &request.signature_algorithm.algorithm;
        if *algorithm == OID_PKCS1_SHA1WITHRSA || *algorithm == OID_SHA1_WITH_RSA {
            return Err(invalid(&format!("it is signed with SHA-1: {ALGORITHMS}")));
        }
        let key = SubjectPublicKeyInfo::from_der(info.subject_pki.raw)
            .map_err(|_| invalid(&format!("its key type is not supported: {ALGORITHMS}")))?;
        if request.verify_signature().is_err() {
            return Err(invalid(&format!(
                "its signature is wrong, or its key is too weak: {ALGORITHMS}"
            )));
        }

        let common_names = Vec::from_iter(info.subject.iter_common_name());
        let [name] = common_names.as_slice() else {
            return Err(invalid("its subject must have exactly one common name"));
        };
        let name = &attribute_text(name)
            .ok_or_else(|| invalid("its common name is not a valid string"))?;
        if !names
            .iter()
            .any(|allowed| allowed.eq_ignore_ascii_case(name))
        {
            let mut allowed = Vec::from_iter(names.iter().map(|name| format!("{name:?}")));
            allowed.dedup();
            return Err(invalid(&format!(
                "its common name is {:?}; it must be {}",
                excerpt(name),
                allowed.join(" or ")
            )));
        }

        let mut has_other_fields = info.subject.iter_attributes().count() > 1;
        for extension in request.requested_extensions().into_iter().flatten() {
            if matches!(extension, ParsedExtension::BasicConstraints(constraints) if constraints.ca)
            {
                return Err(invalid(
                    "it asks for CA:TRUE, and the hub issues only device certificates",
                ));
            }
            has_other_fields = true;
        }
        Ok(Self {
            key: key.subject_public_key_info(),
            has_other_fields,
        })
    }

    pub(crate) fn has_key_of(&self, certificate: &[u8]) -> bool {
        has_key(certificate, &self.key)
    }
}

/// Returns whether a certificate has this SubjectPublicKeyInfo. Both are in DER.
pub(super) fn has_key(certificate: &[u8], key: &[u8]) -> bool {
    x509_parser::parse_x509_certificate(certificate)
        .is_ok_and(|(_, parsed)| parsed.public_key().raw == key)
}
