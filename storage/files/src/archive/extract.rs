//! Turns an export back into a plain file.

use std::fmt;
use std::fs::File;
use std::io::{self, Write as _};

use roost_model::file::FileContent;

use super::decoder::Decoder;
use crate::block::{finish_digest, new_hasher};

/// Verifies an export and writes its bytes to a file. Its methods do blocking I/O.
pub struct Extract {
    decoder: Decoder,
    hasher: ring::digest::Context,
    file: File,
}

impl Extract {
    /// Begins to extract `content` into `file`.
    pub fn new(content: FileContent, file: File) -> Self {
        Self {
            decoder: Decoder::new(content),
            hasher: new_hasher(),
            file,
        }
    }

    /// Writes the next bytes of the export, which may be split at any point.
    ///
    /// # Errors
    /// `InvalidData` if the export is damaged or belongs to another file; an I/O error if the write fails.
    pub fn write(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        while let Some(part) = self.decoder.next_part(&mut bytes)? {
            if let Some(chunk) = part.chunk {
                self.hasher.update(&chunk.data());
                self.file.write_all(&chunk.data())?;
            }
        }
        Ok(())
    }

    /// Returns the file and the SHA-256 of its bytes.
    ///
    /// # Errors
    /// `InvalidData` if the export is incomplete.
    pub fn finish(self) -> io::Result<(File, [u8; 32])> {
        self.decoder.finish()?;
        Ok((self.file, finish_digest(self.hasher)))
    }
}

impl fmt::Debug for Extract {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Extract").finish_non_exhaustive()
    }
}
