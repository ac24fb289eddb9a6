//! The certificates of an enrollment, stored either in full or as their `info` only.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bincode::{Decode, Encode};
use roost_admin::provisioning as api;
use roost_model::text::is_blank;
use roost_model::x509::{certificate_version, certificates_from, thumbprints};
use roost_model::{CertificateFacts, Timestamp, tidy_thumbprint};

use crate::error::Error;
use crate::id::excerpt;

const MAX_CERTIFICATE_BYTES: usize = 16 * 1024;
const MAX_INFO_FIELD_BYTES: usize = 1024;
const SHA256_DIGITS: usize = 64;
/// The X.509 version that is reported for a certificate of which only the `info` is stored.
const DEFAULT_VERSION: u32 = 3;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Certificate {
    pub(crate) der: Vec<u8>,
    pub(crate) facts: CertificateFacts,
}

/// A certificate as the service API describes it. Only `sha256` authenticates a device.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct CertificateRecord {
    pub(super) full: Option<Certificate>,
    /// The SHA-256 thumbprint, in uppercase hexadecimal.
    pub(super) sha256: String,
    sha1: String,
    subject: String,
    issuer: String,
    serial: String,
    not_before: Timestamp,
    not_after: Timestamp,
}

impl From<&Certificate> for CertificateRecord {
    fn from(certificate: &Certificate) -> Self {
        let [sha1, sha256] = thumbprints(&certificate.der);
        let facts = &certificate.facts;
        Self {
            full: Some(certificate.clone()),
            sha256,
            sha1,
            subject: facts.subject.clone(),
            issuer: facts.issuer.clone(),
            serial: facts.serial.clone(),
            not_before: facts.not_before,
            not_after: facts.not_after,
        }
    }
}

impl CertificateRecord {
    /// Parses the one or two certificates in `field`. A certificate that has only `info` is taken from `known`, if it
    /// is there.
    pub(super) fn parse_pair(
        field: &str,
        pair: api::CertificatePair,
        known: &[Self],
    ) -> Result<Vec<Self>, Error> {
        let mut list = Vec::new();
        for (name, entry) in [("primary", pair.primary), ("secondary", pair.secondary)] {
            let entry = entry.unwrap_or_default();
            let info = entry.info.unwrap_or_default();
            if let Some(text) = entry.certificate.filter(|text| !text.is_empty()) {
                let field = format!("{field}.{name}.certificate");
                let full = decode(&text).map_err(|problem| Error::field(&field, problem))?;
                list.push(Self::from(&full));
            } else if info != api::CertificateInfo::default() {
                list.push(Self::from_info(
                    &format!("{field}.{name}.info"),
                    info,
                    known,
                )?);
            }
        }
        if list.is_empty() {
            return Err(Error::field(field, "primary.certificate is missing"));
        }
        Ok(list)
    }

    fn from_info(field: &str, info: api::CertificateInfo, known: &[Self]) -> Result<Self, Error> {
        let invalid = |name: &str, value: &str, required: &str| {
            let problem = format!("{:?} must {required}", excerpt(value));
            Error::field(&format!("{field}.{name}"), problem)
        };
        let input = info.sha256_thumbprint.unwrap_or_default();
        let sha256 = tidy_thumbprint(&input)
            .ok()
            .filter(|digits| digits.len() == SHA256_DIGITS);
        let sha256 = sha256.ok_or_else(|| {
            invalid(
                "sha256Thumbprint",
                &input,
                "be a SHA-256 of 64 hexadecimal digits",
            )
        })?;
        if let Some(found) = known.iter().find(|entry| entry.sha256 == sha256) {
            return Ok(found.clone());
        }
        let text = |name: &str, value: Option<String>| -> Result<String, Error> {
            let value = value.unwrap_or_default();
            if value.len() > MAX_INFO_FIELD_BYTES {
                let required = format!("have at most {MAX_INFO_FIELD_BYTES} bytes");
                return Err(invalid(name, &value, &required));
            }
            Ok(value)
        };
        let time = |name: &str, value: Option<String>| match value {
            None => Ok(Timestamp::NEVER),
            Some(value) => Timestamp::parse_iso(&value)
                .map_err(|_| invalid(name, &value, "be an ISO 8601 time from 1970 on")),
        };
        Ok(Self {
            full: None,
            sha256,
            sha1: text("sha1Thumbprint", info.sha1_thumbprint)?,
            subject: text("subjectName", info.subject_name)?,
            issuer: text("issuerName", info.issuer_name)?,
            serial: text("serialNumber", info.serial_number)?,
            not_before: time("notBeforeUtc", info.not_before_utc)?,
            not_after: time("notAfterUtc", info.not_after_utc)?,
        })
    }

    /// Returns the X.509 version.
    pub(super) fn version(&self) -> u32 {
        let full = self.full.as_ref();
        full.and_then(|full| certificate_version(&full.der))
            .unwrap_or(DEFAULT_VERSION)
    }

    /// Returns the certificate's service API document. The SDKs require every field of `info`, so unknown ones are
    /// empty, not absent.
    pub(super) fn show(&self, with_certificate: bool) -> api::EnrolledCertificate {
        let full = self.full.as_ref().filter(|_| with_certificate);
        api::EnrolledCertificate {
            certificate: full.map(|full| STANDARD.encode(&full.der)),
            info: Some(api::CertificateInfo {
                subject_name: Some(self.subject.clone()),
                sha1_thumbprint: Some(self.sha1.clone()),
                sha256_thumbprint: Some(self.sha256.clone()),
                issuer_name: Some(self.issuer.clone()),
                not_before_utc: Some(self.not_before.to_iso()),
                not_after_utc: Some(self.not_after.to_iso()),
                serial_number: Some(self.serial.clone()),
            }),
        }
    }
}

/// Returns the first certificate of PEM text, of DER in base64, or of PEM in base64.
fn decode(text: &str) -> Result<Certificate, String> {
    let from_base64 = || {
        let bytes = STANDARD.decode(text.replace(is_blank, "")).ok()?;
        certificates_from(&bytes).ok()
    };
    let found = certificates_from(text.as_bytes());
    let found = found.or_else(|error| from_base64().ok_or_else(|| error.to_string()))?;
    let der = found.into_iter().next().unwrap_or_default();
    if der.len() > MAX_CERTIFICATE_BYTES {
        return Err(format!("must have at most {MAX_CERTIFICATE_BYTES} bytes"));
    }
    let facts = CertificateFacts::read(&der).map_err(|error| error.to_string())?;
    Ok(Certificate { der, facts })
}
