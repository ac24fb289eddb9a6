mod stranger;

use std::collections::BTreeMap;

use roost_model::{
    ETag, Generation, HubConfiguration, HubName, Status, Thumbprints, Timestamp, default_policies,
    sas, sign,
};

use super::*;

const NOW: Timestamp = Timestamp(1_800_000_000_000);
const LATER: Timestamp = Timestamp(1_800_000_600_000);

fn key(seed: u8) -> SymmetricKey {
    SymmetricKey::from_bytes(vec![seed; 32]).unwrap()
}

fn hub(name: &str) -> HubName {
    HubName::parse(name).unwrap()
}

fn settings() -> HubSettings {
    let mut seed = 100;
    let policies = default_policies(|| {
        seed += 1;
        key(seed)
    });
    let configuration = HubConfiguration {
        aliases: vec![hub("127.0.0.2")],
        ..HubConfiguration::new(hub("hub.local"))
    };
    let policies = policies.into_iter();
    let policies = policies.map(|policy| (policy.name.clone(), policy));
    HubSettings::new(configuration, policies.collect())
}

fn record(id: &str, authentication: Authentication) -> IdentityRecord {
    IdentityRecord {
        identity: id.parse().unwrap(),
        generation: Generation(1),
        etag: ETag(1),
        status: Status::Enabled,
        status_reason: None,
        status_updated_at: Timestamp::NEVER,
        authentication,
        iot_edge: false,
        device_scope: None,
        parent_scopes: Vec::new(),
        created_at: NOW,
        connection_state_updated_at: Timestamp::NEVER,
        last_activity_at: Timestamp::NEVER,
        subscriptions: None,
        last_ending: None,
        managed_by: None,
        model_id: None,
    }
}

fn device() -> IdentityRecord {
    record("dev1", Authentication::Sas(keys(1)))
}

fn token(host: &str, path: &[&str], key: &SymmetricKey, policy: Option<&str>) -> String {
    sign(&sas::encode_resource(&hub(host), path), key, LATER, policy)
}

fn verify(record: &IdentityRecord, token: &str, now: Timestamp) -> Result<Proof, AuthError> {
    let credential = Credential::Sas(token.to_owned());
    verify_device(
        &settings(),
        &TrustStore::default(),
        record,
        None,
        &credential,
        TokenRules::default(),
        now,
    )
}

fn keys(seed: u8) -> SymmetricKeys {
    SymmetricKeys {
        primary: key(seed),
        secondary: key(seed + 1),
    }
}

fn policy_key(name: &str) -> SymmetricKey {
    settings().policies[name].primary.clone()
}

#[test]
fn either_device_key_is_accepted_under_every_hub_name() {
    for signer in [key(1), key(2)] {
        for host in ["hub.local", "127.0.0.2"] {
            let token = token(host, &["devices", "dev1"], &signer, None);
            let proof = verify(&device(), &token, NOW).unwrap();
            assert_eq!(proof.method.scope, AuthScope::Device);
            assert_eq!(proof.expires_at, LATER);
        }
    }
}

#[test]
fn a_token_with_the_wrong_key_resource_or_policy_is_refused() {
    let own = ["devices", "dev1"];
    let cases: BTreeMap<&str, (String, AuthError)> = BTreeMap::from([
        ("nothing", (String::new(), AuthError::Missing)),
        (
            "another key",
            (
                token("hub.local", &own, &key(9), None),
                AuthError::WrongSignature,
            ),
        ),
        (
            "another device",
            (
                token("hub.local", &["devices", "dev2"], &key(1), None),
                AuthError::OtherResource,
            ),
        ),
        (
            "another hub",
            (
                token("other.local", &own, &key(1), None),
                AuthError::OtherResource,
            ),
        ),
        (
            "an unknown policy",
            (
                token("hub.local", &own, &key(1), Some("nobody")),
                AuthError::UnknownPolicy("nobody".into()),
            ),
        ),
    ]);
    for (case, (token, expected)) in cases {
        let refused = verify(&device(), &token, NOW).unwrap_err();
        assert_eq!(refused, expected, "{case}");
    }
}

#[test]
fn a_module_may_authenticate_with_a_key_of_its_device() {
    let module = record("dev1/mod1", Authentication::Sas(keys(3)));
    let authenticate =
        |record: &IdentityRecord, path: &[&str], signer, device: Option<&SymmetricKeys>| {
            let credential = Credential::Sas(token("hub.local", path, &key(signer), None));
            let trust = TrustStore::default();
            verify_device(
                &settings(),
                &trust,
                record,
                device,
                &credential,
                TokenRules::default(),
                NOW,
            )
        };
    let path = ["devices", "dev1", "modules", "mod1"];
    let device = keys(1);
    for (signer, scope) in [
        (1, AuthScope::Device),
        (2, AuthScope::Device),
        (3, AuthScope::Module),
        (4, AuthScope::Module),
    ] {
        for path in [&path[..], &path[..2]] {
            let proof = authenticate(&module, path, signer, Some(&device)).unwrap();
            assert_eq!(proof.method, AuthMethod::new(scope, AuthKind::Sas));
            assert_eq!(proof.key, Some(key(signer).fingerprint()));
        }
    }
    let other = ["devices", "dev1", "modules", "mod2"];
    for (refused, reason) in [
        (
            authenticate(&module, &path, 9, Some(&device)),
            AuthError::WrongSignature,
        ),
        (
            authenticate(&module, &path, 1, None),
            AuthError::WrongSignature,
        ),
        (
            authenticate(&module, &other, 1, Some(&device)),
            AuthError::OtherResource,
        ),
    ] {
        assert_eq!(refused, Err(reason));
    }
    let with_certificate = record("dev1/mod1", Authentication::CertificateAuthority);
    let refused = authenticate(&with_certificate, &path, 1, Some(&device));
    assert_eq!(refused, Err(AuthError::OtherAuthentication));
}

#[test]
fn a_lower_cased_resource_is_accepted_for_device_keys_but_not_policies() {
    let device = record("Dev1", Authentication::Sas(keys(1)));
    let lower = ["devices", "dev1"];
    let own = token("hub.local", &lower, &key(1), None);
    assert!(verify(&device, &own, NOW).is_ok());
    let other = token("hub.local", &["devices", "DEV1"], &key(1), None);
    assert_eq!(verify(&device, &other, NOW), Err(AuthError::OtherResource));
    let policy = token("hub.local", &lower, &policy_key("device"), Some("device"));
    assert_eq!(verify(&device, &policy, NOW), Err(AuthError::OtherResource));
}

#[test]
fn a_token_is_refused_from_its_expiry_time() {
    let token = token("hub.local", &["devices", "dev1"], &key(1), None);
    let just_before = Timestamp(LATER.0 - 1);
    assert!(verify(&device(), &token, just_before).is_ok());
    let refused = verify(&device(), &token, LATER).unwrap_err();
    assert_eq!(refused, AuthError::Expired(LATER));
}

#[test]
fn a_policy_needs_device_connect_to_authenticate_devices() {
    let path = ["devices"];
    let allowed = token("hub.local", &path, &policy_key("device"), Some("device"));
    let proof = verify(&device(), &allowed, NOW).unwrap();
    assert_eq!(proof.method.scope, AuthScope::Hub);
    let grant = Grant::Policy {
        name: "device".into(),
        key: policy_key("device").fingerprint(),
    };
    assert_eq!(proof.grant, grant);
    let denied = token("hub.local", &path, &policy_key("service"), Some("service"));
    let refused = verify(&device(), &denied, NOW).unwrap_err();
    assert!(
        matches!(refused, AuthError::NotPermitted { .. }),
        "{refused}"
    );
}

#[test]
fn a_token_is_refused_for_a_certificate_device() {
    let record = record("dev1", Authentication::CertificateAuthority);
    let token = token("hub.local", &["devices", "dev1"], &key(1), None);
    let refused = verify(&record, &token, NOW).unwrap_err();
    assert_eq!(refused, AuthError::OtherAuthentication);
}

/// A certificate that is valid around [`NOW`].
fn certificate() -> Vec<u8> {
    let mut params = rcgen::CertificateParams::default();
    params.not_before = rcgen::date_time_ymd(2026, 1, 1);
    params.not_after = rcgen::date_time_ymd(2028, 1, 1);
    let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    params.self_signed(&key).unwrap().der().to_vec()
}

fn verify_der(record: &IdentityRecord, certificate: Vec<u8>) -> Result<Proof, AuthError> {
    let chain = CertificateChain::from_der(vec![certificate]).unwrap();
    let credential = Credential::Certificate(chain);
    verify_device(
        &settings(),
        &TrustStore::default(),
        record,
        None,
        &credential,
        TokenRules::default(),
        NOW,
    )
}

#[test]
fn a_certificate_is_accepted_if_its_thumbprint_is_registered() {
    use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, SHA256, digest};
    let der = certificate();
    for algorithm in [&SHA1_FOR_LEGACY_USE_ONLY, &SHA256] {
        let hash = digest(algorithm, &der);
        let thumbprint = hex::encode(hash);
        for (primary, secondary) in [
            (Some(thumbprint.as_str()), None),
            (None, Some(thumbprint.as_str())),
        ] {
            let thumbprints = Thumbprints::parse(primary, secondary).unwrap();
            let module = record("dev1/mod1", Authentication::SelfSigned(thumbprints));
            let proof = verify_der(&module, der.clone()).unwrap();
            assert_eq!(
                proof.method,
                AuthMethod::new(AuthScope::Module, AuthKind::X509)
            );
            assert_eq!(proof.grant, Grant::Own);
            let refused = verify_der(&module, certificate()).unwrap_err();
            assert!(matches!(
                refused,
                AuthError::Certificate(CertificateError::OtherThumbprint(_))
            ));
        }
    }
}

#[test]
fn an_identity_accepts_only_its_registered_kind_of_credential() {
    let refused = verify_der(&device(), certificate()).unwrap_err();
    assert_eq!(refused, AuthError::NoCertificates);
    let refused = verify_der(&record("dev1", Authentication::None), certificate()).unwrap_err();
    assert_eq!(refused, AuthError::NoCertificates);
    let by_authority = record("dev1", Authentication::CertificateAuthority);
    let refused = verify_der(&by_authority, certificate()).unwrap_err();
    assert!(matches!(refused, AuthError::Certificate(_)), "{refused}");
    let no_credential = Credential::None;
    let trust = TrustStore::default();
    let refused = verify_device(
        &settings(),
        &trust,
        &by_authority,
        None,
        &no_credential,
        TokenRules::default(),
        NOW,
    )
    .unwrap_err();
    assert_eq!(refused, AuthError::Missing);
}

#[test]
fn a_service_request_needs_its_permission_and_a_covering_resource() {
    let settings = settings();
    let read = Permissions::REGISTRY_READ;
    let resource = ["devices", "dev1"];
    let owner = token(
        "hub.local",
        &[],
        &policy_key("iothubowner"),
        Some("iothubowner"),
    );
    let (policy, _) =
        verify_policy(&settings, None, &owner, &resource, Permissions::ALL, NOW).unwrap();
    assert_eq!(policy.name, "iothubowner");
    let service = token("hub.local", &[], &policy_key("service"), Some("service"));
    let refused = verify_policy(&settings, None, &service, &resource, read, NOW).unwrap_err();
    assert_eq!(
        refused,
        AuthError::NotPermitted {
            policy: "service".into(),
            needed: read
        }
    );
    let device_token = token("hub.local", &resource, &key(1), None);
    let refused = verify_policy(&settings, None, &device_token, &resource, read, NOW).unwrap_err();
    assert_eq!(refused, AuthError::WrongSignature);
}

fn verify_with_rules(
    rules: TokenRules,
    id: &str,
    path: &str,
    now: Timestamp,
) -> Result<Proof, AuthError> {
    let path = Vec::from_iter(path.split('/'));
    let credential = Credential::Sas(token("hub.local", &path, &key(1), None));
    let record = record(id, Authentication::Sas(keys(1)));
    verify_device(
        &settings(),
        &TrustStore::default(),
        &record,
        None,
        &credential,
        rules,
        now,
    )
}

#[test]
fn an_endpoint_scoped_token_is_accepted_only_if_the_protocol_checks_endpoints() {
    let rules = TokenRules {
        allows_endpoint: true,
        ..TokenRules::default()
    };
    for (id, path, is_valid) in [
        ("d", "devices/d/files/notifications", true),
        ("d/m", "devices/d/modules/m/messages/events", true),
        ("e", "devices/d/files", false),
        ("d/m", "devices/d/messages/events", false),
        ("d", "devices/d/modules", false),
        ("d", "devices/d/modules/m", false),
        ("d", "devices/d/modules/m/messages/events", false),
        ("d", "devices/d/modules/m/modules/m", false),
    ] {
        assert_eq!(
            verify_with_rules(rules, id, path, NOW).is_ok(),
            is_valid,
            "{path} for {id}"
        );
        assert_eq!(
            verify_with_rules(TokenRules::default(), id, path, NOW),
            Err(AuthError::OtherResource)
        );
    }
}

#[test]
fn clock_skew_extends_a_token_and_its_session() {
    let rules = TokenRules {
        clock_skew: Duration::from_secs(300),
        ..TokenRules::default()
    };
    let end = LATER.saturating_add(rules.clock_skew);
    assert_eq!(
        verify_with_rules(rules, "d", "devices/d", LATER)
            .unwrap()
            .expires_at,
        end
    );
    let refused = verify_with_rules(rules, "d", "devices/d", end).unwrap_err();
    assert!(
        refused
            .explain(end)
            .contains("access.token_clock_skew_seconds")
    );
}

#[test]
fn a_triple_encoded_token_is_valid_only_with_the_key_of_the_edge_hub() {
    let edge_hub = record("gw/$edgeHub", Authentication::Sas(keys(1)));
    let is_valid = |module: &str, signer: u8| {
        let resource = ["devices", "gw", "modules", module];
        let credential = Credential::Sas(token("hub.local", &resource, &key(signer), None));
        let proof = verify_device(
            &settings(),
            &TrustStore::default(),
            &edge_hub,
            Some(&keys(5)),
            &credential,
            TokenRules::default(),
            NOW,
        );
        proof.is_ok()
    };
    assert!(is_valid("%2524edgeHub", 1));
    assert!(!is_valid("%2524edgeHub", 5));
    assert!(is_valid("%24edgeHub", 5));
}
