use proptest::prelude::*;

use super::*;

const CITY: &str = "{\"ort\":\"Köln\"}\n";

/// Encodes `text` as UTF-16 without a byte order mark.
fn utf16(text: &str, bytes_of: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(bytes_of).collect()
}

fn with(mark: &[u8], bytes: &[u8]) -> Vec<u8> {
    [mark, bytes].concat()
}

#[test]
fn a_file_reads_the_same_whatever_program_saved_it() {
    let little = utf16(CITY, u16::to_le_bytes);
    let big = utf16(CITY, u16::to_be_bytes);
    for (saved, bytes) in [
        ("plain", CITY.as_bytes().to_vec()),
        (
            "Notepad, UTF-8 with mark",
            with(b"\xef\xbb\xbf", CITY.as_bytes()),
        ),
        ("PowerShell, UTF-16", with(b"\xff\xfe", &little)),
        ("UTF-16, big end first", with(b"\xfe\xff", &big)),
        ("UTF-16 without mark", little),
        ("the same, big end first", big),
        ("Windows line ends", CITY.replace('\n', "\r\n").into_bytes()),
        (
            "line ends of old Macs",
            CITY.replace('\n', "\r").into_bytes(),
        ),
        ("filled up with zero bytes", with(CITY.as_bytes(), &[0; 99])),
    ] {
        assert_eq!(decode(&bytes).as_deref(), Ok(CITY), "{saved}");
    }
}

#[test]
fn ansi_is_named_with_its_line() {
    let mut ansi = b"{}\r\n{}\r\n{\"ort\":\"K".to_vec();
    ansi.extend(b"\xf6ln\"}\r\n");
    let refused = decode(&ansi).unwrap_err();
    assert_eq!(refused, InvalidText::NotUtf8 { line: 3 });
    assert!(refused.to_string().contains("ANSI"), "{refused}");
    assert_eq!(decode(b"caf\xe9"), Err(InvalidText::NotUtf8 { line: 1 }));
}

#[test]
fn input_that_is_not_text_is_named() {
    for (bytes, told) in [
        (&b"PK\x03\x04\x14\x00"[..], "Excel workbook"),
        (b"\x1f\x8b\x08\x00", "gzip"),
        (b"\xff\xfe{\x00\x00\xd8\x00\x00", "UTF-16"),
        (b"\xff\xfe{", "UTF-16"),
    ] {
        let refused = decode(bytes).unwrap_err().to_string();
        assert!(refused.contains(told), "{bytes:?}: {refused}");
    }
}

#[test]
fn zero_bytes_between_texts_are_not_ignored() {
    assert_eq!(decode(b"a\0\0b\0\0").as_deref(), Ok("a\0b"));
    assert_eq!(decode(b"\0\0\0\0").as_deref(), Ok(""));
}

#[test]
fn short_texts_are_texts() {
    for text in ["", "1", "{}", "[1]"] {
        assert_eq!(decode(text.as_bytes()).as_deref(), Ok(text));
        assert_eq!(decode(&utf16(text, u16::to_le_bytes)).as_deref(), Ok(text));
    }
}

proptest! {
    #[test]
    fn the_pieces_make_no_difference(
        text in "[a{ö😀\r\n\u{feff}\0]{0,30}",
        wide: bool,
        sizes in prop::collection::vec(1usize..7, 1..9),
    ) {
        let bytes = if wide { with(b"\xff\xfe", &utf16(&text, u16::to_le_bytes)) } else { text.into_bytes() };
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
    fn no_bytes_make_it_panic(bytes: Vec<u8>) {
        let _ = decode(&bytes);
    }
}
