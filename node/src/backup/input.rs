//! Reads a backup from its beginning to its end.

use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::Args;

use super::contents::{Backup, Contents, Found};
use super::encryption::decrypt;
use super::frames::FrameReader;
use crate::files;
use crate::transfer::Bar;

/// Options of every command that reads a backup.
#[derive(Debug, Args)]
pub(crate) struct InputArgs {
    /// The backup; `-` is standard input
    #[arg(value_name = "FILE")]
    pub(crate) file: PathBuf,

    /// File with the secret key, if the backup is encrypted
    #[arg(long, value_name = "FILE")]
    key: Option<PathBuf>,
}

impl InputArgs {
    /// Another backup, read with the same key file.
    pub(crate) fn with_file(&self, file: &Path) -> Self {
        Self {
            file: file.to_owned(),
            key: self.key.clone(),
        }
    }

    /// Hands everything in the backup to `visit`. It is known to be whole only when this has returned. Blocks.
    ///
    /// # Errors
    /// It cannot be read or decrypted, or is not whole; what `visit` fails with.
    pub(crate) fn read(
        &self,
        mut visit: impl FnMut(Found) -> anyhow::Result<()>,
    ) -> anyhow::Result<Backup> {
        let unusable = || format!("cannot use {}", files::shown(&self.file, "input"));
        let input =
            decrypt(files::open(&self.file)?, self.key.as_deref()).with_context(unusable)?;
        let mut frames = FrameReader::new(input).with_context(unusable)?;
        let bar = Bar::of_file(&self.file);
        let mut contents = Contents::default();
        while let Some(frame) = frames.next().with_context(unusable)? {
            if let Some(found) = contents.add(frame).with_context(unusable)? {
                visit(found)?;
            }
            bar.at(frames.position());
        }
        contents.finish().with_context(unusable)
    }
}
