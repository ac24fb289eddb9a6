//! The credentials of an enrollment.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// How the devices of an enrollment authenticate.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Attestation {
    /// `symmetricKey` or `x509`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(rename = "type")]
    pub kind: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub symmetric_key: Option<SymmetricKeyAttestation>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub x509: Option<X509Attestation>,
}

/// Keys of 16 to 64 bytes, in base64. An absent key is kept, or generated for a new enrollment.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct SymmetricKeyAttestation {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub primary_key: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secondary_key: Option<String>,
}

/// Certificates. Exactly one of the fields is given.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct X509Attestation {
    /// The device's own certificates, for an individual enrollment.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_certificates: Option<CertificatePair>,
    /// Root or intermediate certificates, for a group.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub signing_certificates: Option<CertificatePair>,
    /// Names of the hub's CAs, for a group.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ca_references: Option<CaReferences>,
}

/// Two certificates, either of which is valid.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct CertificatePair {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub primary: Option<EnrolledCertificate>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secondary: Option<EnrolledCertificate>,
}

/// A certificate of an enrollment. With `info` alone, a request keeps the certificate of that thumbprint. An individual
/// enrollment needs only `info.sha256Thumbprint`, and so does a group whose certificate is a CA of the hub.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct EnrolledCertificate {
    /// PEM, DER in base64, or PEM in base64.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificate: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub info: Option<CertificateInfo>,
}

/// The fields of a certificate. Responses also have `version`, the X.509 version as a number.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct CertificateInfo {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub subject_name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sha1_thumbprint: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sha256_thumbprint: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub issuer_name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub not_before_utc: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub not_after_utc: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub serial_number: Option<String>,
}

/// Two names of the hub's CAs, either of which is valid.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct CaReferences {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub primary: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secondary: Option<String>,
}

impl std::fmt::Debug for SymmetricKeyAttestation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("SymmetricKeyAttestation(redacted)")
    }
}
