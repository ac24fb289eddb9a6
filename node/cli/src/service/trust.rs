//! TLS that trusts the certificates in `--ca`.

use std::path::Path;
use std::sync::Arc;

use roost::files::{self, FileError};
use roost_model::Timestamp;
use roost_model::x509::{CertificateFacts, certificates_from};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::server::ParsedCertificate;
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme,
};
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};

/// Builds a TLS configuration that trusts the CAs and server certificates in a PEM or DER file, like `curl --cacert`.
///
/// # Errors
/// The file cannot be read, or holds no certificate.
pub(crate) fn trusting(file: &Path) -> Result<ClientConfig, FileError> {
    trusting_bytes(&files::read_bytes(file)?, file)
}

/// Like [`trusting`], for certificates in memory. Errors name `source`.
pub(super) fn trusting_bytes(bytes: &[u8], source: &Path) -> Result<ClientConfig, FileError> {
    let unusable = |reason: String| FileError::new("use", source, reason);
    let given = certificates_from(bytes);
    let given = given.map_err(|error| unusable(error.to_string()))?;
    let given: Vec<_> = given.into_iter().map(CertificateDer::from).collect();
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(given.iter().cloned());
    let authorities = WebPkiServerVerifier::builder(Arc::new(roots)).build();
    let authorities = authorities.map_err(|error| unusable(error.to_string()))?;
    let verifier = Arc::new(Given { authorities, given });
    let config = ClientConfig::builder().dangerous();
    let config = config.with_custom_certificate_verifier(verifier);
    Ok(config.with_no_client_auth())
}

/// Certificates that were given as trusted.
#[derive(Debug)]
struct Given {
    authorities: Arc<WebPkiServerVerifier>,
    given: Vec<CertificateDer<'static>>,
}

impl ServerCertVerifier for Given {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        if !self.given.iter().any(|given| given == end_entity) {
            let authorities = &self.authorities;
            let chain = intermediates;
            return authorities.verify_server_cert(
                end_entity,
                chain,
                server_name,
                ocsp_response,
                now,
            );
        }
        // The certificate is trusted directly, so there is no chain to build: check only its validity and name.
        check_time(end_entity, now)?;
        verify_server_name(&ParsedCertificate::try_from(end_entity)?, server_name)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let authorities = &self.authorities;
        authorities.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let authorities = &self.authorities;
        authorities.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.authorities.supported_verify_schemes()
    }
}

fn check_time(certificate: &[u8], now: UnixTime) -> Result<(), CertificateError> {
    let facts = CertificateFacts::read(certificate).map_err(|_| CertificateError::BadEncoding)?;
    let time = Timestamp::from_secs(now.as_secs());
    let at = |time: Timestamp| {
        UnixTime::since_unix_epoch(std::time::Duration::from_secs(time.as_secs()))
    };
    if time.as_secs() < facts.not_before.as_secs() {
        let not_before = at(facts.not_before);
        return Err(CertificateError::NotValidYetContext {
            time: now,
            not_before,
        });
    }
    if time.as_secs() > facts.not_after.as_secs() {
        let not_after = at(facts.not_after);
        return Err(CertificateError::ExpiredContext {
            time: now,
            not_after,
        });
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair};

    use super::*;

    /// Creates a self-signed certificate like that of `openssl req -x509`, and returns it with its file.
    fn self_signed(folder: &Path) -> (CertificateDer<'static>, std::path::PathBuf) {
        let mut params = CertificateParams::new(["hub.example".to_owned()]).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.not_before = rcgen::date_time_ymd(2026, 1, 1);
        params.not_after = rcgen::date_time_ymd(2027, 1, 1);
        let made = params.self_signed(&KeyPair::generate().unwrap()).unwrap();
        let file = folder.join("server.pem");
        std::fs::write(&file, format!("\u{feff}{}", made.pem())).unwrap();
        (made.der().clone(), file)
    }

    fn verify(
        file: &Path,
        shown: &CertificateDer<'_>,
        name: &str,
        day: u64,
    ) -> Result<(), rustls::Error> {
        let provider = rustls::crypto::ring::default_provider();
        let _ = provider.install_default();
        let given = certificates_from(&std::fs::read(file).unwrap()).unwrap();
        let given: Vec<_> = given.into_iter().map(CertificateDer::from).collect();
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(given.iter().cloned());
        let authorities = WebPkiServerVerifier::builder(Arc::new(roots))
            .build()
            .unwrap();
        let name = ServerName::try_from(name).unwrap();
        // Days of 2026.
        let now = Duration::from_secs(1_767_225_600 + day * 24 * 3600);
        let now = UnixTime::since_unix_epoch(now);
        let given = Given { authorities, given };
        given
            .verify_server_cert(shown, &[], &name, &[], now)
            .map(drop)
    }

    #[test]
    fn a_server_is_trusted_by_its_own_certificate_for_its_names_and_its_time() {
        let folder = tempfile::tempdir().unwrap();
        let (own, file) = self_signed(folder.path());
        assert_eq!(verify(&file, &own, "hub.example", 100), Ok(()));
        assert!(trusting(&file).is_ok());
        let refusal = |name: &str, day| match verify(&file, &own, name, day) {
            Err(rustls::Error::InvalidCertificate(why)) => why,
            other => panic!("{other:?}"),
        };
        let why = refusal("other.example", 100);
        assert!(
            matches!(why, CertificateError::NotValidForNameContext { .. }),
            "{why:?}"
        );
        let why = refusal("hub.example", 400);
        assert!(
            matches!(why, CertificateError::ExpiredContext { .. }),
            "{why:?}"
        );
        let (other, _) = self_signed(tempfile::tempdir().unwrap().path());
        assert!(verify(&file, &other, "hub.example", 100).is_err());
    }

    #[test]
    fn a_file_without_certificates_is_named() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("ca.pem");
        std::fs::write(&file, "nothing").unwrap();
        let refused = trusting(&file).unwrap_err().to_string();
        assert!(
            refused.contains("ca.pem") && refused.contains("no certificate"),
            "{refused}"
        );
    }
}
