//! Reads the options that say how to reach the other site.

use std::net::{IpAddr, SocketAddr};
use std::path::Path;

use roost::files::{self, FileError};
use roost_model::document::PeerSite;
use roost_model::text::tidy;
use roost_model::x509::{certificate_to_pem, certificates_from};

const HTTPS_PORT: u16 = 443;

/// Converts `HOST[:PORT]` to `host:port`.
pub(super) fn parse_address(text: &str) -> Result<String, String> {
    let text = tidy(text);
    let text = text.strip_prefix("https://").unwrap_or(text);
    let text = text.trim_end_matches('/');
    let address = match text.trim_matches(['[', ']']).parse::<IpAddr>() {
        Ok(ip) => SocketAddr::new(ip, HTTPS_PORT).to_string(),
        Err(_) if text.contains(':') => text.to_owned(),
        Err(_) => format!("{text}:{HTTPS_PORT}"),
    };
    let peer = PeerSite {
        addresses: vec![address.clone()],
        ..PeerSite::default()
    };
    let expected = |_| "expected HOST or HOST:PORT".to_owned();
    peer.check().map(|()| address).map_err(expected)
}

/// Returns the certificates of a PEM or DER file as PEM. Anything else in the file, such as a key, is left out.
///
/// # Errors
/// The file cannot be read, or holds no certificate.
pub(super) fn read_ca(file: &Path) -> Result<String, FileError> {
    let certificates = certificates_from(&files::read_bytes(file)?);
    let certificates = certificates.map_err(|error| FileError::new("use", file, error))?;
    Ok(certificates
        .iter()
        .map(|der| certificate_to_pem(der))
        .collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_without_a_port_gets_that_of_https() {
        for (text, address) in [
            ("node-1.example", "node-1.example:443"),
            (" https://10.0.0.1:8443/", "10.0.0.1:8443"),
            ("fd00::1", "[fd00::1]:443"),
            ("[fd00::1]", "[fd00::1]:443"),
            ("[fd00::1]:8443", "[fd00::1]:8443"),
        ] {
            assert_eq!(parse_address(text).unwrap(), address);
        }
        for text in ["", "a b", "node:", "node:0", "node:70000", "http://node"] {
            assert!(parse_address(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_key_in_the_file_of_a_ca_is_not_sent() {
        let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        let ca = rcgen::CertificateParams::default()
            .self_signed(&key)
            .unwrap();
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("ca.pem");
        std::fs::write(&file, format!("{}{}", key.serialize_pem(), ca.pem())).unwrap();
        assert_eq!(read_ca(&file).unwrap(), certificate_to_pem(ca.der()));
        std::fs::write(&file, key.serialize_pem()).unwrap();
        assert!(read_ca(&file).is_err());
    }
}
