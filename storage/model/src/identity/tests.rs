use proptest::prelude::*;

use super::*;
use crate::channel::Channel;
use crate::codec;
use crate::id::NodeId;
use crate::key::SymmetricKey;

const SHA1: &str = "0123456789abcdef0123456789ABCDEF01234567";

fn sample() -> IdentityRecord {
    let key = |byte| SymmetricKey::from_bytes(vec![byte; 16]).unwrap();
    IdentityRecord {
        identity: "dev1/mod".parse().unwrap(),
        generation: Generation(2),
        etag: ETag(3),
        status: Status::Disabled,
        status_reason: Some("lost".into()),
        status_updated_at: Timestamp(4),
        authentication: Authentication::Sas(SymmetricKeys {
            primary: key(0xaa),
            secondary: key(0xbb),
        }),
        iot_edge: true,
        device_scope: None,
        parent_scopes: vec!["s".into()],
        created_at: Timestamp(300),
        connection_state_updated_at: Timestamp::NEVER,
        last_activity_at: Timestamp(5),
        subscriptions: Some(Channels::NONE.with(Channel::Methods)),
        last_ending: Some(Ending {
            reason: DetachReason::Revoked,
            node: NodeId(3),
        }),
        managed_by: Some("me".into()),
        model_id: Some("dtmi:x;1".into()),
    }
}

/// Returns the encoding after the version byte. Never edit it: a layout change needs a new version.
fn golden() -> Vec<u8> {
    let mut golden = Vec::new();
    golden.extend(b"\x04dev1\x01\x03mod"); // identity
    golden.extend([2, 3, 1]); // generation, etag, status
    golden.extend(b"\x01\x04lost\x04"); // status reason, status updated at
    golden.push(0); // sas
    golden.push(16);
    golden.extend([0xaa; 16]);
    golden.push(16);
    golden.extend([0xbb; 16]);
    golden.extend([1, 0]); // edge, no device scope
    golden.extend(b"\x01\x01s"); // parent scopes
    golden.extend([251, 0x2c, 0x01, 0, 5]); // created, connection state, activity
    golden.extend([1, 1 << 4]); // subscriptions
    golden.extend(b"\x01\x03\x03\x01\x02me"); // last ending, managed by
    golden
}

#[test]
fn version_2_of_the_record_has_these_bytes() {
    let golden = [b"\x02", golden().as_slice(), b"\x01\x08dtmi:x;1"].concat();
    assert_eq!(codec::encode(IdentityRecord::VERSION, &sample()), golden);
    assert_eq!(IdentityRecord::read(&golden), Ok(sample()));
}

#[test]
fn a_version_1_record_decodes_without_a_model_id() {
    let golden = [b"\x01", golden().as_slice()].concat();
    let read = IdentityRecord::read(&golden);
    let model_id = None;
    assert_eq!(
        read,
        Ok(IdentityRecord {
            model_id,
            ..sample()
        })
    );
}

#[test]
fn authentication_discriminants_are_stable() {
    let thumbprints = Thumbprints {
        primary: None,
        secondary: Some("AB".into()),
    };
    let table = [
        (
            Authentication::SelfSigned(thumbprints),
            &b"\x01\x01\x00\x01\x02AB"[..],
        ),
        (Authentication::CertificateAuthority, b"\x01\x02"),
        (Authentication::None, b"\x01\x03"),
    ];
    for (authentication, golden) in table {
        assert_eq!(codec::encode(1, &authentication), golden);
        assert_eq!(codec::decode(1, golden), Ok((1, authentication)));
    }
}

#[test]
fn names_match_the_json_of_identity_documents() {
    assert_eq!(sample().authentication.type_name(), "sas");
    let self_signed = Authentication::SelfSigned(Thumbprints::default());
    assert_eq!(self_signed.type_name(), "selfSigned");
    assert_eq!(
        Authentication::CertificateAuthority.type_name(),
        "certificateAuthority"
    );
    assert_eq!(Authentication::None.type_name(), "none");
    assert_eq!(Status::Enabled.name(), "enabled");
    assert_eq!(Status::parse("Disabled"), Some(Status::Disabled));
    assert_eq!(Status::parse("off"), None);
    assert!(!sample().is_enabled());
}

#[test]
fn thumbprints_have_40_or_64_hexadecimal_digits() {
    let parse = |text: &str| Thumbprints::parse(Some(text), None);
    assert!(parse(SHA1).is_ok());
    assert!(parse(&"a".repeat(64)).is_ok());
    for length in [0, 39, 41, 63, 65] {
        assert_eq!(
            parse(&"a".repeat(length)),
            Err(InvalidThumbprint::Length(length)),
            "{length}"
        );
    }
    for other in ['g', 'é'] {
        let result = parse(&other.to_string().repeat(40));
        assert_eq!(result, Err(InvalidThumbprint::Character(other)));
    }
}

#[test]
fn thumbprints_printed_by_other_tools_are_accepted() {
    let lower = SHA1.to_ascii_lowercase();
    let upper = SHA1.to_ascii_uppercase();
    let pairs = |separator: &str| {
        let digits: Vec<char> = SHA1.chars().collect();
        let pairs = digits.chunks(2).map(|pair| pair.iter().collect::<String>());
        pairs.collect::<Vec<_>>().join(separator)
    };
    for input in [
        lower.clone(),
        pairs(":"),
        pairs(" "),
        pairs("-"),
        format!("\u{200e}{lower}"),
        format!("\u{200e}{} \r\n", pairs(" ")),
        format!("SHA1 Fingerprint={}", pairs(":")),
        format!("sha1 Fingerprint={}\n", pairs(":")),
        format!("SHA-1: {}", pairs(":")),
        format!("\"{SHA1}\""),
        format!("Thumbprint : {SHA1}"),
    ] {
        let read = tidy_thumbprint(&input);
        assert_eq!(read.as_deref(), Ok(upper.as_str()), "{input:?}");
    }
}

#[test]
fn thumbprints_match_in_any_case() {
    let thumbprints = Thumbprints::parse(None, Some(SHA1)).unwrap();
    assert!(thumbprints.contains(&SHA1.to_ascii_lowercase()));
    assert!(!thumbprints.contains(&"0".repeat(40)));
    assert!(!Thumbprints::default().contains(""));
}

#[test]
fn debug_shows_no_key() {
    assert!(format!("{:?}", sample()).contains("redacted"));
}

proptest! {
    #[test]
    fn arbitrary_bytes_never_panic(bytes: Vec<u8>) {
        let _ = IdentityRecord::read(&bytes);
    }

    #[test]
    fn a_damaged_record_never_panics(at in 0usize..80, to: u8) {
        let mut bytes = codec::encode(1, &sample());
        if let Some(byte) = bytes.get_mut(at) {
            *byte = to;
        }
        let _ = IdentityRecord::read(&bytes);
    }
}
