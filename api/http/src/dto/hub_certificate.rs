//! The documents of `/admin/hub/certificate`.

use roost_edge::CertificateSummary;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A server certificate with its key.
#[derive(Deserialize, ToSchema)]
#[schema(as = NewHubCertificate)]
pub(crate) struct HubCertificateRequest {
    /// The chain, PEM.
    pub(crate) certificate: Option<String>,
    /// The private key, PEM, without a passphrase.
    pub(crate) key: Option<String>,
}

/// A hub's own server certificate.
#[derive(Debug, Serialize, ToSchema)]
#[schema(as = HubCertificate)]
#[serde(rename_all = "camelCase")]
pub(crate) struct HubCertificateDocument {
    /// Its DNS names.
    names: Vec<String>,
    #[schema(format = DateTime)]
    not_after: String,
}

impl From<CertificateSummary> for HubCertificateDocument {
    fn from(summary: CertificateSummary) -> Self {
        HubCertificateDocument {
            names: summary.names,
            not_after: summary.not_after.to_string(),
        }
    }
}
