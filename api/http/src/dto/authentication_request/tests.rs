use proptest::prelude::*;
use roost_model::Authentication;

use super::{AuthenticationRequest, RequestedCredentials};

const KEY: &str = "MDEyMzQ1Njc4OWFiY2RlZg==";
const SHA1: &str = "0123456789abcdef0123456789ABCDEF01234567";

fn parse(json: &str) -> Result<RequestedCredentials, u32> {
    let request: AuthenticationRequest = serde_json::from_str(json).unwrap();
    request.parse().map_err(|error| error.code().number)
}

fn kind(json: &str) -> &'static str {
    match parse(json) {
        Ok(RequestedCredentials::SasWithAnyKeys) => "any keys",
        Ok(RequestedCredentials::Explicit(Authentication::Sas(_))) => "sas",
        Ok(RequestedCredentials::Explicit(Authentication::SelfSigned(_))) => "selfSigned",
        Ok(RequestedCredentials::Explicit(Authentication::CertificateAuthority)) => {
            "certificateAuthority"
        }
        Ok(RequestedCredentials::Explicit(Authentication::None)) => "none",
        Err(400_004) => "invalid",
        Err(400_005) => "missing",
        Err(_) => "another error",
    }
}

#[test]
fn a_missing_type_is_inferred_from_the_fields() {
    let keys = format!(r#""symmetricKey":{{"primaryKey":"{KEY}","secondaryKey":"{KEY}"}}"#);
    let thumbprints = format!(r#""x509Thumbprint":{{"primaryThumbprint":"{SHA1}"}}"#);
    let no_keys = r#""symmetricKey":{"primaryKey":null,"secondaryKey":""}"#;
    assert_eq!(kind("{}"), "any keys");
    assert_eq!(kind(&format!("{{{no_keys}}}")), "any keys");
    assert_eq!(kind(&format!("{{{keys}}}")), "sas");
    assert_eq!(kind(&format!("{{{thumbprints}}}")), "selfSigned");
    assert_eq!(kind(&format!("{{{thumbprints},{no_keys}}}")), "selfSigned");
    assert_eq!(kind(&format!("{{{thumbprints},{keys}}}")), "invalid");
}

#[test]
fn an_explicit_type_overrides_other_fields() {
    let keys = format!(r#""symmetricKey":{{"primaryKey":"{KEY}","secondaryKey":"{KEY}"}}"#);
    assert_eq!(
        kind(&format!(r#"{{"type":"certificateAuthority",{keys}}}"#)),
        "certificateAuthority"
    );
    assert_eq!(kind(&format!(r#"{{"type":"SAS",{keys}}}"#)), "sas");
    assert_eq!(kind(r#"{"type":"none"}"#), "none");
    assert_eq!(kind(r#"{"type":"password"}"#), "invalid");
}

#[test]
fn one_key_alone_is_refused() {
    assert_eq!(
        kind(&format!(r#"{{"symmetricKey":{{"primaryKey":"{KEY}"}}}}"#)),
        "missing"
    );
    assert_eq!(
        kind(&format!(
            r#"{{"type":"sas","symmetricKey":{{"secondaryKey":"{KEY}"}}}}"#
        )),
        "missing"
    );
}

#[test]
fn keys_must_be_base64_of_16_to_64_bytes() {
    for bad in ["####", "c2hvcnQ="] {
        let json = format!(r#"{{"symmetricKey":{{"primaryKey":"{bad}","secondaryKey":"{KEY}"}}}}"#);
        assert_eq!(kind(&json), "invalid", "{bad}");
    }
}

#[test]
fn thumbprints_must_be_digests() {
    assert_eq!(kind(r#"{"type":"selfSigned"}"#), "missing");
    for bad in ["00", "zz23456789abcdef0123456789ABCDEF01234567"] {
        let json = format!(r#"{{"x509Thumbprint":{{"primaryThumbprint":"{bad}"}}}}"#);
        assert_eq!(kind(&json), "invalid", "{bad}");
    }
}

proptest! {
    #[test]
    fn validation_never_panics(
        primary in proptest::option::of(".{0,90}"),
        secondary in proptest::option::of(".{0,90}"),
        thumbprint in proptest::option::of("[0-9a-fg]{0,70}"),
        kind in proptest::option::of("sas|selfSigned|certificateAuthority|none|.{0,8}"),
    ) {
        let request = AuthenticationRequest {
            symmetric_key: Some(super::SymmetricKeyRequest {
                primary_key: primary,
                secondary_key: secondary,
            }),
            repeated_key: None,
            x509_thumbprint: Some(super::ThumbprintRequest {
                primary_thumbprint: Some(thumbprint),
                secondary_thumbprint: None,
            }),
            kind,
        };
        let _ = request.parse();
    }
}
