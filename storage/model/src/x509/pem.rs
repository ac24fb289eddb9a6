//! Parses uploaded certificates and revocation lists, in PEM (leniently) or DER.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rustls_pki_types::pem::Error as PemError;
use thiserror::Error;
use x509_parser::asn1_rs::{Any, FromDer as _};

/// PEM labels of certificates: the standard one, a legacy one and that of `openssl x509 -trustout`.
const CERTIFICATE_LABELS: [&str; 3] = ["CERTIFICATE", "X509 CERTIFICATE", "TRUSTED CERTIFICATE"];
const REVOCATION_LIST_LABELS: [&str; 1] = ["X509 CRL"];
/// The bytes in a line of PEM, which has 64 characters (RFC 7468, section 2).
const LINE_BYTES: usize = 48;

/// The error returned when an uploaded certificate or revocation list cannot be parsed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum InvalidPem {
    #[error("it contains no certificate in PEM or DER format")]
    NoCertificate,
    #[error("it contains no revocation list in PEM or DER format")]
    NoRevocationList,
    #[error("it contains {0} certificates, but only one is allowed: put each in a separate file")]
    Several(usize),
    #[error("it contains {0} revocation lists, but only one is allowed: keep only the newest")]
    SeveralLists(usize),
    #[error("its PEM text is truncated or corrupt")]
    Damaged,
    #[error("it contains a private key and no certificate: use the certificate file instead")]
    PrivateKey,
    #[error("it is a PKCS #7 bundle: `openssl pkcs7 -print_certs` extracts the certificates")]
    Bundle,
    #[error(
        "it is a PKCS #12 file (.pfx, .p12): `openssl pkcs12 -nokeys` extracts the certificates"
    )]
    KeyStore,
}

/// Describes why rustls cannot read a PEM file.
pub fn describe_pem_error(error: &PemError) -> String {
    match error {
        PemError::Io(error) => error.to_string(),
        PemError::MissingSectionEnd { .. } => {
            "the file is cut short: it has no END line".to_owned()
        }
        error => error.to_string(),
    }
}

/// Parses all certificates in PEM, or one in DER or bare base64. PEM may be UTF-8 or UTF-16, with surrounding text.
///
/// # Errors
/// Fails if there is no certificate, naming what was found instead.
pub fn certificates_from(bytes: &[u8]) -> Result<Vec<Vec<u8>>, InvalidPem> {
    read(bytes, &CERTIFICATE_LABELS, InvalidPem::NoCertificate)
}

/// Encodes a certificate in PEM.
pub fn certificate_to_pem(der: &[u8]) -> String {
    let lines = der.chunks(LINE_BYTES).map(|line| STANDARD.encode(line));
    let body = Vec::from_iter(lines).join("\n");
    format!("-----BEGIN CERTIFICATE-----\n{body}\n-----END CERTIFICATE-----\n")
}

/// Parses exactly one certificate from PEM or DER, ignoring duplicates.
///
/// # Errors
/// As [`certificates_from`]; [`InvalidPem::Several`].
pub fn certificate_from(bytes: &[u8]) -> Result<Vec<u8>, InvalidPem> {
    let mut found = certificates_from(bytes)?;
    found.sort_unstable();
    found.dedup();
    match found.pop() {
        Some(first) if found.is_empty() => Ok(first),
        Some(_) => Err(InvalidPem::Several(found.len() + 1)),
        None => Err(InvalidPem::NoCertificate),
    }
}

/// Parses exactly one revocation list from PEM or DER.
///
/// # Errors
/// As [`certificates_from`]; [`InvalidPem::SeveralLists`].
pub fn crl_from(bytes: &[u8]) -> Result<Vec<u8>, InvalidPem> {
    let mut found = read(bytes, &REVOCATION_LIST_LABELS, InvalidPem::NoRevocationList)?;
    found.dedup();
    if found.len() > 1 {
        return Err(InvalidPem::SeveralLists(found.len()));
    }
    found.into_iter().next().ok_or(InvalidPem::NoRevocationList)
}

fn read(bytes: &[u8], labels: &[&str], not_found: InvalidPem) -> Result<Vec<Vec<u8>>, InvalidPem> {
    if is_der(bytes) {
        return Ok(vec![check_der(bytes)?]);
    }
    // The text around a PEM section may be in any encoding, so fall back to lossy decoding.
    let text =
        crate::text::decode(bytes).unwrap_or_else(|_| String::from_utf8_lossy(bytes).into_owned());
    let sections = sections(&text)?;
    let matching = sections
        .iter()
        .filter(|section| labels.contains(&section.label));
    let found: Vec<_> = matching
        .map(|section| section.der())
        .collect::<Result<_, _>>()?;
    if !found.is_empty() {
        return Ok(found);
    }
    let has_label = |part: &str| sections.iter().any(|section| section.label.contains(part));
    if has_label("PKCS7") {
        Err(InvalidPem::Bundle)
    } else if has_label("PRIVATE KEY") {
        Err(InvalidPem::PrivateKey)
    } else if let Some(der) = decode_base64(&text).filter(|der| is_der(der)) {
        Ok(vec![check_der(&der)?])
    } else {
        Err(not_found)
    }
}

/// The text between a `BEGIN` and its `END`.
struct Section<'t> {
    label: &'t str,
    body: &'t str,
}

impl Section<'_> {
    fn der(&self) -> Result<Vec<u8>, InvalidPem> {
        let der = decode_base64(self.body).ok_or(InvalidPem::Damaged)?;
        // Drop the trailing data of a `TRUSTED CERTIFICATE`.
        let (remaining, _) = Any::from_der(&der).map_err(|_| InvalidPem::Damaged)?;
        Ok(der[..der.len() - remaining.len()].to_vec())
    }
}

/// Splits PEM into sections regardless of line breaks: configuration files indent lines, and environment variables join
/// them.
fn sections(text: &str) -> Result<Vec<Section<'_>>, InvalidPem> {
    let mut found = Vec::new();
    let mut rest = text;
    while let Some((_, after_begin)) = rest.split_once("-----BEGIN ") {
        let (label, remaining) = after_begin.split_once("-----").ok_or(InvalidPem::Damaged)?;
        let end = format!("-----END {label}-----");
        let (body, remaining) = remaining.split_once(&end).ok_or(InvalidPem::Damaged)?;
        found.push(Section { label, body });
        rest = remaining;
    }
    Ok(found)
}

/// Decodes base64, ignoring whitespace and the literal `\n` that some programs write.
fn decode_base64(text: &str) -> Option<Vec<u8>> {
    let text = text.replace("\\r", "").replace("\\n", "");
    let digits: String = text
        .chars()
        .filter(|char| !char.is_whitespace() && !char.is_control())
        .collect();
    STANDARD.decode(digits).ok()
}

/// Detects DER by its leading SEQUENCE with a multi-byte length, which no text starts with.
fn is_der(bytes: &[u8]) -> bool {
    matches!(bytes, [0x30, 0x80..=0x84, ..])
}

/// Refuses DER keys, key stores and bundles. Their first element is a version or an OID, whereas that of a certificate
/// or revocation list is a SEQUENCE.
fn check_der(der: &[u8]) -> Result<Vec<u8>, InvalidPem> {
    match Any::from_der(der).map(|(_, whole)| whole.data) {
        Ok([2, 1, 3, ..]) => Err(InvalidPem::KeyStore),
        Ok([2, 1, 0 | 1, ..]) => Err(InvalidPem::PrivateKey),
        Ok([6, ..]) => Err(InvalidPem::Bundle),
        _ => Ok(der.to_vec()),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::older::element;
    use super::super::testing;
    use super::*;

    #[test]
    fn certificates_are_parsed_from_pem_and_der() {
        let ca = testing::Ca::new("root");
        assert_eq!(certificates_from(ca.der()).unwrap(), [ca.der()]);
        let two = format!("two of them\n{}{}", ca.pem(), ca.pem());
        assert_eq!(certificates_from(two.as_bytes()).unwrap().len(), 2);
        for nothing in ["", "text", "AAAA"] {
            let result = certificates_from(nothing.as_bytes());
            assert_eq!(result, Err(InvalidPem::NoCertificate), "{nothing}");
        }
    }

    #[test]
    fn pem_is_parsed_regardless_of_encoding_and_line_breaks() {
        let ca = testing::Ca::new("root");
        let pem = ca.pem().replace('\r', "");
        let utf16: Vec<u8> = format!("\u{feff}{pem}")
            .encode_utf16()
            .flat_map(u16::to_le_bytes)
            .collect();
        let base64 = pem.lines().filter(|line| !line.contains("-----"));
        let saved = [
            format!("\u{feff}{pem}").into_bytes(),
            utf16,
            pem.replace('\n', "\r\n").into_bytes(),
            pem.replace('\n', "\r").into_bytes(),
            pem.replace('\n', "\n    ").into_bytes(),
            pem.replace('\n', " ").into_bytes(),
            pem.replace('\n', "\\n").into_bytes(),
            pem.trim_end().as_bytes().to_vec(),
            pem.replace("CERTIFICATE", "TRUSTED CERTIFICATE")
                .into_bytes(),
            [
                b"friendlyName: M\xfcller\n".as_slice(),
                pem.as_bytes(),
                b"\nend\n",
            ]
            .concat(),
            base64.collect::<Vec<_>>().join("\n").into_bytes(),
        ];
        for bytes in saved {
            let input = String::from_utf8_lossy(&bytes);
            assert_eq!(
                certificates_from(&bytes).as_deref(),
                Ok([ca.der().to_vec()].as_slice()),
                "{input}"
            );
        }
    }

    #[test]
    fn certificate_from_requires_one_distinct_certificate() {
        let first = testing::Ca::new("one");
        let other = testing::Ca::new("other");
        let twice = first.pem() + &first.pem();
        assert_eq!(
            certificate_from(twice.as_bytes()).as_deref(),
            Ok(first.der())
        );
        let both = first.pem() + &other.pem();
        let result = certificate_from(both.as_bytes());
        assert_eq!(result, Err(InvalidPem::Several(2)));
    }

    #[test]
    fn two_different_revocation_lists_are_rejected() {
        // Only the PEM label matters here.
        let list = |name: &str| {
            testing::Ca::new(name)
                .pem()
                .replace("CERTIFICATE", "X509 CRL")
        };
        let old = list("old");
        let new = list("new");
        assert!(crl_from(old.repeat(2).as_bytes()).is_ok());
        let both = old + &new;
        assert_eq!(crl_from(both.as_bytes()), Err(InvalidPem::SeveralLists(2)));
    }

    #[test]
    fn other_file_types_have_specific_errors() {
        let pem = testing::Ca::new("root").pem();
        let truncated = &pem[..pem.len() / 2];
        let key_store = element(0x30, &[[2, 1, 3].as_slice(), &[0; 200]].concat());
        for (bytes, expected) in [
            (truncated.as_bytes(), InvalidPem::Damaged),
            (
                b"-----BEGIN CERTIFICATE-----\n=\n-----END CERTIFICATE-----",
                InvalidPem::Damaged,
            ),
            (
                b"-----BEGIN EC PRIVATE KEY-----\nAAAA\n-----END EC PRIVATE KEY-----",
                InvalidPem::PrivateKey,
            ),
            (
                b"-----BEGIN PKCS7-----\nAAAA\n-----END PKCS7-----",
                InvalidPem::Bundle,
            ),
            (&key_store, InvalidPem::KeyStore),
        ] {
            let input = String::from_utf8_lossy(bytes);
            assert_eq!(certificates_from(bytes), Err(expected), "{input}");
        }
    }

    #[test]
    fn crl_from_accepts_pem_and_der_lists_but_not_certificates() {
        let ca = testing::Ca::new("root");
        assert_eq!(
            crl_from(ca.pem().as_bytes()),
            Err(InvalidPem::NoRevocationList)
        );
        let list = ca.crl(1, &[7], testing::NOW);
        assert_eq!(crl_from(&list), Ok(list.clone()));
        let lines = STANDARD.encode(&list);
        let pem = format!("-----BEGIN X509 CRL-----\r\n{lines}\r\n-----END X509 CRL-----");
        assert_eq!(crl_from(pem.as_bytes()), Ok(list));
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_never_panic(bytes: Vec<u8>) {
            let _ = certificates_from(&bytes);
            let _ = crl_from(&bytes);
        }
    }
}
