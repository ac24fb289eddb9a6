//! Generates private keys, and reads those created by other tools.

use std::path::Path;

use rcgen::KeyPair;
use roost::files;
use roost_edge::private_key_from;
use rsa::pkcs8::EncodePrivateKey as _;
use rustls_pki_types::PrivateKeyDer;

use super::PkiError;

/// The algorithm of a certificate's key.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum KeyKind {
    /// ECDSA on P-256: small, fast, and supported by all but very old clients.
    #[default]
    P256,
    /// RSA with this many bits, for clients that support nothing else.
    Rsa(usize),
}

impl KeyKind {
    /// Generates a key. RSA takes from a tenth of a second to several seconds.
    pub(super) fn generate(self) -> Result<KeyPair, PkiError> {
        let Self::Rsa(bits) = self else {
            return Ok(KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?);
        };
        let rsa_error = |error: String| PkiError::Rsa(error);
        let key = rsa::PrivateKey::new(&mut rand::rng(), bits);
        let key = key.map_err(|error| rsa_error(error.to_string()))?;
        let der = key.to_pkcs8_der();
        let der = der.map_err(|error| rsa_error(error.to_string()))?;
        Ok(KeyPair::try_from(der.as_bytes())?)
    }
}

/// Reads a private key created by any tool.
pub(super) fn read(path: &Path) -> Result<KeyPair, PkiError> {
    let unusable = |reason: String| PkiError::Key {
        path: path.to_owned(),
        reason,
    };
    let key = private_key_from(&files::read_bytes(path)?);
    let key = key.map_err(|error| unusable(error.to_string()))?;
    KeyPair::try_from(pkcs8(&key)).map_err(|_| {
        unusable(
            "it is neither an RSA key of at least 2048 bits nor a P-256, P-384 or Ed25519 key"
                .to_owned(),
        )
    })
}

/// Converts a key to PKCS #8 (RFC 5208 §5), the only format that the signer accepts.
fn pkcs8(key: &PrivateKeyDer<'_>) -> Vec<u8> {
    /// `rsaEncryption`, and NULL (RFC 8017, A.1).
    const RSA: [u8; 13] = [6, 9, 0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 1, 5, 0];
    /// `id-ecPublicKey` (RFC 5480 §2.1.1), and the curves.
    const EC: [u8; 9] = [6, 7, 0x2a, 0x86, 0x48, 0xce, 0x3d, 2, 1];
    const P256: [u8; 10] = [6, 8, 0x2a, 0x86, 0x48, 0xce, 0x3d, 3, 1, 7];
    const P384: [u8; 7] = [6, 5, 0x2b, 0x81, 4, 0, 0x22];
    let der = key.secret_der();
    let algorithm = match key {
        PrivateKeyDer::Pkcs1(_) => RSA.to_vec(),
        PrivateKeyDer::Sec1(_) => {
            let is_p384 = der.windows(P384.len()).any(|window| window == P384);
            let curve: &[u8] = if is_p384 { &P384 } else { &P256 };
            [&EC, curve].concat()
        }
        _ => return der.to_vec(),
    };
    let content = [&[2, 1, 0], &*element(0x30, &algorithm), &element(4, der)].concat();
    element(0x30, &content)
}

/// Encodes a DER element: tag, length and content.
fn element(tag: u8, content: &[u8]) -> Vec<u8> {
    let length = content.len();
    let head = match u8::try_from(length) {
        Ok(short @ 0..=0x7f) => vec![tag, short],
        Ok(long) => vec![tag, 0x81, long],
        // No key here is longer than 64 KiB.
        Err(_) => vec![tag, 0x82, (length >> 8) as u8, length as u8],
    };
    [&head, content].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_elliptic_key_is_on_the_curve_p256() {
        let key = KeyKind::P256.generate().unwrap();
        assert_eq!(key.algorithm(), &rcgen::PKCS_ECDSA_P256_SHA256);
    }

    #[test]
    fn an_rsa_key_has_the_requested_length() {
        let key = KeyKind::Rsa(2048).generate().unwrap();
        assert_eq!(key.algorithm(), &rcgen::PKCS_RSA_SHA256);
        // The modulus with a zero in front, the exponent, and their DER headers (RFC 8017, A.1.1).
        assert_eq!(key.public_key_raw().len(), 270);
    }

    #[test]
    fn keys_of_other_tools_are_read() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("key.pem");
        // `openssl ecparam -name prime256v1 -genkey -noout`
        let sec1_pem = "-----BEGIN EC PRIVATE KEY-----\n\
            MHcCAQEEIFhAvFmidKKqzpfWIvuVuGG0yB4hYtDGcHjXqaXln8MPoAoGCCqGSM49\n\
            AwEHoUQDQgAEO6eN7s1IDtMxjlOpkZFlUYtPcETm0lgfKYM54n4ievtkx/LDnZCO\n\
            xarA1bG9a+WGcdkWuhYKBU2T6PjXo08ywg==\n\
            -----END EC PRIVATE KEY-----\n";
        std::fs::write(&path, sec1_pem).unwrap();
        assert_eq!(
            read(&path).unwrap().algorithm(),
            &rcgen::PKCS_ECDSA_P256_SHA256
        );
        std::fs::write(&path, "-----BEGIN ENCRYPTED PRIVATE KEY-----\nMII\n").unwrap();
        let error = read(&path).unwrap_err().to_string();
        assert!(
            error.contains("passphrase") && error.contains("key.pem"),
            "{error}"
        );
    }
}
