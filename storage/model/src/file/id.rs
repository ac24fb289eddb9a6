//! The ids of uploads and of their contents, and the token with which a device writes.

use std::fmt;
use std::str::FromStr;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bincode::{Decode, Encode};
use thiserror::Error;

use crate::id::PartitionId;

/// An upload id, written as 32 hex digits. Random, so that a restored or recreated hub never reuses one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub struct UploadId([u8; 16]);

/// Identifies immutable file content.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub struct FileContent {
    pub upload: UploadId,
    /// The SHA-256 of the stored list of its blocks.
    pub manifest: [u8; 32],
    /// The size in bytes.
    pub size: u64,
}

/// The `sig` of an upload's URL, in base64url. It identifies the upload, so the encoding of the URL's path does not
/// matter.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct UploadToken {
    pub partition: PartitionId,
    pub upload: UploadId,
    /// Unlike the upload id, never appears in logs or folder names.
    pub secret: [u8; 16],
}

/// A malformed upload id or token.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("the hub has issued no upload with this id or token")]
pub struct InvalidUploadId;

impl UploadId {
    pub const fn from_bytes(bytes: [u8; 16]) -> Self {
        Self(bytes)
    }

    pub const fn as_bytes(&self) -> &[u8; 16] {
        &self.0
    }
}

impl fmt::Display for UploadId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", u128::from_be_bytes(self.0))
    }
}

impl fmt::Debug for UploadId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "UploadId({self})")
    }
}

impl FromStr for UploadId {
    type Err = InvalidUploadId;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let is_hex = text.len() == 32 && text.bytes().all(|digit| digit.is_ascii_hexdigit());
        let number = u128::from_str_radix(text, 16).ok().filter(|_| is_hex);
        Ok(Self(number.ok_or(InvalidUploadId)?.to_be_bytes()))
    }
}

impl FileContent {
    /// The length of [`FileContent::to_bytes`].
    pub const LEN: usize = 56;

    /// Concatenates the upload id, manifest hash and big-endian size.
    pub fn to_bytes(&self) -> Vec<u8> {
        [&self.upload.0[..], &self.manifest, &self.size.to_be_bytes()].concat()
    }

    /// Decodes the output of [`FileContent::to_bytes`].
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (upload, rest) = bytes.split_first_chunk()?;
        let (manifest, size) = rest.split_first_chunk()?;
        Some(Self {
            upload: UploadId(*upload),
            manifest: *manifest,
            size: u64::from_be_bytes(size.try_into().ok()?),
        })
    }
}

impl UploadToken {
    /// Compares the secret in constant time.
    pub fn has_secret(&self, secret: &[u8; 16]) -> bool {
        let pairs = self.secret.iter().zip(secret);
        pairs.fold(0, |differences, (a, b)| differences | (a ^ b)) == 0
    }
}

impl fmt::Display for UploadToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let partition = self.partition.get().to_be_bytes();
        let bytes = [&partition[..], &self.upload.0, &self.secret].concat();
        f.write_str(&URL_SAFE_NO_PAD.encode(bytes))
    }
}

/// Omits the secret.
impl fmt::Debug for UploadToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "UploadToken({})", self.upload)
    }
}

impl FromStr for UploadToken {
    type Err = InvalidUploadId;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let bytes = URL_SAFE_NO_PAD.decode(text).map_err(|_| InvalidUploadId)?;
        let (partition, rest) = bytes.split_first_chunk().ok_or(InvalidUploadId)?;
        let (upload, secret) = rest.split_first_chunk().ok_or(InvalidUploadId)?;
        Ok(Self {
            partition: PartitionId(u16::from_be_bytes(*partition)),
            upload: UploadId(*upload),
            secret: secret.try_into().map_err(|_| InvalidUploadId)?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_contents_and_tokens_round_trip_and_malformed_ones_are_refused() {
        let upload = UploadId::from_bytes([0x0f; 16]);
        assert_eq!(upload.to_string().parse(), Ok(upload));
        for text in ["", "f", &format!("+{}", "0".repeat(31)), &"0".repeat(33)] {
            assert_eq!(text.parse::<UploadId>(), Err(InvalidUploadId));
        }
        let content = FileContent {
            upload,
            manifest: [2; 32],
            size: 3,
        };
        assert_eq!(content.to_bytes().len(), FileContent::LEN);
        assert_eq!(FileContent::from_bytes(&content.to_bytes()), Some(content));
        assert_eq!(FileContent::from_bytes(&content.to_bytes()[1..]), None);
        let token = UploadToken {
            partition: PartitionId(300),
            upload,
            secret: [0xff; 16],
        };
        assert_eq!(token.to_string().parse(), Ok(token));
        assert!(token.to_string()[4..].parse::<UploadToken>().is_err());
        assert!(token.has_secret(&[0xff; 16]) && !token.has_secret(&[0xfe; 16]));
    }
}
