//! The encoding of file contents in a backup, as a sequence of pieces.

use bytes::{Buf as _, Bytes};

use super::FileContent;

/// One piece of a file in a backup. A file is written as `Begin`, any number of `Bytes`, then `End` or `Unreadable`. A
/// `Begin` in between discards the unfinished file.
///
/// The encoding is a byte for the variant, then its content.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FilePiece {
    Begin(FileContent),
    /// The next bytes of the content's export.
    Bytes(Bytes),
    End,
    /// No node could supply the remaining bytes. Holds the reason.
    Unreadable(String),
}

impl FilePiece {
    pub fn encode(&self) -> Bytes {
        let encoded = match self {
            Self::Begin(content) => [&[0], &content.to_bytes()[..]].concat(),
            Self::Bytes(bytes) => [&[1], &bytes[..]].concat(),
            Self::End => vec![2],
            Self::Unreadable(reason) => [&[3], reason.as_bytes()].concat(),
        };
        encoded.into()
    }

    pub fn decode(mut bytes: Bytes) -> Option<Self> {
        match bytes.try_get_u8().ok()? {
            0 => FileContent::from_bytes(&bytes).map(Self::Begin),
            1 => Some(Self::Bytes(bytes)),
            2 => Some(Self::End),
            3 => Some(Self::Unreadable(String::from_utf8_lossy(&bytes).into())),
            _ => None,
        }
    }
}
