//! Writes a backup on its own thread. A file gets its final name only once it is complete and synced.

use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};

use anyhow::Context;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

use super::encryption::{Recipient, encrypt};
use super::frames::{Frame, FrameWriter, Kind};
use crate::files::{self, FileError, PartFile, Target};

/// Frames buffered ahead of the disk.
const BUFFERED_FRAMES: usize = 32;

/// The destination of a backup.
#[derive(Debug)]
pub struct Output {
    path: PathBuf,
    frames: mpsc::Sender<Frame>,
    writer: JoinHandle<io::Result<()>>,
}

impl Output {
    /// Starts a compressed backup.
    ///
    /// # Errors
    /// The file cannot be created.
    pub fn open(path: &Path, recipients: Vec<Recipient>) -> Result<Self, FileError> {
        Self::create(path, recipients, true)
    }

    /// Starts a backup that is neither compressed nor encrypted. Its events must not be in packs.
    ///
    /// # Errors
    /// The file cannot be created.
    pub fn open_uncompressed(path: &Path) -> Result<Self, FileError> {
        Self::create(path, Vec::new(), false)
    }

    fn create(
        path: &Path,
        recipients: Vec<Recipient>,
        is_compressed: bool,
    ) -> Result<Self, FileError> {
        let write_error = |error| FileError::new("write", path, error);
        Ok(match files::target(path).map_err(write_error)? {
            Target::Stream => {
                let stream = files::open_stream(path).map_err(write_error)?;
                Self::spawn(path.to_owned(), move |queue| {
                    write_frames(stream, &recipients, queue, is_compressed)
                })
            }
            Target::File(target) => {
                let part = PartFile::of(target);
                let file = part.create().map_err(write_error)?;
                Self::spawn(path.to_owned(), move |queue| {
                    write_frames(file, &recipients, queue, is_compressed)?;
                    part.commit()
                })
            }
        })
    }

    /// Writes `prefix` and then an unencrypted backup to `out`, which may block. `name` stands for it in errors.
    pub fn to_writer(name: &str, prefix: Vec<u8>, mut out: impl Write + Send + 'static) -> Self {
        Self::spawn(name.into(), move |queue| {
            out.write_all(&prefix)?;
            write_frames(out, &[], queue, true)
        })
    }

    /// Runs `write` on a blocking thread. `path` names the output in errors.
    pub(crate) fn spawn(
        path: PathBuf,
        write: impl FnOnce(mpsc::Receiver<Frame>) -> io::Result<()> + Send + 'static,
    ) -> Self {
        let (frames, queue) = mpsc::channel(BUFFERED_FRAMES);
        let writer = tokio::task::spawn_blocking(move || write(queue));
        Self {
            path,
            frames,
            writer,
        }
    }

    /// Queues a frame, waiting for room. After a failure, [`Output::close`] returns the cause.
    pub async fn write(&self, frame: Frame) -> anyhow::Result<()> {
        self.frames
            .send(frame)
            .await
            .ok()
            .context("the backup cannot be written")
    }

    /// Waits until everything is written. A file without an end marker is removed.
    ///
    /// # Errors
    /// A write failed.
    pub async fn close(self) -> anyhow::Result<()> {
        drop(self.frames);
        match self.writer.await? {
            // The sender aborted before the end marker, and reports its own error.
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(()),
            written => Ok(written.map_err(|error| FileError::new("write", &self.path, error))?),
        }
    }
}

fn write_frames(
    out: impl Write,
    recipients: &[Recipient],
    mut queue: mpsc::Receiver<Frame>,
    is_compressed: bool,
) -> io::Result<()> {
    encrypt(BufWriter::new(out), recipients, |out| {
        let mut frame = queue.blocking_recv().ok_or(io::ErrorKind::UnexpectedEof)?;
        let mut writer = if is_compressed {
            FrameWriter::compressed(out)?
        } else {
            FrameWriter::new(out)?
        };
        loop {
            writer.write(&frame)?;
            if frame.kind == Kind::End {
                return Ok(());
            }
            frame = queue.blocking_recv().ok_or(io::ErrorKind::UnexpectedEof)?;
        }
    })
}
