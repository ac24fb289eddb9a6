//! Parses block ids, and the XML of Put Block List: `<BlockList><Latest>id</Latest>…</BlockList>`.
//! Also writes the XML of Get Block List.

use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use base64::{Engine as _, alphabet};
use roost_files::{BlockId, ListEntry};
use serde::Deserialize;

use crate::error::{BlobCode, FileFailure};

const BASE64: GeneralPurpose = GeneralPurpose::new(
    &alphabet::STANDARD,
    GeneralPurposeConfig::new()
        .with_decode_padding_mode(DecodePaddingMode::Indifferent)
        .with_decode_allow_trailing_bits(true),
);

/// The root element. It is an enum so that its name is checked.
#[derive(Deserialize)]
enum Root {
    BlockList {
        #[serde(rename = "$value", default)]
        blocks: Vec<Block>,
    },
}

#[derive(Deserialize)]
enum Block {
    Latest(String),
    Uncommitted(String),
    Committed(String),
}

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
    let Root::BlockList { blocks } = quick_xml::de::from_reader(xml).map_err(|error| {
        let text = format!(
            "invalid block list ({:.100}): expected a BlockList with Latest, Uncommitted and Committed elements",
            error.to_string()
        );
        FileFailure::new(BlobCode::InvalidXmlDocument, text)
    })?;
    let entry = |block: &Block| match block {
        Block::Latest(id) => parse_id(id.trim()).map(ListEntry::Latest),
        Block::Uncommitted(id) => parse_id(id.trim()).map(ListEntry::Uncommitted),
        Block::Committed(id) => parse_id(id.trim()).map(ListEntry::Committed),
    };
    blocks.iter().map(entry).collect()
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
        for empty in ["<BlockList/>", "<BlockList />\0", "<BlockList></BlockList>"] {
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
