//! The documents of `/admin/certificates` and `/admin/hub/certificate`.

use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A CA that signs device certificates.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct CertificateAuthority {
    pub name: String,
    /// Whether possession of its key was proven. An unverified CA is not trusted.
    pub is_verified: bool,
    /// The common name that a proof of possession must carry; null if none was requested.
    pub verification_code: Option<String>,
    pub subject: String,
    pub issuer: String,
    pub serial_number: String,
    pub not_before: String,
    pub expiry: String,
    /// The certificate, DER in base64.
    pub certificate: String,
    pub revocation_list: Option<RevocationList>,
    pub created: String,
    pub updated: String,
    pub etag: String,
}

/// A CA's current revocation list.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RevocationList {
    /// The number of revoked certificates.
    pub entries: usize,
    pub this_update: String,
    pub next_update: Option<String>,
}

/// A hub's own server certificate.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct HubCertificate {
    /// Its DNS names.
    pub names: Vec<String>,
    #[schema(format = DateTime)]
    pub not_after: String,
}

/// A server certificate with its key.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
pub struct NewHubCertificate {
    /// The chain, PEM.
    pub certificate: Option<String>,
    /// The private key, PEM, without a passphrase.
    pub key: Option<String>,
}

impl fmt::Debug for NewHubCertificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NewHubCertificate").finish_non_exhaustive()
    }
}
