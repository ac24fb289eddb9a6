//! TLS to an endpoint: its own authority or the machine's, and a client certificate if it has one.

use std::fmt::Debug;
use std::sync::{Arc, LazyLock};

use roost_model::routing::{Endpoint, Failure, FailureKind};
use rustls::{ClientConfig, RootCertStore};
use rustls_pki_types::pem::PemObject as _;
use rustls_pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsConnector;

use crate::dial::{Dialer, Server};
use crate::failure::misconfigured;

/// Read once, when the first endpoint needs them.
static MACHINE_ROOTS: LazyLock<Arc<RootCertStore>> = LazyLock::new(|| {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    Arc::new(roots)
});

/// A connection with or without TLS.
pub(crate) trait Stream: AsyncRead + AsyncWrite + Debug + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Debug + Send + Unpin> Stream for S {}

pub(crate) fn check(endpoint: &Endpoint) -> Result<(), String> {
    if endpoint.ca_certificate.is_none() && endpoint.client_certificate.is_none() {
        return Ok(());
    }
    let url = endpoint.url.as_deref().unwrap_or_default();
    let plain = ["http", "kafka", "mqtt", "amqp", "nats", "folder"];
    match url.split_once("://") {
        Some((scheme, _)) if plain.contains(&scheme) => Err(format!(
            "certificates have no use with {scheme}://, which has no TLS"
        )),
        _ => client_config(endpoint).map(drop),
    }
}

pub(crate) fn client_config(endpoint: &Endpoint) -> Result<ClientConfig, String> {
    let roots = match &endpoint.ca_certificate {
        None => Arc::clone(&MACHINE_ROOTS),
        Some(pem) => {
            let mut roots = RootCertStore::empty();
            for certificate in certificates("caCertificate", pem)? {
                roots
                    .add(certificate)
                    .map_err(|error| format!("caCertificate: {error}"))?;
            }
            Arc::new(roots)
        }
    };
    let builder =
        ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
            .with_safe_default_protocol_versions()
            .map_err(|error| error.to_string())?
            .with_root_certificates(roots);
    let (Some(chain), Some(key)) = (&endpoint.client_certificate, &endpoint.client_key) else {
        return Ok(builder.with_no_client_auth());
    };
    let key = PrivateKeyDer::from_pem_slice(key.expose().as_bytes());
    let key = key.map_err(|_| "clientKey holds no unencrypted private key in PEM")?;
    builder
        .with_client_auth_cert(certificates("clientCertificate", chain)?, key)
        .map_err(|error| format!("clientCertificate and clientKey: {error}"))
}

fn certificates(member: &str, pem: &str) -> Result<Vec<CertificateDer<'static>>, String> {
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem.as_bytes()).collect();
    let found = found.ok().filter(|found| !found.is_empty());
    found.ok_or_else(|| format!("{member} holds no certificate in PEM"))
}

/// Dials a server, with TLS if `is_secure`.
pub(crate) async fn open(
    dialer: &Dialer,
    server: &Server,
    is_secure: bool,
    endpoint: &Endpoint,
) -> Result<Box<dyn Stream>, Failure> {
    let stream = dialer.connect(server).await?;
    if !is_secure {
        return Ok(Box::new(stream));
    }
    let connector = TlsConnector::from(Arc::new(client_config(endpoint).map_err(misconfigured)?));
    let name = ServerName::try_from(server.host.clone())
        .map_err(|error| misconfigured(error.to_string()))?;
    match connector.connect(name, stream).await {
        Ok(stream) => Ok(Box::new(stream)),
        Err(error) => Err(Failure::new(
            FailureKind::Transient,
            format!("TLS with {server}: {error}"),
        )),
    }
}
