//! TLS that trusts the certificates in `--ca`.

use std::path::Path;
use std::sync::Arc;

use roost::files::{self, FileError};
use roost_model::x509::{certificates_from, tls_client_builder};
use roost_sinks::TrustedCertificates;
use rustls::ClientConfig;
use rustls_pki_types::CertificateDer;

/// Builds a TLS configuration that trusts the CAs and server certificates in a PEM or DER file, like `curl --cacert`.
///
/// # Errors
/// The file cannot be read, or holds no certificate.
pub(crate) fn load_tls_config(file: &Path) -> Result<ClientConfig, FileError> {
    parse_tls_config(&files::read_bytes(file)?, file)
}

/// Like [`load_tls_config`], for certificates in memory. Errors name `source`.
pub(super) fn parse_tls_config(bytes: &[u8], source: &Path) -> Result<ClientConfig, FileError> {
    let unusable = |reason: String| FileError::new("use", source, reason);
    let trusted = certificates_from(bytes);
    let trusted = trusted.map_err(|error| unusable(error.to_string()))?;
    let trusted: Vec<_> = trusted.into_iter().map(CertificateDer::from).collect();
    let verifier =
        TrustedCertificates::new(trusted).map_err(|error| unusable(error.to_string()))?;
    let config = tls_client_builder().dangerous();
    let config = config.with_custom_certificate_verifier(Arc::new(verifier));
    Ok(config.with_no_client_auth())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair};
    use rustls::CertificateError;
    use rustls::client::danger::ServerCertVerifier as _;
    use rustls_pki_types::{ServerName, UnixTime};

    use super::*;

    /// Creates a self-signed certificate like that of `openssl req -x509`, and returns it with its file.
    fn self_signed(folder: &Path) -> (CertificateDer<'static>, std::path::PathBuf) {
        let mut params = CertificateParams::new(["hub.example".to_owned()]).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.not_before = rcgen::date_time_ymd(2026, 1, 1);
        params.not_after = rcgen::date_time_ymd(2027, 1, 1);
        let certificate = params
            .self_signed(&KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap())
            .unwrap();
        let file = folder.join("server.pem");
        std::fs::write(&file, format!("\u{feff}{}", certificate.pem())).unwrap();
        (certificate.der().clone(), file)
    }

    fn verify(
        file: &Path,
        presented: &CertificateDer<'_>,
        name: &str,
        day: u64,
    ) -> Result<(), rustls::Error> {
        let provider = roost_model::x509::tls_provider();
        let _ = provider.install_default();
        let trusted = certificates_from(&std::fs::read(file).unwrap()).unwrap();
        let trusted: Vec<_> = trusted.into_iter().map(CertificateDer::from).collect();
        let name = ServerName::try_from(name).unwrap();
        // `day` counts from 2026-01-01.
        let now = Duration::from_secs(1_767_225_600 + day * 24 * 3600);
        let now = UnixTime::since_unix_epoch(now);
        let trusted = TrustedCertificates::new(trusted).unwrap();
        trusted
            .verify_server_cert(presented, &[], &name, &[], now)
            .map(drop)
    }

    #[test]
    fn a_pinned_server_certificate_is_checked_for_name_and_expiry() {
        let folder = tempfile::tempdir().unwrap();
        let (pinned, file) = self_signed(folder.path());
        assert_eq!(verify(&file, &pinned, "hub.example", 100), Ok(()));
        assert!(load_tls_config(&file).is_ok());
        let error_for = |name: &str, day| match verify(&file, &pinned, name, day) {
            Err(rustls::Error::InvalidCertificate(cause)) => cause,
            other => panic!("{other:?}"),
        };
        let cause = error_for("other.example", 100);
        assert!(
            matches!(cause, CertificateError::NotValidForNameContext { .. }),
            "{cause:?}"
        );
        let cause = error_for("hub.example", 400);
        assert!(
            matches!(cause, CertificateError::ExpiredContext { .. }),
            "{cause:?}"
        );
        let (other, _) = self_signed(tempfile::tempdir().unwrap().path());
        assert!(verify(&file, &other, "hub.example", 100).is_err());
    }

    #[test]
    fn the_error_for_a_file_without_certificates_has_its_path() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("ca.pem");
        std::fs::write(&file, "nothing").unwrap();
        let error = load_tls_config(&file).unwrap_err().to_string();
        assert!(
            error.contains("ca.pem") && error.contains("no certificate"),
            "{error}"
        );
    }
}
