use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::{Value, json};

use super::*;
use crate::customer::Customers;
use crate::document::{Document as _, DocumentKind, StoredDocument};
use crate::limits::*;
use crate::routing::Secret;
use crate::{ETag, HubName, Role, Roles, codec};

const URL: &str = "https://id.example";

fn issuer(url: &str, audience: &str, seed: u8) -> Issuer {
    let settings = IssuerSettings::new(url.to_owned(), audience.to_owned());
    Issuer::new(settings, Provider::default(), [seed; 32].into())
}

fn directory() -> UserDirectory {
    UserDirectory::default()
        .with_issuer("corp", issuer(URL, "hub", 1))
        .and_then(|directory| directory.with_grant("corp", Grantee::Group("ops"), Role::Reader))
        .unwrap()
}

fn test_user(directory: &UserDirectory, issuer: &str) -> User {
    let mut user = User::new(
        issuer.into(),
        URL.into(),
        "ada".into(),
        String::new(),
        vec!["ops".into()],
    );
    user.generation = directory.issuers[issuer].generation;
    user
}

#[track_caller]
fn assert_refused<T>(result: Result<T, InvalidIssuer>, cause: &str) {
    let Err(error) = result else {
        panic!("not refused: {cause}");
    };
    assert!(error.to_string().contains(cause), "{error}");
}

fn rsa_key(id: &str, bytes: usize) -> Value {
    json!({"kty": "RSA", "kid": id, "alg": "RS256", "e": "AQAB", "n": URL_SAFE_NO_PAD.encode(vec![255_u8; bytes])})
}

fn key_set(keys: &[Value]) -> Result<Provider, InvalidIssuer> {
    Provider::default().with_key_set(json!({"keys": keys}).to_string().as_bytes())
}

#[test]
fn a_bearer_token_is_recognized_in_every_form_that_sdks_send() {
    for (text, token) in [
        ("Bearer eyJ.a.b", Some("eyJ.a.b")),
        ("bearer  opaque", Some("opaque")),
        ("eyJ.a.b", Some("eyJ.a.b")),
        ("SharedAccessSignature sr=hub.example&sig=AAAA&se=1", None),
        ("eHh4eHh4eHh4eHh4eHh4eA==", None),
        ("", None),
    ] {
        assert_eq!(bearer_token(text), token, "{text}");
    }
}

#[test]
fn roles_combine_and_are_revoked_with_their_grant() {
    let directory = directory()
        .with_grant("corp", Grantee::Subject("ada"), Role::Consumer)
        .and_then(|directory| directory.with_grant("corp", Grantee::Group("ada"), Role::Owner))
        .unwrap();
    let user = test_user(&directory, "corp");
    assert_eq!(
        directory.roles(&user).unwrap().names(),
        ["reader", "consumer"]
    );
    let directory = directory.without_grant("corp", Grantee::Group("ops"), Role::Reader);
    assert_eq!(directory.roles(&user), Ok(Roles::from(Role::Consumer)));
}

#[test]
fn a_block_applies_to_every_audience_of_its_provider() {
    let directory = directory()
        .with_issuer("events", issuer(URL, "stream", 2))
        .unwrap();
    let user = test_user(&directory, "events");
    let directory = directory.with_block("corp", "ada").unwrap();
    assert_eq!(directory.roles(&user), Err(UserRefused::Blocked));
    assert_eq!(
        directory.clone().without_issuer("corp").roles(&user),
        Err(UserRefused::Blocked)
    );
    assert_eq!(
        directory.without_block("events", "ada").roles(&user),
        Ok(Roles::NONE)
    );
}

#[test]
fn a_sign_in_ends_when_its_issuer_is_recreated_or_changes_its_audience() {
    let user = test_user(&directory(), "corp");
    for (before, audience, expected) in [
        (directory(), "hub", Ok(Roles::from(Role::Reader))),
        (directory(), "other", Err(UserRefused::IssuerChanged)),
        (
            directory().without_issuer("corp"),
            "hub",
            Err(UserRefused::IssuerChanged),
        ),
    ] {
        let after = before
            .with_issuer("corp", issuer(URL, audience, 2))
            .unwrap();
        assert_eq!(after.roles(&user), expected);
    }
}

#[test]
fn a_hub_with_another_name_has_another_cookie_key() {
    let issuer = issuer(URL, "hub", 1);
    let key = |name: &str| issuer.cookie_key(&HubName::parse(name).unwrap());
    assert_ne!(key("hub.example"), key("trial.example"));
}

#[test]
fn an_invalid_issuer_is_refused_with_its_cause() {
    let mut with_client = issuer(URL, "hub", 2);
    with_client.settings.client_id = Some("hub".to_owned());
    for (name, new, cause) in [
        ("new", issuer("http://id.example", "a", 2), "https://"),
        (
            "new",
            issuer("https://me:secret@id.example", "a", 2),
            "credentials",
        ),
        ("new", issuer(URL, "", 2), "audience must have"),
        ("new", issuer(URL, "hub", 2), "same url and audience"),
        ("a b", issuer(URL, "a", 2), "name"),
        (
            "corp",
            issuer("https://other.example", "hub", 2),
            "delete it first",
        ),
        ("corp", with_client, "ID tokens"),
    ] {
        assert_refused(directory().with_issuer(name, new), cause);
    }
    assert_refused(directory().with_block("other", "ada"), "no issuer named");
    assert_eq!(
        issuer(URL, "https://iothubs.azure.net/", 1)
            .settings
            .warnings()
            .len(),
        1
    );
}

#[test]
fn metadata_must_name_the_issuer_exactly_and_use_tls() {
    for (metadata, cause) in [
        (
            json!({"issuer": "https://id.example/", "jwks_uri": URL}),
            "match exactly",
        ),
        (json!({"issuer": URL}), "no jwks_uri"),
        (
            json!({"issuer": URL, "jwks_uri": "http://id.example"}),
            "https://",
        ),
        (
            json!({"issuer": URL, "jwks_uri": URL, "authorization_endpoint": "javascript:1"}),
            "https://",
        ),
    ] {
        assert_refused(
            Provider::from_metadata(URL, metadata.to_string().as_bytes()),
            cause,
        );
    }
    assert_refused(Provider::from_metadata(URL, b"<html>"), "not JSON");
}

#[test]
fn key_order_and_unusable_keys_are_ignored() {
    let mut for_encryption = rsa_key("c", 256);
    for_encryption["use"] = json!("enc");
    let mut keys = vec![
        for_encryption,
        rsa_key("weak", 128),
        json!({"kty": "oct", "k": "AAAA"}),
    ];
    assert_refused(key_set(&keys), "has 0 signing keys");
    keys.extend([rsa_key("b", 256), rsa_key("a", 256)]);
    assert_eq!(
        key_set(&keys).unwrap(),
        key_set(&[rsa_key("a", 256), rsa_key("b", 256)]).unwrap()
    );
}

#[test]
fn the_largest_directory_fits_a_document_passes_a_restore_and_cannot_grow() {
    let long =
        |prefix: &str| prefix.to_owned() + &"x".repeat(MAX_ISSUER_SETTING_BYTES - prefix.len());
    let names = |count: usize| (0..count).map(|index| format!("{index:0MAX_CLAIM_BYTES$}"));
    let keys = Vec::from_iter(names(MAX_SIGNING_KEYS).map(|id| rsa_key(&id, 1024)));
    let url = long("https://id.example/");
    let mut directory = UserDirectory::default();
    for index in 0..MAX_ISSUERS {
        let name = index.to_string();
        let mut large = issuer(&url, &long(&name), 1);
        large.settings.client_id = Some(long("client"));
        large.settings.client_secret = Some(Secret::new(long("secret")));
        large.settings.scope = long("openid ");
        large.settings.groups_claim = long("groups");
        large.settings.ca_certificate = Some("x".repeat(MAX_ISSUER_CA_BYTES));
        large.provider = key_set(&keys).unwrap();
        large.provider.jwks_uri = url.clone();
        large.provider.authorization_endpoint = Some(url.clone());
        large.provider.token_endpoint = Some(url.clone());
        large.provider.device_authorization_endpoint = Some(url.clone());
        large.groups = names(MAX_ROLE_GRANTS / MAX_ISSUERS)
            .map(|group| (group, Roles::from(Role::Reader)))
            .collect();
        large.blocked = names(MAX_BLOCKED_USERS / MAX_ISSUERS).collect();
        directory = directory.with_issuer(&name, large).unwrap();
    }
    let stored = StoredDocument {
        etag: ETag::default(),
        bytes: codec::encode(1, &directory).into(),
    };
    assert!(stored.bytes.len() <= MAX_DOCUMENT_BYTES, "{stored:?}");
    DocumentKind::UserDirectory.validate(&stored).unwrap();
    assert!(stored.read::<UserDirectory>().unwrap() == directory);
    assert_refused(
        directory.clone().with_block("0", "ada"),
        "1000 blocked users",
    );
    assert_refused(
        directory
            .clone()
            .with_grant("0", Grantee::Group("ops"), Role::Reader),
        "1000 grants",
    );
    assert_refused(
        directory.with_issuer("new", issuer(URL, "hub", 1)),
        "4 issuers",
    );
}

#[test]
fn every_change_that_locks_an_owner_out_is_recognized() {
    let ops = Grantee::Group("ops");
    let before = || directory().with_grant("corp", ops, Role::Owner).unwrap();
    let user = test_user(&before(), "corp");
    for after in [
        before().without_issuer("corp"),
        before().without_grant("corp", ops, Role::Owner),
        before().with_block("corp", "ada").unwrap(),
        before()
            .with_issuer("corp", issuer(URL, "other", 2))
            .unwrap(),
    ] {
        assert_refused(after.require_owner(&user), "lock you out");
    }
    for after in [
        before().with_block("corp", "bob").unwrap(),
        before().with_issuer("corp", issuer(URL, "hub", 2)).unwrap(),
    ] {
        after.require_owner(&user).unwrap();
    }
}

#[test]
fn a_grant_or_block_of_either_subject_applies_but_none_of_a_name() {
    let ada = KnownUser {
        issuer_url: URL.to_owned(),
        subject: "ada".to_owned(),
        id_token_subject: Some("00u1".to_owned()),
        names: vec!["lovelace".to_owned()],
    };
    let known = KnownUsers::default().with(ada.clone(), |_| true).unwrap();
    let before = || directory().with_known_users(known.clone());
    for own in ["ada", "00u1"] {
        let mut user = test_user(&before(), "corp");
        user.subject = own.to_owned();
        for (named, applies) in [("ada", true), ("00u1", true), ("lovelace", false)] {
            let granted = before().with_grant("corp", Grantee::Subject(named), Role::Owner);
            let roles = granted.unwrap().roles(&user).unwrap();
            assert_eq!(roles.contains(Role::Owner), applies, "{own}, {named}");
            let blocked = before().with_block("corp", named).unwrap();
            assert_eq!(blocked.roles(&user).is_err(), applies, "{own}, {named}");
            assert_eq!(blocked.depends_on(&ada), applies, "{named}");
        }
    }
}

#[test]
fn a_block_follows_a_renamed_login() {
    let mut known = KnownUsers::default();
    for (subject, id) in [("ada", "00u1"), ("lovelace", "00u1"), ("grace", "00u2")] {
        let pair = KnownUser {
            issuer_url: URL.to_owned(),
            subject: subject.to_owned(),
            id_token_subject: Some(id.to_owned()),
            names: Vec::new(),
        };
        known = known.with(pair, |_| true).unwrap();
    }
    let blocked = directory().with_block("corp", "ada").unwrap();
    let blocked = blocked.with_known_users(known);
    for (subject, is_blocked) in [("lovelace", true), ("grace", false)] {
        let mut user = test_user(&blocked, "corp");
        user.subject = subject.to_owned();
        assert_eq!(blocked.roles(&user).is_err(), is_blocked, "{subject}");
    }
}

#[test]
fn only_an_issuer_that_allows_id_tokens_needs_the_second_layout() {
    let mut allowing = issuer(URL, "roost", 2);
    allowing.settings.client_id = Some("roost".to_owned());
    allowing.settings.allows_id_tokens = true;
    assert!(allowing.settings.warnings()[0].contains("ID tokens"));
    let both = directory().with_issuer("new", allowing).unwrap();
    for (directory, layout) in [(directory(), 1), (both, 2)] {
        let stored = StoredDocument {
            etag: ETag::default(),
            bytes: directory.encode_stored().into(),
        };
        assert_eq!(codec::version(&stored.bytes), Some(layout));
        assert_eq!(stored.read(), Ok(directory));
    }
}

#[test]
fn sign_ins_end_when_id_tokens_are_forbidden_but_not_when_they_are_allowed() {
    let user = test_user(&directory(), "corp");
    let mut allowing = issuer(URL, "hub", 2);
    allowing.settings.allows_id_tokens = true;
    let allowed = directory().with_issuer("corp", allowing).unwrap();
    assert!(allowed.roles(&user).is_ok());
    let forbidden = allowed.with_issuer("corp", issuer(URL, "hub", 3)).unwrap();
    assert_eq!(forbidden.roles(&user), Err(UserRefused::IssuerChanged));
}

#[test]
fn a_limited_grant_gives_no_role_and_ends_by_customer_or_with_its_user() {
    let customers = |names: &str| Customers::new(names.split(' ').map(str::to_owned)).unwrap();
    let (ops, role) = (Grantee::Group("ops"), Role::Contributor);
    let granted = || {
        let first = directory().with_limited_grant("corp", ops, role, customers("a"));
        let both = first
            .unwrap()
            .with_limited_grant("corp", ops, role, customers("b"));
        both.unwrap()
    };
    let user = test_user(&granted(), "corp");
    assert_eq!(granted().roles(&user), Ok(Role::Reader.into()));
    let without = |names| granted().without_limited_grant("corp", ops, role, &customers(names));
    let replaced = granted()
        .with_issuer("corp", issuer(URL, "hub", 2))
        .unwrap();
    let recreated = granted()
        .without_issuer("corp")
        .with_issuer("corp", issuer(URL, "hub", 1));
    for (directory, expected) in [
        (granted(), "a b"),
        (replaced, "a b"),
        (without("a c"), "b"),
        (without("a b"), ""),
        (granted().without_grant("corp", ops, role), ""),
        (granted().with_block("corp", "ada").unwrap(), ""),
        (recreated.unwrap(), ""),
    ] {
        let stored = StoredDocument {
            etag: ETag::default(),
            bytes: directory.encode_stored().into(),
        };
        let rights = stored
            .read::<UserDirectory>()
            .unwrap()
            .customer_rights(&user);
        assert_eq!(
            Vec::from_iter(rights.action_names().into_keys()).join(" "),
            expected
        );
    }
    assert_eq!(without("a b").encode_stored(), directory().encode_stored());
    let owner = directory().with_limited_grant("corp", ops, Role::Owner, customers("a"));
    assert_refused(owner, "reader");
}

#[test]
fn limited_grants_have_limits_on_their_number_and_their_names() {
    let grant = |directory: UserDirectory, number: usize, customers: usize| {
        let names = Customers::new((0..customers).map(|it| format!("{it:064}"))).unwrap();
        let group = format!("{number:064}");
        directory.with_limited_grant("corp", Grantee::Group(&group), Role::Reader, names)
    };
    for (customers, fitting) in [
        (1, MAX_LIMITED_GRANTS),
        (63, MAX_LIMITED_GRANT_BYTES / (64 * 64)),
    ] {
        let full = (0..fitting).try_fold(directory(), |it, number| grant(it, number, customers));
        let full = full.unwrap();
        assert!(full.encode_stored().len() < 2 * MAX_LIMITED_GRANT_BYTES);
        assert_refused(grant(full, fitting, 1), "limited to customers");
    }
}
