//! Checks an export, and cuts it into the chunks of its blocks.

use std::io;

use bytes::Bytes;
use roost_model::file::FileContent;

use crate::block::{BlockId, BlockRef};
use crate::chunk::{Chunk, Chunker};
use crate::manifest::{MAX_MANIFEST_BYTES, Manifest};

const VERSION: u8 = 1;
/// The version and the manifest's length.
const PREFIX_BYTES: usize = 5;

pub(super) struct Decoder {
    content: FileContent,
    header: Vec<u8>,
    manifest: Option<Manifest>,
    /// The index of the block that is being decoded.
    block: usize,
    chunker: Chunker,
}

/// The next chunk of a block, its end, or both.
pub(super) struct Part {
    pub(super) id: BlockId,
    pub(super) chunk: Option<Chunk>,
    /// The block, once all its bytes have matched its digest.
    pub(super) end: Option<BlockRef>,
}

/// Encodes the header that precedes the file's bytes.
pub(super) fn header(manifest: &Manifest) -> Bytes {
    let length = (manifest.bytes().len() as u32).to_le_bytes();
    [&[VERSION], &length[..], manifest.bytes()].concat().into()
}

impl Decoder {
    pub(super) fn new(content: FileContent) -> Decoder {
        Decoder {
            content,
            header: Vec::new(),
            manifest: None,
            block: 0,
            chunker: Chunker::new(),
        }
    }

    /// Takes bytes from the front of `input`. Returns `None` when it needs more.
    pub(super) fn next_part(&mut self, input: &mut &[u8]) -> io::Result<Option<Part>> {
        if self.manifest.is_none() {
            self.manifest = self.decode_header(input)?;
        }
        let Some(manifest) = &self.manifest else {
            return Ok(None);
        };
        let Some(block) = manifest.blocks().get(self.block) else {
            return if input.is_empty() {
                Ok(None)
            } else {
                Err(self.invalid("it has trailing bytes"))
            };
        };
        let length = (block.size - self.chunker.size()).min(input.len() as u64) as usize;
        let mut unconsumed = &input[..length];
        let chunk = self.chunker.push(&mut unconsumed);
        *input = &input[length - unconsumed.len()..];
        let id = block.id.clone();
        if chunk.is_some() {
            return Ok(Some(Part {
                id,
                chunk,
                end: None,
            }));
        }
        if self.chunker.size() < block.size {
            return Ok(None);
        }
        let (chunk, found) =
            std::mem::replace(&mut self.chunker, Chunker::new()).finish(id.clone());
        if found != *block {
            return Err(self.invalid("a block does not match its digest"));
        }
        self.block += 1;
        Ok(Some(Part {
            id,
            chunk,
            end: Some(found),
        }))
    }

    /// Returns the manifest, once the header has been decoded.
    pub(super) fn manifest(&self) -> Option<&Manifest> {
        self.manifest.as_ref()
    }

    /// Returns the manifest, if all its blocks have been decoded.
    pub(super) fn finish(mut self) -> io::Result<Manifest> {
        let complete = self
            .manifest
            .take()
            .filter(|manifest| manifest.blocks().len() == self.block);
        complete.ok_or_else(|| self.invalid("it is truncated"))
    }

    fn decode_header(&mut self, input: &mut &[u8]) -> io::Result<Option<Manifest>> {
        self.fill_header(PREFIX_BYTES, input);
        let Some(&[version, a, b, c, d]) = self.header.first_chunk() else {
            return Ok(None);
        };
        let length = u32::from_le_bytes([a, b, c, d]) as usize;
        if version != VERSION {
            return Err(self.invalid(&format!(
                "its version is {version}, and this release reads {VERSION}"
            )));
        }
        if length > MAX_MANIFEST_BYTES {
            return Err(self.invalid("its manifest is too long"));
        }
        self.fill_header(PREFIX_BYTES + length, input);
        if self.header.len() < PREFIX_BYTES + length {
            return Ok(None);
        }
        let manifest = Manifest::decode_for(self.content, self.header.split_off(PREFIX_BYTES));
        manifest
            .map(Some)
            .ok_or_else(|| self.invalid("its manifest is damaged or belongs to another file"))
    }

    fn fill_header(&mut self, length: usize, input: &mut &[u8]) {
        let (taken, rest) =
            input.split_at(length.saturating_sub(self.header.len()).min(input.len()));
        self.header.extend_from_slice(taken);
        *input = rest;
    }

    fn invalid(&self, reason: &str) -> io::Error {
        let message = format!("invalid export of upload {}: {reason}", self.content.upload);
        io::Error::new(io::ErrorKind::InvalidData, message)
    }
}
