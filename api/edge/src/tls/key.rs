//! Parses private keys: PKCS #1, PKCS #8 or SEC 1, as PEM or DER.

use std::sync::Arc;

use roost_model::CertificateFacts;
use roost_model::text::{self, InvalidText};
use rustls::crypto::ring::sign::{RsaSigningKey, any_supported_type};
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject as _;
use rustls::sign::SigningKey;

/// Why the input is not a usable private key.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidKey {
    #[error(
        "it has a passphrase, which is not supported: `openssl pkey -in KEY -out NEW` removes it"
    )]
    Passphrase,
    #[error("it contains a certificate but no private key: use the key file instead")]
    Certificate,
    #[error("it contains a public key: use the private key file instead")]
    Public,
    #[error(
        "it is a PKCS #12 file (.pfx, .p12): `openssl pkcs12 -nodes -nocerts` extracts the key"
    )]
    KeyStore,
    #[error("it contains no private key in PEM or DER format")]
    Nothing,
    #[error(transparent)]
    Text(#[from] InvalidText),
    #[error("keys on the curve {0} are not supported: make one on P-256 or P-384, or an RSA key")]
    Curve(&'static str),
    #[error("{0} keys are not supported: make one on P-256 or P-384, or an RSA key")]
    Kind(&'static str),
    #[error("RSA keys of {0} bits are not supported: make one of 2048, 3072 or 4096 bits")]
    Size(&'static str),
    #[error("it is damaged: {0}")]
    Damaged(String),
}

/// The OIDs of unsupported curves and key types, DER-encoded with tag and length.
const UNSUPPORTED_CURVES: [(&str, &[u8]); 4] = [
    ("P-521", &[6, 5, 0x2b, 0x81, 4, 0, 0x23]),
    ("secp256k1", &[6, 5, 0x2b, 0x81, 4, 0, 0x0a]),
    ("P-224", &[6, 5, 0x2b, 0x81, 4, 0, 0x21]),
    ("Brainpool", &[6, 9, 0x2b, 0x24, 3, 3, 2, 8, 1, 1]),
];
const UNSUPPORTED_KEY_TYPES: [(&str, &[u8]); 3] = [
    ("Ed448", &[6, 3, 0x2b, 0x65, 0x71]),
    ("DSA", &[6, 7, 0x2a, 0x86, 0x48, 0xce, 0x38, 4, 1]),
    (
        "RSA-PSS",
        &[6, 9, 0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 0x0a],
    ),
];
/// The OID prefixes of PBES2 and older key encryption schemes.
const ENCRYPTION_OIDS: [&[u8]; 2] = [
    &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 5],
    &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 12, 1],
];

/// Parses a private key from PEM or DER.
///
/// # Errors
/// [`InvalidKey`], which describes what was found instead.
pub fn private_key_from(bytes: &[u8]) -> Result<PrivateKeyDer<'static>, InvalidKey> {
    if matches!(bytes, [0x30, ..]) {
        // PKCS #12 has version 3; keys have version 0 or 1.
        if contains(bytes.get(..12).unwrap_or(bytes), &[2, 1, 3, 0x30]) {
            return Err(InvalidKey::KeyStore);
        }
        return PrivateKeyDer::try_from(bytes.to_vec()).map_err(|_| classify_invalid_der(bytes));
    }
    let text = text::decode(bytes)?;
    // `Proc-Type: 4,ENCRYPTED` is the older form.
    if text.contains("ENCRYPTED") {
        return Err(InvalidKey::Passphrase);
    }
    PrivateKeyDer::from_pem_slice(text.as_bytes()).map_err(|error| {
        let has = |label| text.contains(&format!("-----BEGIN {label}"));
        if text.contains("PRIVATE KEY-----") {
            InvalidKey::Damaged(error.to_string())
        } else if has("CERTIFICATE") {
            InvalidKey::Certificate
        } else if text.contains("PUBLIC KEY-----") {
            InvalidKey::Public
        } else {
            InvalidKey::Nothing
        }
    })
}

/// Classifies DER that could not be parsed as a key.
fn classify_invalid_der(der: &[u8]) -> InvalidKey {
    if CertificateFacts::read(der).is_ok() {
        InvalidKey::Certificate
    } else if ENCRYPTION_OIDS.iter().any(|name| contains(der, name)) {
        InvalidKey::Passphrase
    } else {
        InvalidKey::Nothing
    }
}

/// Converts a private key to a signing key for handshakes.
pub(super) fn signing_key(key: &PrivateKeyDer<'static>) -> Result<Arc<dyn SigningKey>, InvalidKey> {
    any_supported_type(key).map_err(|error| {
        let der = key.secret_der();
        let find_oid = |names: &[(&'static str, &[u8])]| {
            let found = names.iter().find(|(_, bytes)| contains(der, bytes));
            found.map(|(name, _)| *name)
        };
        // Only the RSA parser reports why an RSA key is invalid.
        let rsa = RsaSigningKey::new(key).err();
        let rsa = rsa.map_or_else(String::new, |error| error.to_string());
        if let Some(curve) = find_oid(&UNSUPPORTED_CURVES) {
            InvalidKey::Curve(curve)
        } else if let Some(kind) = find_oid(&UNSUPPORTED_KEY_TYPES) {
            InvalidKey::Kind(kind)
        } else if rsa.contains("TooSmall") {
            InvalidKey::Size("less than 2048")
        } else if rsa.contains("TooLarge") {
            InvalidKey::Size("more than 4096")
        } else {
            InvalidKey::Damaged(error.to_string())
        }
    })
}

fn contains(bytes: &[u8], part: &[u8]) -> bool {
    bytes.windows(part.len()).any(|window| window == part)
}

#[cfg(test)]
mod tests;
