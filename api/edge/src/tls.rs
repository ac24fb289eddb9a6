//! The certificates that clients see, and those that they show.
//!
//! ```text
//!  files ──► Identity (certificate and key) ──► ServerTls ──► every listener's handshakes: the first
//!              ▲ read again on SIGHUP, and           identity that the client can read
//!                when a file has changed
//!  meta state ──► HubIdentities ──► ServerTls: a hub's own identity comes first if SNI names the hub
//!  client's certificate ──► PossessionVerifier: its key signed this handshake, nothing more
//!                               └─► Credential::Certificate ──► the device's leader decides
//! ```

mod failure;
mod hubs;
mod identity;
mod key;
mod possession;
mod reload;
mod sessions;

use std::path::PathBuf;
use std::sync::Arc;

use rustls::ServerConfig;
use serde::{Deserialize, Serialize};

pub use self::hubs::CertificateSummary;
pub(crate) use self::hubs::HubIdentity;
pub use self::identity::TlsError;
pub use self::key::{InvalidKey, private_key_from};
pub use self::reload::ServerTls;
use possession::PossessionVerifier;
use sessions::ShortSessions;

/// The `[tls]` table: what the client-facing listeners present.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TlsSettings {
    /// Certificate chain, PEM, the server's own first. Its names must cover what clients dial.
    pub certificate: PathBuf,
    /// Private key, PEM.
    pub key: PathBuf,
    /// Further certificates for clients that cannot read the first one: one with an RSA key beside one with
    /// an ECDSA key. A client is shown the first that it can read.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub additional: Vec<CertificateFiles>,
}

/// [`TlsSettings`] with one certificate. Programs of release 0.1 write it as a literal, so it never gains a field.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TlsConfig {
    /// See [`TlsSettings::certificate`].
    pub certificate: PathBuf,
    /// See [`TlsSettings::key`].
    pub key: PathBuf,
}

/// A certificate beside the first one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CertificateFiles {
    /// As for the first.
    pub certificate: PathBuf,
    /// As for the first.
    pub key: PathBuf,
    /// Whether the files may come later: they are used as soon as they are there.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub optional: bool,
}

// === impl TlsConfig ===

impl TlsConfig {
    /// Loads the files.
    ///
    /// # Errors
    /// [`TlsError`] naming the file.
    pub fn load(&self) -> Result<ServerTls, TlsError> {
        ServerTls::load(self.clone().into())
    }
}

impl From<TlsConfig> for TlsSettings {
    fn from(TlsConfig { certificate, key }: TlsConfig) -> Self {
        Self {
            certificate,
            key,
            additional: Vec::new(),
        }
    }
}

// === impl TlsSettings ===

impl TlsSettings {
    /// Loads the files.
    ///
    /// # Errors
    /// [`TlsError`] naming the file.
    pub fn load(&self) -> Result<ServerTls, TlsError> {
        ServerTls::load(self.clone())
    }

    /// All certificates, the first one first.
    fn files(&self) -> impl Iterator<Item = CertificateFiles> {
        let first = CertificateFiles {
            certificate: self.certificate.clone(),
            key: self.key.clone(),
            optional: false,
        };
        std::iter::once(first).chain(self.additional.iter().cloned())
    }
}

/// TLS 1.2 stays on: the Python device SDK speaks nothing newer. A client certificate is asked for and
/// not demanded.
fn server_config(
    certificates: Arc<dyn rustls::server::ResolvesServerCert>,
) -> Result<Arc<ServerConfig>, rustls::Error> {
    let mut config = ServerConfig::builder()
        .with_client_cert_verifier(Arc::new(PossessionVerifier::new()))
        .with_cert_resolver(certificates);
    config.session_storage = Arc::new(ShortSessions::new());
    config.ticketer = rustls::crypto::ring::Ticketer::new()?;
    config.send_tls13_tickets = 1;
    Ok(Arc::new(config))
}
