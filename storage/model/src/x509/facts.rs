//! Parses the fields of one certificate.

use ring::digest;
use x509_parser::asn1_rs::{FromDer as _, Tag};
use x509_parser::certificate::X509Certificate;
use x509_parser::time::ASN1Time;
use x509_parser::x509::AttributeTypeAndValue;

use super::CertificateError;
use crate::time::Timestamp;

/// The fields of a certificate that the hub uses.
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct CertificateFacts {
    /// The subject, in RFC 4514 syntax, but in the certificate's order of attributes.
    pub subject: String,
    /// The issuer, in the same format.
    pub issuer: String,
    /// The subject's common name; `None` when there is not exactly one.
    pub common_name: Option<String>,
    /// The serial number, in hexadecimal.
    pub serial: String,
    pub not_before: Timestamp,
    pub not_after: Timestamp,
    /// Whether it may sign certificates (basic constraints and, if present, key usage).
    pub is_authority: bool,
}

impl CertificateFacts {
    /// Reads a certificate in DER.
    pub fn read(der: &[u8]) -> Result<Self, CertificateError> {
        let certificate = parse(der)?;
        let mut names = certificate.subject().iter_common_name();
        let common_name = match (names.next(), names.next()) {
            (Some(name), None) => attribute_text(name),
            _ => None,
        };
        Ok(Self {
            subject: certificate.subject().to_string(),
            issuer: certificate.issuer().to_string(),
            common_name,
            serial: hex::encode_upper(strip_zeros(certificate.raw_serial())),
            not_before: timestamp(certificate.validity().not_before),
            not_after: timestamp(certificate.validity().not_after),
            is_authority: is_authority(&certificate),
        })
    }

    /// Checks that `now` is within the inclusive validity period (RFC 5280 §4.1.2.5).
    pub fn check_validity(&self, now: Timestamp) -> Result<(), CertificateError> {
        if now.as_secs() < self.not_before.as_secs() {
            Err(CertificateError::NotYetValid(self.not_before))
        } else if now.as_secs() > self.not_after.as_secs() {
            Err(CertificateError::Expired(self.not_after))
        } else {
            Ok(())
        }
    }
}

/// Decodes an attribute of a name, which may be any kind of DirectoryString (RFC 5280 §4.1.2.4).
pub fn attribute_text(attribute: &AttributeTypeAndValue<'_>) -> Option<String> {
    let bytes_per_char = match attribute.attr_value().tag() {
        // Read as Latin-1, as OpenSSL does.
        Tag::TeletexString => 1,
        Tag::BmpString => 2,
        Tag::UniversalString => 4,
        _ => return attribute.as_str().ok().map(str::to_owned),
    };
    let decode = |bytes: &[u8]| {
        let code = bytes
            .iter()
            .fold(0, |sum, byte| (sum << 8) | u32::from(*byte));
        char::from_u32(code).filter(|_| bytes.len() == bytes_per_char)
    };
    attribute
        .as_slice()
        .chunks(bytes_per_char)
        .map(decode)
        .collect()
}

/// Returns the SHA-1 and SHA-256 of a DER certificate, in upper-case hexadecimal.
pub fn thumbprints(der: &[u8]) -> [String; 2] {
    [&digest::SHA1_FOR_LEGACY_USE_ONLY, &digest::SHA256]
        .map(|algorithm| hex::encode_upper(digest::digest(algorithm, der).as_ref()))
}

/// Returns the X.509 version of a DER certificate, counted from 1, or `None` if it is malformed.
pub fn certificate_version(der: &[u8]) -> Option<u32> {
    Some(parse(der).ok()?.version().0.saturating_add(1))
}

pub(super) fn parse(der: &[u8]) -> Result<X509Certificate<'_>, CertificateError> {
    match X509Certificate::from_der(der) {
        Ok(([], certificate)) => Ok(certificate),
        _ => Err(CertificateError::Malformed),
    }
}

/// Strips the leading zeros that DER requires or some writers add, so that serial numbers compare equal.
pub(super) fn strip_zeros(serial: &[u8]) -> &[u8] {
    let zeros = serial.iter().take_while(|byte| **byte == 0).count();
    &serial[zeros..]
}

pub(super) fn timestamp(time: ASN1Time) -> Timestamp {
    Timestamp::from_secs(u64::try_from(time.timestamp()).unwrap_or(0))
}

fn is_authority(certificate: &X509Certificate<'_>) -> bool {
    let may_sign = match certificate.key_usage() {
        Ok(Some(usage)) => usage.value.key_cert_sign(),
        Ok(None) => true,
        Err(_) => false,
    };
    certificate.is_ca() && may_sign
}

/// Returns the first 16 bytes of the SHA-256 digest.
pub(super) fn half_digest(bytes: &[u8]) -> [u8; 16] {
    let digest = digest::digest(&digest::SHA256, bytes);
    let mut half = [0; 16];
    for (to, from) in half.iter_mut().zip(digest.as_ref()) {
        *to = *from;
    }
    half
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::testing::{self, DAY};
    use super::*;

    #[test]
    fn the_fields_of_a_certificate_are_parsed() {
        let device = testing::self_signed("dev1");
        let facts = CertificateFacts::read(&device).unwrap();
        assert_eq!(facts.common_name.as_deref(), Some("dev1"));
        assert_eq!(facts.subject, facts.issuer);
        assert!(facts.subject.contains("CN=dev1"), "{}", facts.subject);
        assert!(!facts.is_authority);
        assert!(
            CertificateFacts::read(testing::Ca::new("root").der())
                .unwrap()
                .is_authority
        );
    }

    #[test]
    fn a_certificate_is_valid_between_its_dates_both_included() {
        let facts = CertificateFacts::read(&testing::self_signed("dev1")).unwrap();
        assert_eq!(facts.check_validity(testing::NOW), Ok(()));
        let first = facts.not_before;
        let last = facts.not_after;
        assert!(facts.check_validity(first).is_ok() && facts.check_validity(last).is_ok());
        let early = first.saturating_sub(std::time::Duration::from_secs(1));
        assert_eq!(
            facts.check_validity(early),
            Err(CertificateError::NotYetValid(first))
        );
        let late = last.saturating_add(DAY);
        assert_eq!(
            facts.check_validity(late),
            Err(CertificateError::Expired(last))
        );
    }

    #[test]
    fn a_thumbprint_is_the_digest_of_the_whole_certificate() {
        // FIPS 180-2, appendices A.1 and B.1: "abc".
        let [sha1, sha256] = thumbprints(b"abc");
        assert_eq!(sha1, "A9993E364706816ABA3E25717850C26C9CD0D89D");
        assert!(sha256.starts_with("BA7816BF8F01CFEA414140DE5DAE2223"));
        assert_eq!(sha256.len(), 64);
    }

    #[test]
    fn leading_zeros_of_a_serial_number_do_not_count() {
        assert_eq!(strip_zeros(&[0, 0x80, 0]), [0x80, 0]);
        assert_eq!(strip_zeros(&[0]), [0u8; 0]);
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_never_panic(bytes: Vec<u8>) {
            let _ = CertificateFacts::read(&bytes);
        }

        #[test]
        fn a_corrupt_certificate_never_panics(at in 0usize..400, byte: u8) {
            let mut der = testing::self_signed("dev1");
            let at = at % der.len();
            der[at] = byte;
            let _ = CertificateFacts::read(&der);
        }
    }
}
