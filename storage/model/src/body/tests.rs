use std::collections::BTreeMap;
use std::io::Write as _;

use flate2::Compression;
use flate2::write::GzEncoder;
use proptest::prelude::*;
use protox::file::{ChainFileResolver, File, FileResolver, GoogleFileResolver};
use serde_json::json;

use super::*;

const PROTO: &str = r#"
    syntax = "proto3";
    import "google/protobuf/timestamp.proto";
    enum Mode { OFF = 0; HEAT = 1; }
    message Tele {
        uint64 total = 1;
        optional float flow = 2;
        Mode mode = 3;
        map<int32, string> names = 4;
        google.protobuf.Timestamp at = 5;
        repeated Tele parts = 6;
    }"#;

/// The same map from Python's `cbor2` and `msgpack`: an integer key with bytes, NaN, a time, a decimal number, a float of
/// 32 bits, and the largest integer.
const CBOR: &str = "a6014261626164c48221196ab36166fa41aa66666174c074323032362d30312d30315430303a30303a30305a636269671bffffffffffffffff636e616ef97e00";
const MESSAGE_PACK: &str = "8601c4026162a36e616eca7fc00000a174d6ff6955b900a164ca43889333a166ca41aa6666a3626967cfffffffffffffffff";
/// A `Tele` with `flow`, `names` and `at`.
const PROTOBUF: &str = "156666aa41220508071201612a060880f2d6ca06";

struct Proto;

impl FileResolver for Proto {
    fn open_file(&self, name: &str) -> Result<File, protox::Error> {
        File::from_source(name, PROTO)
    }
}

fn decoder(device_prefix: &str, format: BodyFormat) -> Decoder {
    Decoder {
        topic: String::new(),
        content_type: String::new(),
        device_prefix: device_prefix.to_owned(),
        format,
    }
}

fn protobuf(message: &str) -> BodyFormat {
    let mut files = ChainFileResolver::new();
    files.add(GoogleFileResolver::new());
    files.add(Proto);
    let mut compiler = protox::Compiler::with_file_resolver(files);
    compiler
        .include_imports(true)
        .open_file("tele.proto")
        .unwrap();
    BodyFormat::Protobuf {
        descriptors: compiler.encode_file_descriptor_set(),
        message: message.to_owned(),
    }
}

fn compile(all: impl IntoIterator<Item = Decoder>) -> Result<Decoders, String> {
    let named = all
        .into_iter()
        .enumerate()
        .map(|(index, it)| (format!("{index:02}"), it));
    Decoders::compile(&BTreeMap::from_iter(named))
}

static DECODERS: std::sync::LazyLock<Decoders> = std::sync::LazyLock::new(|| {
    compile([
        decoder("cbor", BodyFormat::Cbor),
        decoder("msgpack", BodyFormat::MessagePack),
        decoder("protobuf", protobuf("Tele")),
    ])
    .unwrap()
});

/// Reads the body of a device, whose id chooses the format.
fn read_from(device: &str, bytes: &[u8]) -> Result<Json, Unreadable> {
    read(
        &Payload {
            device,
            bytes,
            ..Payload::default()
        },
        &DECODERS,
    )
}

fn bytes_of(hex: &str) -> Vec<u8> {
    hex::decode(hex).unwrap()
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

fn encodings(tree: &Json) -> [(&'static str, Vec<u8>); 3] {
    let mut cbor = Vec::new();
    ciborium::into_writer(tree, &mut cbor).unwrap();
    [
        ("json", tree.to_string().into_bytes()),
        ("cbor", cbor),
        ("msgpack", rmp_serde::to_vec(tree).unwrap()),
    ]
}

#[test]
fn values_that_json_lacks_become_its_nearest() {
    for (device, hex, time) in [
        ("cbor", CBOR, "2026-01-01T00:00:00Z"),
        ("msgpack", MESSAGE_PACK, "2026-01-01T00:00:00.0000000Z"),
    ] {
        let expected =
            json!({"1": "YWI=", "nan": null, "t": time, "d": 273.15, "f": 21.3, "big": u64::MAX});
        assert_eq!(read_from(device, &bytes_of(hex)), Ok(expected));
    }
}

#[test]
fn an_absent_protobuf_field_is_zero_unless_it_has_presence() {
    let zeros = json!({"total": 0, "mode": 0, "names": {}, "parts": []});
    assert_eq!(read_from("protobuf", b""), Ok(zeros));
    let expected = json!({"total": 0, "flow": 21.3, "mode": 0, "names": {"7": "a"}, "at": "2026-01-01T00:00:00.0000000Z", "parts": []});
    assert_eq!(read_from("protobuf", &bytes_of(PROTOBUF)), Ok(expected));
    // Only the field 9, of another message.
    let error = read_from("protobuf", &[0x48, 1]).unwrap_err().to_string();
    assert!(error.ends_with("it has no field of Tele"), "{error}");
}

#[test]
fn json_wins_over_a_decoder_and_a_decoder_over_the_content_type() {
    assert_eq!(read_from("protobuf", br#"{"t":1}"#), Ok(json!({"t": 1})));
    let on_topic = Decoder {
        topic: "heat/{deviceId}/#".to_owned(),
        ..decoder("", BodyFormat::MessagePack)
    };
    let decoders = compile([on_topic]).unwrap();
    // An array in CBOR, and a map in MessagePack.
    for (topic, content_type, expected) in [
        ("heat/d/tele", "application/cbor", Ok(json!({}))),
        ("heat/e/tele", "application/senml+CBOR; x=1", Ok(json!([]))),
        ("heat/e/tele", "application/x-msgpack", Ok(json!({}))),
        (
            "heat/e/tele",
            "application/octet-stream",
            Err(Unreadable::Binary),
        ),
    ] {
        let payload = Payload {
            device: "d",
            topic: Some(topic),
            content_type: Some(content_type),
            bytes: &[0x80],
            ..Payload::default()
        };
        assert_eq!(read(&payload, &decoders), expected, "{content_type}");
    }
}

#[test]
fn text_is_read_in_its_declared_encoding_or_despite_invalid_characters() {
    assert_eq!(
        read_from("d", b"{\"t\":21,\"u\":\"\xb0C\"}").unwrap()["t"],
        21
    );
    let bytes = Vec::from_iter(r#"{"u":"°C"}"#.encode_utf16().flat_map(u16::to_le_bytes));
    let payload = Payload {
        content_encoding: Some("utf-16"),
        bytes: &bytes,
        ..Payload::default()
    };
    assert_eq!(read(&payload, &DECODERS), Ok(json!({"u": "°C"})));
    assert_eq!(
        read_from("d", b"[info] started\n"),
        Ok(json!("[info] started"))
    );
}

#[test]
fn each_format_has_the_same_limits() {
    let nested = |depth| (0..depth).fold(json!(1), |inner, _| json!([inner]));
    for (tree, fits) in [
        (json!(vec![1; MAX_VALUES]), true),
        (json!(vec![1; MAX_VALUES + 1]), false),
        (json!(vec![json!({"a": []}); MAX_VALUES]), true),
        (nested(MAX_DEPTH), true),
        (nested(MAX_DEPTH + 1), false),
    ] {
        for (device, bytes) in encodings(&tree) {
            let expected = fits.then(|| tree.clone()).ok_or(Unreadable::TooManyValues);
            assert!(read_from(device, &bytes) == expected, "{device}, {fits}");
        }
    }
    assert_eq!(
        read_from("protobuf", &[0x32, 0].repeat(MAX_VALUES)),
        Err(Unreadable::TooManyValues)
    );
}

#[test]
fn a_bad_body_names_its_cause() {
    let whole = gzip(b"[1]");
    let mut understated = gzip(&[b' '; 2 * MAX_INFLATED_BYTES]);
    let size = understated.len() - 4;
    understated[size..].copy_from_slice(&9_u32.to_le_bytes());
    for (device, bytes, cause) in [
        ("d", br#"{"t":"#.to_vec(), "not valid JSON"),
        ("d", bytes_of(CBOR), "no decoder matches"),
        (
            "d",
            gzip(&[b' '; MAX_INFLATED_BYTES + 1]),
            "1 MiB after gzip",
        ),
        ("d", understated, "not valid gzip"),
        ("d", whole.repeat(2), "exactly one member"),
        ("cbor", bytes_of(&CBOR[..20]), "ends too early"),
        ("cbor", bytes_of("9bffffffffffffffff"), "ends too early"),
        ("cbor", bytes_of("0101"), "1 bytes follow"),
        ("msgpack", bytes_of("dbffffffff"), "not valid MessagePack"),
        ("protobuf", bytes_of("0a05"), "not valid protobuf"),
    ] {
        let error = read_from(device, &bytes).unwrap_err().to_string();
        assert!(error.contains(cause), "{error}");
    }
}

#[test]
fn a_bad_decoder_is_refused() {
    let garbage = BodyFormat::Protobuf {
        descriptors: PROTO.into(),
        message: "Tele".to_owned(),
    };
    for (all, cause) in [
        (vec![decoder("", garbage)], "not a complete descriptor set"),
        (vec![decoder("", protobuf("Teel"))], "only Tele"),
        (
            vec![decoder("", BodyFormat::Cbor); 33],
            "at most 32 decoders",
        ),
    ] {
        let error = compile(all).unwrap_err();
        assert!(error.contains(cause), "{error}");
    }
}

fn any_tree() -> impl Strategy<Value = Json> {
    let leaf = prop_oneof![
        any::<i64>().prop_map(Json::from),
        (-99_999..99_999).prop_map(|it| Json::from(f64::from(it) / 100.0)),
        any::<bool>().prop_map(Json::from),
        "\\PC{0,300}".prop_map(Json::from),
        Just(Json::Null),
    ];
    let tree = leaf.prop_recursive(3, 32, 5, |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..5).prop_map(Json::from),
            prop::collection::btree_map("\\PC{0,3}", inner, 0..5).prop_map(Json::from_iter),
        ]
    });
    tree.prop_map(|it| json!({"v": it}))
}

proptest! {
    #[test]
    fn a_tree_is_the_same_in_each_format(tree in any_tree()) {
        for (device, bytes) in encodings(&tree) {
            prop_assert_eq!(&read_from(device, &bytes).unwrap(), &tree);
            prop_assert_eq!(&read_from(device, &gzip(&bytes)).unwrap(), &tree);
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(20_000))]

    #[test]
    fn a_damaged_body_is_refused_or_stays_within_the_limits(
        (device, hex) in prop::sample::select(&[("cbor", CBOR), ("msgpack", MESSAGE_PACK), ("protobuf", PROTOBUF)]),
        edits in prop::collection::vec(any::<(prop::sample::Index, u8, bool)>(), 1..6),
        is_compressed: bool,
    ) {
        let mut bytes = if is_compressed { gzip(&bytes_of(hex)) } else { bytes_of(hex) };
        for (at, byte, inserts) in edits {
            let at = at.index(bytes.len());
            bytes.splice(at..at + usize::from(!inserts), [byte]);
        }
        if let Ok(tree) = read_from(device, &bytes) {
            prop_assert!(count_values(&tree, MAX_DEPTH).is_some());
        }
    }
}
