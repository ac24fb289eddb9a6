use proptest::prelude::*;

use super::*;

const TWO_DOCUMENTS: &str = "{\"id\":\"Köln\"}\n\n{\"id\":\"b\"}";

/// Returns each line number with its document, or with `!` and the error.
fn read(bytes: &[u8], chunk_size: usize) -> Vec<(u64, String)> {
    let mut reader = Reader::new(1);
    let mut items: Vec<Item> = bytes
        .chunks(chunk_size)
        .flat_map(|bytes| reader.push(bytes))
        .collect();
    items.extend(reader.end());
    let results = items.into_iter().filter_map(|item| match item.content {
        Content::Empty => None,
        Content::Document(text) => Some((item.line, text)),
        Content::Invalid(error) => Some((item.line, format!("!{}", error.text()))),
    });
    results.collect()
}

fn lines(expected: &[(u64, &str)]) -> Vec<(u64, String)> {
    let expected = expected.iter();
    expected
        .map(|(line, text)| (*line, (*text).to_owned()))
        .collect()
}

fn utf16(text: &str) -> Vec<u8> {
    text.encode_utf16().flat_map(u16::to_le_bytes).collect()
}

#[test]
fn json_lines_are_read_in_every_supported_encoding() {
    let expected = lines(&[(1, "{\"id\":\"Köln\"}"), (3, "{\"id\":\"b\"}")]);
    for (case, bytes) in [
        ("plain", TWO_DOCUMENTS.as_bytes().to_vec()),
        (
            "with a BOM",
            [b"\xef\xbb\xbf", TWO_DOCUMENTS.as_bytes()].concat(),
        ),
        (
            "by Windows",
            TWO_DOCUMENTS.replace('\n', "\r\n").into_bytes(),
        ),
        (
            "UTF-16",
            [b"\xff\xfe".to_vec(), utf16(TWO_DOCUMENTS)].concat(),
        ),
        ("UTF-16 without a BOM", utf16(TWO_DOCUMENTS)),
        (
            "by a spreadsheet",
            b"\"{\"\"id\"\":\"\"K\xc3\xb6ln\"\"}\"\r\n\r\n\"{\"\"id\"\":\"\"b\"\"}\"".to_vec(),
        ),
    ] {
        for chunk_size in [1, 3, 1000] {
            assert_eq!(read(&bytes, chunk_size), expected, "{case}, {chunk_size}");
        }
    }
}

#[test]
fn documents_are_found_in_lists_and_over_several_lines_and_in_tables() {
    let expected = lines(&[(2, "{\"id\":\"a\"}"), (3, "{\"id\": \"b\"}")]);
    assert_eq!(
        read(b"[\n{\"id\":\"a\"},\n{\"id\":\n\"b\"}]\n", 5),
        expected
    );
    let expected = lines(&[(2, "{\"id\":\"a\",\"status\":\"disabled\"}")]);
    assert_eq!(read(b"id,status\na,disabled\n", 5), expected);
}

#[test]
fn an_undecodable_line_is_reported_and_the_others_are_read() {
    let found = read(b"{\"id\":\"a\"}\n{\"id\":\"K\xf6ln\"}\n{\"id\":\"b\"}\n", 7);
    assert_eq!(found.len(), 3, "{found:?}");
    assert!(found[1].1.starts_with("!line 2 is not UTF-8"), "{found:?}");
}

#[test]
fn a_body_without_documents_is_reported_once() {
    let found = read(b"dear hub,\nplease make\nme some devices\n", 9);
    assert_eq!(found.len(), 1, "{found:?}");
    assert!(found[0].1.contains("neither"), "{found:?}");
}

#[test]
fn the_last_item_has_the_number_of_the_last_line() {
    let mut reader = Reader::new(10);
    reader.push(b"{}\n\n\n");
    assert_eq!(reader.end().last().map(|item| item.line), Some(12));
}

proptest! {
    #[test]
    fn the_reader_never_panics(bytes: Vec<u8>, chunk_size in 1usize..9) {
        read(&bytes, chunk_size);
    }
}
