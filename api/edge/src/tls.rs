//! Server and client certificates of the listeners.
//!
//! ```text
//!  files ──► Identity (certificate and key) ──► ServerTls ──► every listener's handshakes: the first
//!              ▲ read again on SIGHUP, and           identity that the client supports
//!                when a file has changed
//!  meta state ──► HubIdentities ──► ServerTls: a hub's own identity comes first if SNI names the hub
//!  a revocation list in the certificate's file ──► served by plain HTTP, at the URL that the certificate names
//!  client's certificate ──► PossessionVerifier: its key signed this handshake, nothing more
//!                               └─► Credential::Certificate ──► the device's leader decides
//! ```

mod distribution_point;
mod failure;
mod hubs;
mod identity;
mod key;
mod possession;
mod reload;
mod revocation_list;
mod sessions;
mod suite;

use std::path::PathBuf;
use std::sync::Arc;

use rustls::ServerConfig;
use serde::{Deserialize, Serialize};

pub use self::hubs::CertificateSummary;
pub(crate) use self::hubs::HubIdentity;
pub use self::identity::TlsError;
pub use self::key::{InvalidKey, private_key_from};
pub use self::reload::ServerTls;
pub use self::suite::TlsSuite;
use possession::PossessionVerifier;
use sessions::BoundedSessionCache;

/// The `[tls]` table: the certificates of the client-facing listeners.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TlsSettings {
    /// Certificate chain, PEM, the server's own first. Its names must cover every host that clients connect to.
    pub certificate: PathBuf,
    /// Private key, PEM.
    pub key: PathBuf,
    /// More certificates for clients that do not support the first, such as an RSA one next to an ECDSA one. Each
    /// client gets the first that it supports.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub additional: Vec<CertificateFiles>,
}

/// An additional server certificate.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CertificateFiles {
    /// See [`TlsSettings::certificate`].
    pub certificate: PathBuf,
    /// See [`TlsSettings::key`].
    pub key: PathBuf,
    /// Whether the files may be missing. They are loaded once they exist.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub optional: bool,
}

impl TlsSettings {
    /// Loads the files.
    ///
    /// # Errors
    /// [`TlsError`] naming the file.
    pub fn load(&self) -> Result<ServerTls, TlsError> {
        ServerTls::load(self.clone())
    }

    /// Returns the files of all certificates, in order of preference.
    fn files(&self) -> impl Iterator<Item = CertificateFiles> {
        let first = CertificateFiles {
            certificate: self.certificate.clone(),
            key: self.key.clone(),
            optional: false,
        };
        std::iter::once(first).chain(self.additional.iter().cloned())
    }
}

/// Builds the server config. Client certificates are optional. TLS 1.2 stays on, as the Python device SDK needs it.
fn server_config(
    certificates: Arc<dyn rustls::server::ResolvesServerCert>,
    versions: &[&'static rustls::SupportedProtocolVersion],
) -> Result<Arc<ServerConfig>, rustls::Error> {
    let mut config =
        ServerConfig::builder_with_provider(Arc::new(roost_model::x509::tls_provider()))
            .with_protocol_versions(versions)?
            .with_client_cert_verifier(Arc::new(PossessionVerifier::new()))
            .with_cert_resolver(certificates);
    config.session_storage = Arc::new(BoundedSessionCache::new());
    config.ticketer = rustls::crypto::ring::Ticketer::new()?;
    config.send_tls13_tickets = 1;
    Ok(Arc::new(config))
}
