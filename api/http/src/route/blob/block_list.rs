//! Parses block ids, and the XML of Put Block List: `<BlockList><Latest>id</Latest>…</BlockList>`.
//! Also writes the XML of Get Block List.

use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use base64::{Engine as _, alphabet};
use roost_files::{BlockId, ListEntry};

use crate::error::{BlobCode, FileFailure};

const BASE64: GeneralPurpose = GeneralPurpose::new(
    &alphabet::STANDARD,
    GeneralPurposeConfig::new()
        .with_decode_padding_mode(DecodePaddingMode::Indifferent)
        .with_decode_allow_trailing_bits(true),
);

pub(super) fn parse_id(text: &str) -> Result<BlockId, FileFailure> {
    let id = BASE64
        .decode(text)
        .ok()
        .and_then(|bytes| BlockId::new(&bytes).ok());
    id.ok_or_else(|| {
        let text = format!("invalid block id \"{text:.100}\": must be 1 to 64 bytes in base64");
        FileFailure::new(BlobCode::InvalidBlockId, text)
    })
}

pub(super) fn parse(xml: &[u8]) -> Result<Vec<ListEntry>, FileFailure> {
    let text = std::str::from_utf8(xml).map_err(|_| malformed("bytes that are not UTF-8"))?;
    let mut rest = text.trim_start_matches('\u{feff}');
    let root = next_tag(&mut rest)?;
    if root.trim_end_matches('/').split_whitespace().next() != Some("BlockList") {
        return Err(malformed(root));
    }
    let mut entries = Vec::new();
    while !root.ends_with('/') {
        let tag = next_tag(&mut rest)?;
        let entry = match tag {
            "/BlockList" => break,
            "Latest" => ListEntry::Latest,
            "Uncommitted" => ListEntry::Uncommitted,
            "Committed" => ListEntry::Committed,
            _ => return Err(malformed(tag)),
        };
        let (id, after) = rest.split_at(rest.find('<').unwrap_or(rest.len()));
        rest = after;
        let end = next_tag(&mut rest)?;
        if end.strip_prefix('/') != Some(tag) {
            return Err(malformed(end));
        }
        entries.push(entry(parse_id(id.trim())?));
    }
    match rest.trim_matches(|c: char| c.is_whitespace() || c == '\0') {
        "" => Ok(entries),
        trailing => Err(malformed(trailing)),
    }
}

/// Writes `CommittedBlocks` or `UncommittedBlocks`, from the ids and sizes of blocks.
pub(super) fn element(name: &str, blocks: &[(BlockId, u64)]) -> String {
    let mut xml = format!("<{name}>");
    xml.extend(blocks.iter().map(|(id, size)| {
        let id = BASE64.encode(id.as_bytes());
        format!("<Block><Name>{id}</Name><Size>{size}</Size></Block>")
    }));
    xml.extend(["</", name, ">"]);
    xml
}

/// Returns the text between the brackets of the next tag. Skips blanks, comments and the XML declaration.
fn next_tag<'a>(rest: &mut &'a str) -> Result<&'a str, FileFailure> {
    loop {
        let text = rest.trim_start();
        let end = if text.starts_with("<!--") { "-->" } else { ">" };
        let tag = text.strip_prefix('<').and_then(|text| text.split_once(end));
        let (tag, after) =
            tag.ok_or_else(|| malformed(if text.is_empty() { "its end" } else { text }))?;
        *rest = after;
        if !tag.starts_with('?') && !tag.starts_with("!--") {
            return Ok(tag.trim_end());
        }
    }
}

fn malformed(found: &str) -> FileFailure {
    let text = format!(
        "invalid block list at \"{found:.40}\": expected a BlockList with Latest, Uncommitted and Committed elements"
    );
    FileFailure::new(BlobCode::InvalidXmlDocument, text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_client_format_of_a_list_is_parsed() {
        let id = |text: &str| BlockId::new(text.as_bytes()).unwrap();
        let list = "\u{feff}<?xml version='1.0' encoding=\"utf-8\"?>\r\n<BlockList xmlns=\"\">\r\n <!-- a > b -->\
            <Latest>YQ==</Latest><Committed> Yg </Committed>\n<Uncommitted>ICAgICAw</Uncommitted ></BlockList>\n";
        let expected = [
            ListEntry::Latest(id("a")),
            ListEntry::Committed(id("b")),
            ListEntry::Uncommitted(id("     0")),
        ];
        assert_eq!(parse(list.as_bytes()).unwrap(), expected);
        for empty in ["<BlockList/>", "<BlockList />", "<BlockList></BlockList>"] {
            assert_eq!(parse(empty.as_bytes()).unwrap(), []);
        }
    }

    #[test]
    fn a_truncated_or_malformed_list_is_refused() {
        for (list, code) in [
            ("", "InvalidXmlDocument"),
            ("{}", "InvalidXmlDocument"),
            ("<Blocks></Blocks>", "InvalidXmlDocument"),
            ("<BlockList><Latest>YQ==</Latest>", "InvalidXmlDocument"),
            (
                "<BlockList><Latest>YQ==</Committed></BlockList>",
                "InvalidXmlDocument",
            ),
            (
                "<BlockList><Newest>YQ==</Newest></BlockList>",
                "InvalidXmlDocument",
            ),
            ("<BlockList/><BlockList/>", "InvalidXmlDocument"),
            (
                "<BlockList><Latest>*</Latest></BlockList>",
                "InvalidBlockId",
            ),
            ("<BlockList><Latest></Latest></BlockList>", "InvalidBlockId"),
        ] {
            let error = parse(list.as_bytes()).unwrap_err().for_blob_client();
            assert_eq!(error.code().name, code, "{list}");
        }
    }
}
