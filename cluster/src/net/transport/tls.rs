//! Mutual TLS 1.3 between nodes.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use bincode::{Decode, Encode};
use roost_model::x509::{describe_pem_error, tls_provider};
use roost_model::{CertificateFacts, NodeId};
use rustls_pki_types::pem::PemObject as _;
use rustls_pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use serde::{Deserialize, Serialize};
use tokio_rustls::rustls::client::Resumption;
use tokio_rustls::rustls::crypto::CryptoProvider;
use tokio_rustls::rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use tokio_rustls::rustls::version::TLS13;
use tokio_rustls::rustls::{CertificateError, ClientConfig, Error, RootCertStore, ServerConfig};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::TransportError;
use super::failure::describe_certificate_error;
use crate::clock::{Clock as _, SystemClock};
use crate::metrics;

/// The PEM files that a node authenticates with.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CertificatePaths {
    /// The cluster's certificate authority; only certificates that it signed are accepted.
    pub ca: PathBuf,
    /// The node's certificate, then any intermediate ones. Carries the DNS name
    /// `node-{id}.roost.internal` and may be used as client and as server.
    pub certificate: PathBuf,
    /// The certificate's private key.
    pub key: PathBuf,
}

/// A node's TLS side: one certificate, used in both roles.
pub(super) struct NodeTls {
    pub(super) connector: TlsConnector,
    pub(super) acceptor: TlsAcceptor,
    pub(super) certificates: LinkCertificates,
    /// The files' modification times just before they were read.
    pub(super) mtimes: [Option<SystemTime>; 3],
}

/// The certificate chain that a node presents, and the CAs that it trusts, in DER.
#[derive(Debug, Clone, Encode, Decode)]
pub struct LinkCertificates {
    pub(super) chain: Vec<Vec<u8>>,
    pub(super) authorities: Vec<Vec<u8>>,
}

/// The DNS name that a node's certificate must carry.
pub(super) fn server_name(node: NodeId) -> Result<ServerName<'static>, TransportError> {
    let name = format!("node-{}.roost.internal", node.0);
    ServerName::try_from(name.clone()).map_err(|_| TransportError::Unresolved(name))
}

/// Whether a certificate names the node. Its chain was verified in the TLS handshake.
pub(super) fn is_valid_for(certificate: &CertificateDer<'_>, node: NodeId) -> bool {
    let Ok(name) = server_name(node) else {
        return false;
    };
    webpki::EndEntityCert::try_from(certificate)
        .and_then(|certificate| certificate.verify_is_valid_for_subject_name(&name))
        .is_ok()
}

// === impl CertificatePaths ===

impl CertificatePaths {
    pub(super) fn mtimes(&self) -> [Option<SystemTime>; 3] {
        [&self.ca, &self.certificate, &self.key].map(|path| path.metadata().ok()?.modified().ok())
    }
}

// === impl LinkCertificates ===

impl LinkCertificates {
    /// Reads the files, and checks that the key fits the certificate. Blocks.
    pub(crate) fn read(paths: &CertificatePaths) -> Result<Self, TransportError> {
        Ok(NodeTls::read(paths)?.certificates)
    }

    /// Checks that a node with these CAs would accept a new link from `peer`, which has the certificates `presented`.
    pub(crate) fn verify(&self, peer: NodeId, presented: &Self) -> Result<(), String> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(self.authorities.iter().cloned().map(CertificateDer::from));
        let provider = Arc::new(tls_provider());
        let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider)
            .build()
            .map_err(|error| error.to_string())?;
        let chain = Vec::from_iter(presented.chain.iter().cloned().map(CertificateDer::from));
        let (leaf, intermediates) = chain.split_first().ok_or("there is no certificate")?;
        let reason = match verifier.verify_client_cert(leaf, intermediates, UnixTime::now()) {
            Ok(_) if is_valid_for(leaf, peer) => return Ok(()),
            Ok(_) => CertificateError::NotValidForName,
            // The issuer only has the name of a trusted CA.
            Err(Error::InvalidCertificate(CertificateError::BadSignature)) => {
                CertificateError::UnknownIssuer
            }
            Err(Error::InvalidCertificate(reason)) => reason,
            Err(error) => return Err(error.to_string()),
        };
        Err(describe_certificate_error(&reason, "the").unwrap_or_else(|| format!("{reason:?}")))
    }
}

// === impl NodeTls ===

impl NodeTls {
    /// Reads the files, and checks that the key fits the certificate. Blocks.
    pub(super) fn read(paths: &CertificatePaths) -> Result<NodeTls, TransportError> {
        let mtimes = paths.mtimes();
        let provider = Arc::new(tls_provider());
        let authorities = certificates(&paths.ca)?;
        let roots = Arc::new(roots(&authorities, &paths.ca)?);
        let chain = certificates(&paths.certificate)?;
        let certificates = LinkCertificates {
            chain: chain.iter().map(|der| der.to_vec()).collect(),
            authorities: authorities.iter().map(|der| der.to_vec()).collect(),
        };
        let key = read_key(&paths.key)?;
        let server = server(&provider, &roots, chain.clone(), key.clone_key(), paths)?;
        let client = client(&provider, &roots, chain, key, paths)?;
        Ok(NodeTls {
            connector: TlsConnector::from(Arc::new(client)),
            acceptor: TlsAcceptor::from(Arc::new(server)),
            certificates,
            mtimes,
        })
    }

    /// Logs and exports the certificate's expiry, and fails if it is not valid yet. Expiry only affects new links.
    pub(super) fn check_validity(&self, paths: &CertificatePaths) -> Result<(), TransportError> {
        let own = self
            .certificates
            .chain
            .first()
            .map_or(&[][..], Vec::as_slice);
        let facts = CertificateFacts::read(own).map_err(file_error(&paths.certificate))?;
        let now = SystemClock.now();
        if now < facts.not_before {
            let reason = format!(
                "it is valid from {} on, and this machine's clock says {now}: set the clock, for example by NTP",
                facts.not_before
            );
            return Err(file_error(&paths.certificate)(reason));
        }
        metrics::certificate_not_after(facts.not_after);
        if now > facts.not_after {
            tracing::error!(
                not_after = %facts.not_after, %now,
                "the certificate for links to other nodes has expired by this machine's clock, and they refuse it: \
                     reissue it, or set the clock"
            );
        }
        tracing::info!(
            subject = facts.subject,
            serial = facts.serial,
            not_after = %facts.not_after,
            "the certificate for links to other nodes"
        );
        Ok(())
    }
}

fn server(
    provider: &Arc<CryptoProvider>,
    roots: &Arc<RootCertStore>,
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
    paths: &CertificatePaths,
) -> Result<ServerConfig, TransportError> {
    let verifier = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone())
        .build()
        .map_err(file_error(&paths.ca))?;
    let mut config = ServerConfig::builder_with_provider(provider.clone())
        .with_protocol_versions(&[&TLS13])
        .map_err(file_error(&paths.certificate))?
        .with_client_cert_verifier(verifier)
        .with_single_cert(chain, key)
        .map_err(file_error(&paths.certificate))?;
    // Links live for days; a resumed session would skip the check of the peer's certificate.
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Ok(config)
}

fn client(
    provider: &Arc<CryptoProvider>,
    roots: &Arc<RootCertStore>,
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
    paths: &CertificatePaths,
) -> Result<ClientConfig, TransportError> {
    let mut config = ClientConfig::builder_with_provider(provider.clone())
        .with_protocol_versions(&[&TLS13])
        .map_err(file_error(&paths.certificate))?
        .with_root_certificates(roots.clone())
        .with_client_auth_cert(chain, key)
        .map_err(file_error(&paths.certificate))?;
    config.resumption = Resumption::disabled();
    Ok(config)
}

fn roots(
    authorities: &[CertificateDer<'static>],
    path: &Path,
) -> Result<RootCertStore, TransportError> {
    let mut roots = RootCertStore::empty();
    for certificate in authorities {
        roots.add(certificate.clone()).map_err(file_error(path))?;
    }
    Ok(roots)
}

/// Reads the certificates in a PEM file. Fails if there are none.
fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, TransportError> {
    let found: Vec<_> = CertificateDer::pem_slice_iter(read_text(path)?.as_bytes())
        .collect::<Result<_, _>>()
        .map_err(|error| describe_pem_error(&error))
        .map_err(file_error(path))?;
    if found.is_empty() {
        return Err(file_error(path)("no certificate in the file"));
    }
    Ok(found)
}

fn read_key(path: &Path) -> Result<PrivateKeyDer<'static>, TransportError> {
    let key = PrivateKeyDer::from_pem_slice(read_text(path)?.as_bytes());
    key.map_err(|error| describe_pem_error(&error))
        .map_err(file_error(path))
}

fn read_text(path: &Path) -> Result<String, TransportError> {
    let bytes = std::fs::read(path).map_err(file_error(path))?;
    roost_model::text::decode(&bytes).map_err(file_error(path))
}

pub(super) fn file_error<E: ToString>(path: &Path) -> impl Fn(E) -> TransportError + '_ {
    move |error| TransportError::Certificate {
        path: path.display().to_string(),
        reason: error.to_string(),
    }
}
