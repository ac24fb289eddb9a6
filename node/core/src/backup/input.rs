//! Reads a backup from its beginning to its end.

use std::fmt::{self, Display};
use std::fs::Metadata;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use clap::Args;
use roost_cluster::HubRecord;

use super::contents::{Backup, Contents, Found};
use super::encryption::decrypt;
use super::frames::{Frame, FrameReader, FrameWriter};
use crate::files;
use crate::output::Bar;

/// Options of every command that reads a backup.
#[derive(Debug, Args)]
pub struct InputArgs {
    /// The backup; `-` is standard input
    #[arg(value_name = "FILE")]
    pub file: PathBuf,

    /// File with the secret key, if the backup is encrypted
    #[arg(long, value_name = "FILE")]
    pub key: Option<PathBuf>,
}

/// A backup whose file is open and whose key has been read.
pub struct OpenBackup {
    input: Box<dyn Read>,
    /// `None` for a pipe.
    bytes: Option<u64>,
    error_context: String,
}

impl InputArgs {
    /// Returns options that read `file` with the same key file.
    pub fn with_file(&self, file: &Path) -> Self {
        Self {
            file: file.to_owned(),
            key: self.key.clone(),
        }
    }

    /// Passes everything in the backup to `visit`. The backup is known to be complete only once this returns. Blocks.
    ///
    /// # Errors
    /// The backup is unreadable, cannot be decrypted or is incomplete, or `visit` fails.
    pub fn read(&self, visit: impl FnMut(Found) -> anyhow::Result<()>) -> anyhow::Result<Backup> {
        self.open()?.read(visit)
    }

    /// Checks the backup, and writes it to `out` without encryption as it is read. Blocks.
    ///
    /// # Errors
    /// As [`InputArgs::read`], or `out` fails. The copy then has no end marker.
    pub fn copy_to(&self, out: impl Write) -> anyhow::Result<Backup> {
        let input = self.open()?;
        let mut writer = FrameWriter::compressed(out)?;
        let backup = input.read_and_copy(|frame| writer.write(frame), |_| Ok(()))?;
        writer.write(&Frame::end())?;
        Ok(backup)
    }

    /// Opens the backup, so that reading it needs no further access to the file system.
    ///
    /// # Errors
    /// The backup is unreadable or cannot be decrypted.
    pub fn open(&self) -> anyhow::Result<OpenBackup> {
        let error_context = format!("cannot use {}", files::shown(&self.file, "input"));
        let input = decrypt(files::open(&self.file)?, self.key.as_deref())
            .context(error_context.clone())?;
        let file = self.file.metadata().ok().filter(Metadata::is_file);
        Ok(OpenBackup {
            input,
            bytes: file.map(|file| file.len()),
            error_context,
        })
    }
}

impl OpenBackup {
    /// As [`InputArgs::read`].
    pub fn read(self, visit: impl FnMut(Found) -> anyhow::Result<()>) -> anyhow::Result<Backup> {
        self.read_and_copy(|_| Ok(()), visit)
    }

    fn read_and_copy(
        self,
        copy: impl FnMut(&Frame) -> io::Result<()>,
        visit: impl FnMut(Found) -> anyhow::Result<()>,
    ) -> anyhow::Result<Backup> {
        let bar = Bar::bytes(self.bytes);
        let error_context = || self.error_context.clone();
        let progress = |at| bar.set_position(at);
        read_frames_with_context(self.input, error_context, progress, copy, visit)
    }
}

impl fmt::Debug for OpenBackup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OpenBackup").finish_non_exhaustive()
    }
}

/// Returns the hub's record at the beginning of the backup that `read` visits, and stops `read` there.
///
/// # Errors
/// `read` fails before the record.
pub fn first_record(
    read: impl FnOnce(&mut dyn FnMut(Found) -> anyhow::Result<()>) -> anyhow::Result<Backup>,
) -> anyhow::Result<HubRecord> {
    let mut record = None;
    let backup = read(&mut |found| {
        if let Found::Hub(hub) = found {
            record = Some(*hub);
            bail!("the rest is not needed");
        }
        Ok(())
    });
    record.map_or_else(|| Ok(backup?.hub), Ok)
}

/// Reads an unencrypted backup, and validates its hub records for a restore. `error_context` is the context for errors
/// in the backup, and `progress` receives the number of bytes read.
///
/// # Errors
/// As [`InputArgs::read`].
pub fn read_frames(
    input: impl Read,
    error_context: &str,
    progress: impl Fn(u64),
    visit: impl FnMut(Found) -> anyhow::Result<()>,
) -> anyhow::Result<Backup> {
    read_frames_with_context(
        input,
        || error_context.to_owned(),
        progress,
        |_| Ok(()),
        visit,
    )
}

/// Like [`read_frames`], with a typed context, by which a caller can tell errors in the backup from those of `visit`.
/// `copy` receives each frame but the end marker.
pub(crate) fn read_frames_with_context<C: Display + Send + Sync + 'static>(
    input: impl Read,
    error_context: impl Fn() -> C + Copy,
    progress: impl Fn(u64),
    mut copy: impl FnMut(&Frame) -> io::Result<()>,
    mut visit: impl FnMut(Found) -> anyhow::Result<()>,
) -> anyhow::Result<Backup> {
    let mut frames = FrameReader::new(input).with_context(error_context)?;
    let mut contents = Contents::default();
    while let Some(frame) = frames.next().with_context(error_context)? {
        copy(&frame)?;
        if let Some(found) = contents.add(frame).with_context(error_context)? {
            if let Found::Hub(hub) = &found {
                hub.validate().with_context(error_context)?;
            }
            visit(found)?;
        }
        progress(frames.position());
    }
    let backup = contents.finish().with_context(error_context)?;
    backup.hub.validate().with_context(error_context)?;
    Ok(backup)
}

/// Returns whether a regular file starts with the magic bytes of a backup, encrypted or not.
pub fn is_backup(path: &Path) -> bool {
    let mut prefix = [0; 32];
    path.is_file()
        && std::fs::File::open(path).is_ok_and(|mut file| file.read_exact(&mut prefix).is_ok())
        && (prefix.starts_with(super::frames::MAGIC)
            || prefix.starts_with(super::encryption::MAGIC))
}
