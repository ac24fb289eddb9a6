//! TLS for endpoints: a configured CA or the system's CAs, and an optional client certificate.

mod fixed_name;
mod given;

use std::fmt::Debug;
use std::sync::{Arc, LazyLock};

use roost_actors::sink::SinkError;
use roost_model::HubName;
use roost_model::routing::{Endpoint, FailureKind};
use roost_model::x509::{certificate_version, certificates_from, tls_client_builder, tls_provider};
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier;
use rustls::{ClientConfig, RootCertStore};
use rustls_pki_types::pem::PemObject as _;
use rustls_pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio_rustls::{Connect, TlsConnector};

use crate::dial::{Dialer, Server};
use crate::failure::{cause_of, describe};
use crate::invalid::{InvalidSetting, invalid};
use fixed_name::FixedName;
pub use given::TrustedCertificates;

/// The system's root certificates, loaded on first use.
static SYSTEM_ROOTS: LazyLock<Arc<RootCertStore>> = LazyLock::new(|| {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    Arc::new(roots)
});

/// A connection with or without TLS.
pub(crate) trait Stream: AsyncRead + AsyncWrite + Debug + Send + Sync + Unpin {}

impl<S: AsyncRead + AsyncWrite + Debug + Send + Sync + Unpin> Stream for S {}

/// An endpoint's trusted CAs and client certificate.
#[derive(Debug, Clone)]
pub(crate) struct Tls(Arc<ClientConfig>);

pub(crate) fn check(endpoint: &Endpoint) -> Result<(), InvalidSetting> {
    if endpoint.ca_certificate.is_none() && endpoint.client_certificate.is_none() {
        return Ok(());
    }
    let url = endpoint.url.as_deref().unwrap_or_default();
    let plaintext_schemes = ["http", "kafka", "mqtt", "amqp", "nats", "folder"];
    match url.split_once("://") {
        Some((scheme, _)) if plaintext_schemes.contains(&scheme) => Err(invalid(
            "url",
            format!("certificates cannot be used with {scheme}://, which has no TLS"),
        )),
        _ => Tls::parse(endpoint).map(drop),
    }
}

impl Tls {
    pub(crate) fn parse(endpoint: &Endpoint) -> Result<Self, InvalidSetting> {
        let builder = tls_client_builder();
        let builder = match &endpoint.ca_certificate {
            None => builder.with_root_certificates(Arc::clone(&SYSTEM_ROOTS)),
            Some(pem) => {
                let trusted = certificates("caCertificate", pem)?;
                // The verifier would skip a malformed certificate.
                for certificate in &trusted {
                    let parsed = RootCertStore::empty().add(certificate.clone());
                    parsed.map_err(|error| invalid("caCertificate", error))?;
                }
                let verifier = TrustedCertificates::new(trusted)
                    .map_err(|error| invalid("caCertificate", error))?;
                builder
                    .dangerous()
                    .with_custom_certificate_verifier(Arc::new(verifier))
            }
        };
        let (Some(chain), Some(key)) = (&endpoint.client_certificate, &endpoint.client_key) else {
            return Ok(Self(Arc::new(builder.with_no_client_auth())));
        };
        let chain = certificates("clientCertificate", chain)?;
        if let Some(version @ ..3) = certificate_version(&chain[0]) {
            let requirement = format!(
                "it has X.509 version {version}, but version 3 is required: sign it with an extension, \
                 as in `openssl x509 -req … -extfile <(echo extendedKeyUsage=clientAuth)`"
            );
            return Err(invalid("clientCertificate", requirement));
        }
        let key = PrivateKeyDer::from_pem_slice(key.expose().as_bytes());
        let key =
            key.map_err(|_| invalid("clientKey", "expected an unencrypted private key in PEM"))?;
        let config = builder.with_client_auth_cert(chain, key);
        let config = config.map_err(|error| invalid("clientCertificate and clientKey", error))?;
        Ok(Self(Arc::new(config)))
    }

    /// Returns settings that accept only a certificate for `hub`, whichever host is dialed. `ca` replaces the system's
    /// CAs.
    pub(crate) fn for_hub(hub: &HubName, ca: Option<&str>) -> Result<Self, String> {
        let name = ServerName::try_from(hub.to_string())
            .map_err(|error| format!("no certificate can be valid for {hub}: {error}"))?;
        let provider = Arc::new(tls_provider());
        let verifier: Arc<dyn ServerCertVerifier> = match ca {
            Some(pem) => {
                let unusable = |reason: String| format!("cannot use the CA: {reason}");
                let trusted = certificates_from(pem.as_bytes());
                let trusted = trusted.map_err(|error| unusable(error.to_string()))?;
                let trusted = trusted.into_iter().map(CertificateDer::from).collect();
                let verifier = TrustedCertificates::new(trusted);
                Arc::new(verifier.map_err(|error| unusable(error.to_string()))?)
            }
            None => {
                let roots = Arc::clone(&SYSTEM_ROOTS);
                let verifier: Arc<WebPkiServerVerifier> =
                    WebPkiServerVerifier::builder_with_provider(roots, Arc::clone(&provider))
                        .build()
                        .map_err(|error| format!("cannot use the system's CAs: {error}"))?;
                verifier
            }
        };
        // SNI cannot carry an IP address (RFC 6066, section 3).
        let has_sni = matches!(name, ServerName::DnsName(_));
        let mut config = tls_client_builder()
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(FixedName { name, verifier }))
            .with_no_client_auth();
        config.enable_sni = has_sni;
        Ok(Self(Arc::new(config)))
    }

    /// Parses the TLS settings if `is_secure`.
    pub(crate) fn parse_if(
        is_secure: bool,
        endpoint: &Endpoint,
    ) -> Result<Option<Self>, InvalidSetting> {
        is_secure.then(|| Self::parse(endpoint)).transpose()
    }

    pub(crate) fn config(&self) -> ClientConfig {
        ClientConfig::clone(&self.0)
    }

    pub(crate) async fn handshake(
        &self,
        server: &Server,
        stream: TcpStream,
    ) -> Result<Box<dyn Stream>, SinkError> {
        finish_handshake(server, self.begin_handshake(server, stream).await?).await
    }

    /// Sends the ClientHello, and reads nothing. The caller can read a plaintext greeting before it calls
    /// [`finish_handshake`].
    pub(crate) async fn begin_handshake<S: Stream>(
        &self,
        server: &Server,
        stream: S,
    ) -> Result<Box<Connect<S>>, SinkError> {
        let name =
            ServerName::try_from(server.host.clone()).map_err(|error| invalid("url", error))?;
        let mut hello = Vec::new();
        let connector = TlsConnector::from(Arc::clone(&self.0));
        let mut handshake = Box::new(connector.connect_with(name, stream, |session| {
            // Writing to a Vec cannot fail.
            let _ = session.write_tls(&mut hello);
        }));
        if let Some(stream) = Connect::get_mut(&mut handshake) {
            let written = stream.write_all(&hello).await;
            written.map_err(|error| failure(server, &error))?;
        }
        Ok(handshake)
    }
}

pub(crate) async fn finish_handshake<S: Stream + 'static>(
    server: &Server,
    handshake: Box<Connect<S>>,
) -> Result<Box<dyn Stream>, SinkError> {
    Ok(Box::new(
        handshake.await.map_err(|error| failure(server, &error))?,
    ))
}

pub(crate) fn failure(server: &Server, error: &std::io::Error) -> SinkError {
    let reason = format!("TLS with {server}: {}", describe(error));
    SinkError::new(FailureKind::Transient, reason).with_cause(cause_of(error))
}

fn certificates(
    field: &'static str,
    pem: &str,
) -> Result<Vec<CertificateDer<'static>>, InvalidSetting> {
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem.as_bytes()).collect();
    let found = found.ok().filter(|found| !found.is_empty());
    found.ok_or_else(|| invalid(field, "expected a certificate in PEM"))
}

/// Dials a server, with or without TLS.
pub(crate) async fn open(
    dialer: &Dialer,
    server: &Server,
    tls: Option<&Tls>,
) -> Result<Box<dyn Stream>, SinkError> {
    let stream = dialer.connect(server).await?;
    match tls {
        Some(tls) => tls.handshake(server, stream).await,
        None => Ok(Box::new(stream)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Made by `openssl x509 -req` of OpenSSL 3.0, without extensions.
    const VERSION_1: &str = "-----BEGIN CERTIFICATE-----
MIIBBDCBrAIBATAKBggqhkjOPQQDAjAOMQwwCgYDVQQDDANvbGQwIBcNMjYxMjMw
MTA1NzM5WhgPMjEyNjEyMDYxMDU3MzlaMA4xDDAKBgNVBAMMA29sZDBZMBMGByqG
SM49AgEGCCqGSM49AwEHA0IABCAoB29GI5S51bq7Fia5x8vJFHWU/Zd2UuE02D2U
xBAShD9raDu1+6g3Rv9+7ihsSiz9YU169aY1itfJtv2GKcowCgYIKoZIzj0EAwID
RwAwRAIgBysNIbwJdGE/XeZu3r85/4TyTX7epvmwrIErf7uPBYUCIBiAXFr2yp90
+294y0mbSW9ShDzhhTWC9gnbkB4rHrou
-----END CERTIFICATE-----";

    #[test]
    fn a_client_certificate_of_version_1_is_refused_with_the_remedy() {
        let fields = serde_json::json!({"clientCertificate": VERSION_1, "clientKey": "key"});
        let error = Tls::parse(&serde_json::from_value(fields).unwrap()).unwrap_err();
        let error = error.to_string();
        assert!(error.contains("X.509 version 1") && error.contains("-extfile"));
    }
}
