//! Accepts any client certificate whose key signed the handshake.
//!
//! The expected certificate is in the device's record, which its leader checks once the device has identified itself.
//! Refusing here would send a TLS alert, which SDKs cannot tell from a network failure; refusing later sends a CONNACK
//! or a status with a reason.

use std::sync::Arc;

use roost_model::x509::{SubjectKey, tls_provider};
use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms};
use rustls::pki_types::{CertificateDer, SignatureVerificationAlgorithm, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, PeerMisbehaved,
    SignatureScheme,
};

/// Verifies possession of the key and nothing else.
#[derive(Debug)]
pub(super) struct PossessionVerifier {
    algorithms: WebPkiSupportedAlgorithms,
}

impl PossessionVerifier {
    pub(super) fn new() -> Self {
        let default = || Arc::new(tls_provider());
        let provider = CryptoProvider::get_default()
            .cloned()
            .unwrap_or_else(default);
        Self {
            algorithms: provider.signature_verification_algorithms,
        }
    }

    /// Returns the algorithms for a scheme. TLS 1.3 may use only the first, because its schemes specify the
    /// curve (RFC 8446 §4.2.3).
    fn algorithms(
        &self,
        scheme: SignatureScheme,
    ) -> Result<&'static [&'static dyn SignatureVerificationAlgorithm], Error> {
        let mut known = self.algorithms.mapping.iter();
        known
            .find_map(|(known, algorithms)| (*known == scheme).then_some(*algorithms))
            .ok_or_else(|| PeerMisbehaved::SignedHandshakeWithUnadvertisedSigScheme.into())
    }
}

impl ClientCertVerifier for PossessionVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn client_auth_mandatory(&self) -> bool {
        false
    }

    fn verify_client_cert(
        &self,
        _end_entity: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = self.algorithms(signed.scheme)?;
        verify(message, certificate, signed.signature(), algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        // PKCS #1 v1.5 is forbidden for TLS 1.3 handshakes (RFC 8446 §4.2.3), though allowed in certificates.
        if matches!(
            signed.scheme,
            SignatureScheme::RSA_PKCS1_SHA256
                | SignatureScheme::RSA_PKCS1_SHA384
                | SignatureScheme::RSA_PKCS1_SHA512
        ) {
            return Err(PeerMisbehaved::SignedHandshakeWithUnadvertisedSigScheme.into());
        }
        let algorithms = self.algorithms(signed.scheme)?;
        let first = &algorithms[..algorithms.len().min(1)];
        verify(message, certificate, signed.signature(), first)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

/// Verifies a handshake signature. Parses only the public key, because devices present all kinds of certificates,
/// including X.509 version 1 and ones with unknown critical extensions.
fn verify(
    message: &[u8],
    certificate: &CertificateDer<'_>,
    signature: &[u8],
    algorithms: &[&'static dyn SignatureVerificationAlgorithm],
) -> Result<HandshakeSignatureValid, Error> {
    let key = SubjectKey::read(certificate)
        .map_err(|_| Error::InvalidCertificate(CertificateError::BadEncoding))?;
    let mut compatible = algorithms
        .iter()
        .filter(|algorithm| algorithm.public_key_alg_id().as_ref() == key.algorithm);
    let signed = |algorithm: &&dyn SignatureVerificationAlgorithm| {
        algorithm
            .verify_signature(&key.bits, message, signature)
            .is_ok()
    };
    if compatible.any(signed) {
        Ok(HandshakeSignatureValid::assertion())
    } else {
        Err(Error::InvalidCertificate(CertificateError::BadSignature))
    }
}

#[cfg(test)]
mod tests;
