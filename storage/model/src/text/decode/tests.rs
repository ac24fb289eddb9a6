use proptest::prelude::*;

use super::*;

const SAMPLE: &str = "{\"ort\":\"Köln\"}\n";

/// Encodes `text` as UTF-16 without a byte order mark.
fn utf16(text: &str, bytes_of: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(bytes_of).collect()
}

fn concat_bytes(prefix: &[u8], bytes: &[u8]) -> Vec<u8> {
    [prefix, bytes].concat()
}

#[test]
fn all_supported_encodings_decode_to_the_same_text() {
    let little = utf16(SAMPLE, u16::to_le_bytes);
    let big = utf16(SAMPLE, u16::to_be_bytes);
    for (case, bytes) in [
        ("plain", SAMPLE.as_bytes().to_vec()),
        (
            "Notepad, UTF-8 with mark",
            concat_bytes(b"\xef\xbb\xbf", SAMPLE.as_bytes()),
        ),
        ("PowerShell, UTF-16", concat_bytes(b"\xff\xfe", &little)),
        ("UTF-16, big-endian", concat_bytes(b"\xfe\xff", &big)),
        ("UTF-16 without mark", little),
        ("the same, big-endian", big),
        (
            "Windows line ends",
            SAMPLE.replace('\n', "\r\n").into_bytes(),
        ),
        (
            "line ends of old Macs",
            SAMPLE.replace('\n', "\r").into_bytes(),
        ),
    ] {
        assert_eq!(decode(&bytes).as_deref(), Ok(SAMPLE), "{case}");
    }
}

#[test]
fn ansi_input_is_reported_with_its_line() {
    let mut ansi = b"{}\r\n{}\r\n{\"ort\":\"K".to_vec();
    ansi.extend(b"\xf6ln\"}\r\n");
    let error = decode(&ansi).unwrap_err();
    assert_eq!(error, InvalidText::NotUtf8 { line: 3 });
    assert!(error.to_string().contains("ANSI"), "{error}");
    assert_eq!(decode(b"caf\xe9"), Err(InvalidText::NotUtf8 { line: 1 }));
}

#[test]
fn binary_input_is_reported_with_its_format() {
    for (bytes, expected) in [
        (&b"PK\x03\x04\x14\x00"[..], "Excel workbook"),
        (b"PK\x03\x04", "CSV UTF-8"),
        (b"\xd0\xcf\x11\xe0", "CSV UTF-8"),
        (b"\x1f\x8b\x08\x00", "gzip"),
        (b"\xff\xfe{\x00\x00\xd8\x00\x00", "UTF-16"),
        (b"\xff\xfe{", "UTF-16"),
    ] {
        let error = decode(bytes).unwrap_err().to_string();
        assert!(error.contains(expected), "{bytes:?}: {error}");
    }
}

#[test]
fn short_inputs_are_decoded() {
    for text in ["", "1", "{}", "[1]"] {
        assert_eq!(decode(text.as_bytes()).as_deref(), Ok(text));
        assert_eq!(decode(&utf16(text, u16::to_le_bytes)).as_deref(), Ok(text));
    }
}

proptest! {
    #[test]
    fn chunk_boundaries_do_not_affect_the_output(
        text in "[a{ö😀\r\n\u{feff}\0]{0,30}",
        is_utf16: bool,
        sizes in prop::collection::vec(1usize..7, 1..9),
    ) {
        let bytes = if is_utf16 { concat_bytes(b"\xff\xfe", &utf16(&text, u16::to_le_bytes)) } else { text.into_bytes() };
        let mut decoder = Decoder::default();
        let mut out = String::new();
        let mut rest = &bytes[..];
        let mut failed = None;
        for size in sizes.iter().cycle() {
            if rest.is_empty() {
                break;
            }
            let (piece, later) = rest.split_at((*size).min(rest.len()));
            rest = later;
            failed = decoder.push(piece, &mut out).err();
            if failed.is_some() {
                break;
            }
        }
        let pieces = match failed {
            Some(error) => Err(error),
            None => decoder.finish(&mut out).map(|()| out),
        };
        prop_assert_eq!(pieces, decode(&bytes));
    }

    #[test]
    fn arbitrary_bytes_never_panic(bytes: Vec<u8>) {
        let _ = decode(&bytes);
    }
}
