//! The certificate verifier for an endpoint's `caCertificate` and the command line's `--ca`.

use std::sync::Arc;

use roost_model::Timestamp;
use roost_model::x509::{CertificateFacts, tls_provider};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{VerifierBuilderError, WebPkiServerVerifier, verify_server_name};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};

/// Verifies that a server's certificate is one of the given certificates, or is issued by one.
#[derive(Debug)]
pub struct TrustedCertificates {
    certificates: Vec<CertificateDer<'static>>,
    chain_verifier: Arc<WebPkiServerVerifier>,
}

impl TrustedCertificates {
    /// Creates a verifier that trusts `certificates`.
    ///
    /// # Errors
    /// Fails if none of the certificates can be parsed.
    pub fn new(certificates: Vec<CertificateDer<'static>>) -> Result<Self, VerifierBuilderError> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(certificates.iter().cloned());
        let provider = Arc::new(tls_provider());
        let chain_verifier =
            WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider).build()?;
        Ok(Self {
            certificates,
            chain_verifier,
        })
    }
}

impl ServerCertVerifier for TrustedCertificates {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if !self.certificates.iter().any(|given| given == end_entity) {
            return self.chain_verifier.verify_server_cert(
                end_entity,
                intermediates,
                name,
                ocsp,
                now,
            );
        }
        // `openssl req -x509` marks its certificate as a CA, which path validation rejects as a leaf.
        check_validity_period(end_entity, now)?;
        verify_server_name(&ParsedCertificate::try_from(end_entity)?, name)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.chain_verifier
            .verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.chain_verifier
            .verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.chain_verifier.supported_verify_schemes()
    }
}

fn check_validity_period(certificate: &[u8], now: UnixTime) -> Result<(), CertificateError> {
    let facts = CertificateFacts::read(certificate).map_err(|_| CertificateError::BadEncoding)?;
    let to_unix_time = |time: Timestamp| {
        UnixTime::since_unix_epoch(std::time::Duration::from_secs(time.as_secs()))
    };
    if now.as_secs() < facts.not_before.as_secs() {
        let not_before = to_unix_time(facts.not_before);
        return Err(CertificateError::NotValidYetContext {
            time: now,
            not_before,
        });
    }
    if now.as_secs() > facts.not_after.as_secs() {
        let not_after = to_unix_time(facts.not_after);
        return Err(CertificateError::ExpiredContext {
            time: now,
            not_after,
        });
    }
    Ok(())
}
