//! Trusts the certificates in an endpoint's `caCertificate`: CAs, and a server by its own certificate.

use std::sync::Arc;

use roost_model::x509::CertificateFacts;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::crypto::CryptoProvider;
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};

use crate::invalid::{InvalidSetting, invalid};

#[derive(Debug)]
pub(super) struct GivenCertificates {
    certificates: Vec<CertificateDer<'static>>,
    as_roots: Arc<WebPkiServerVerifier>,
}

impl GivenCertificates {
    pub(super) fn new(
        certificates: Vec<CertificateDer<'static>>,
        provider: Arc<CryptoProvider>,
    ) -> Result<Self, InvalidSetting> {
        let mut roots = RootCertStore::empty();
        for certificate in &certificates {
            roots
                .add(certificate.clone())
                .map_err(|error| invalid("caCertificate", error))?;
        }
        let as_roots =
            WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider).build();
        Ok(Self {
            as_roots: as_roots.map_err(|error| invalid("caCertificate", error))?,
            certificates,
        })
    }
}

impl ServerCertVerifier for GivenCertificates {
    fn verify_server_cert(
        &self,
        shown: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if !self.certificates.iter().any(|given| given == shown) {
            return self
                .as_roots
                .verify_server_cert(shown, intermediates, name, ocsp, now);
        }
        // `openssl req -x509` marks its certificate as a CA, which path validation rejects as a leaf.
        let facts = CertificateFacts::read(shown).map_err(|_| CertificateError::BadEncoding)?;
        if now.as_secs() < facts.not_before.as_secs() {
            return Err(CertificateError::NotValidYet.into());
        }
        if now.as_secs() > facts.not_after.as_secs() {
            return Err(CertificateError::Expired.into());
        }
        verify_server_name(&ParsedCertificate::try_from(shown)?, name)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.as_roots
            .verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.as_roots
            .verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.as_roots.supported_verify_schemes()
    }
}
