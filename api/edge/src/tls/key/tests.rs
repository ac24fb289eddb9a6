use rcgen::KeyPair;

use super::*;

/// Made with `openssl genpkey`; rcgen cannot generate such keys in this build.
const P521: &str = include_str!("p521.pem");
const RSA_1024: &str = include_str!("rsa_1024.pem");
/// `openssl ecparam -name prime256v1 -genkey`, with the parameters that it writes in front.
const SEC1_KEY: &str = "-----BEGIN EC PARAMETERS-----\nBggqhkjOPQMBBw==\n-----END EC PARAMETERS-----\n\
    -----BEGIN EC PRIVATE KEY-----\n\
    MHcCAQEEIFhAvFmidKKqzpfWIvuVuGG0yB4hYtDGcHjXqaXln8MPoAoGCCqGSM49\n\
    AwEHoUQDQgAEO6eN7s1IDtMxjlOpkZFlUYtPcETm0lgfKYM54n4ievtkx/LDnZCO\n\
    xarA1bG9a+WGcdkWuhYKBU2T6PjXo08ywg==\n\
    -----END EC PRIVATE KEY-----\n";

fn reason(bytes: &[u8]) -> InvalidKey {
    private_key_from(bytes)
        .and_then(|key| signing_key(&key))
        .unwrap_err()
}

#[test]
fn a_key_is_read_in_every_form() {
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    for bytes in [
        key.serialize_der(),
        key.serialize_pem().into_bytes(),
        SEC1_KEY.into(),
    ] {
        signing_key(&private_key_from(&bytes).unwrap()).unwrap();
    }
}

#[test]
fn an_encrypted_key_is_recognized() {
    let newer =
        "-----BEGIN ENCRYPTED PRIVATE KEY-----\nMIHs\n-----END ENCRYPTED PRIVATE KEY-----\n";
    let older = "-----BEGIN EC PRIVATE KEY-----\nProc-Type: 4,ENCRYPTED\nDEK-Info: AES-128-CBC,C2A7\n\nb2JL\n\
        -----END EC PRIVATE KEY-----\n";
    // The beginning of the newer form in DER.
    let der = [
        0x30, 0x81, 0xec, 0x30, 0x57, 6, 9, 0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 5, 0x0d, 0x30,
    ];
    for bytes in [newer.as_bytes(), older.as_bytes(), &der] {
        let reason = reason(bytes);
        assert_eq!(reason, InvalidKey::Passphrase);
        assert!(reason.to_string().contains("openssl pkey"), "{reason}");
    }
}

#[test]
fn unusable_input_gets_a_specific_error() {
    assert_eq!(reason(P521.as_bytes()), InvalidKey::Curve("P-521"));
    assert_eq!(
        reason(RSA_1024.as_bytes()),
        InvalidKey::Size("less than 2048")
    );
    assert_eq!(
        reason(b"-----BEGIN CERTIFICATE-----\nMII\n"),
        InvalidKey::Certificate
    );
    assert_eq!(
        reason(b"-----BEGIN PUBLIC KEY-----\nMII\n"),
        InvalidKey::Public
    );
    assert_eq!(reason(b"MII"), InvalidKey::Nothing);
    assert_eq!(
        reason(&[0x30, 0x82, 9, 9, 2, 1, 3, 0x30, 0x82]),
        InvalidKey::KeyStore
    );
}
