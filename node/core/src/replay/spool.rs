//! Keeps the contents of files on disk until the end of a replay shows which of them still exist.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::path::PathBuf;

use roost_model::file::{FileContent, FilePiece};

const PIECE_BYTES: u64 = 512 << 10;
/// The temporary name of the file that is being written.
const PARTIAL: &str = "partial";

pub(super) struct Spool {
    folder: PathBuf,
    current: Option<(FileContent, File)>,
}

impl Spool {
    pub(super) fn create(folder: PathBuf) -> io::Result<Self> {
        fs::create_dir(&folder)?;
        Ok(Self {
            folder,
            current: None,
        })
    }

    /// Writes the next piece. An unfinished file is discarded, and never replaces a complete copy.
    pub(super) fn write(&mut self, piece: FilePiece) -> io::Result<()> {
        match (piece, self.current.take()) {
            (FilePiece::Begin(content), _) => {
                self.current = Some((content, File::create(self.folder.join(PARTIAL))?));
            }
            (FilePiece::Bytes(bytes), Some((content, mut file))) => {
                file.write_all(&bytes)?;
                self.current = Some((content, file));
            }
            (FilePiece::End, Some((content, _))) => {
                fs::rename(self.folder.join(PARTIAL), self.path(&content))?;
            }
            _ => {}
        }
        Ok(())
    }

    pub(super) fn contains(&self, content: &FileContent) -> bool {
        self.path(content).exists()
    }

    /// Passes a file's pieces to `visit`. Does nothing if the file is absent: the restore then reports it as left out.
    pub(super) fn read(
        &self,
        content: &FileContent,
        mut visit: impl FnMut(FilePiece) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let file = match File::open(self.path(content)) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
            opened => opened?,
        };
        visit(FilePiece::Begin(*content))?;
        loop {
            let mut bytes = Vec::new();
            if (&file).take(PIECE_BYTES).read_to_end(&mut bytes)? == 0 {
                return visit(FilePiece::End);
            }
            visit(FilePiece::Bytes(bytes.into()))?;
        }
    }

    fn path(&self, content: &FileContent) -> PathBuf {
        self.folder.join(hex::encode(content.to_bytes()))
    }
}
