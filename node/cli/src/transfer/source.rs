//! Reads devices or enrollments out of a file, a pipe or standard input, on a thread of its own.

use std::io::Read;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use roost::files::{self, FileError};
use roost_model::text::{Decoder, Documents, Found, IdWarnings, InvalidDocument};
use tokio::sync::mpsc;

const CHUNK_BYTES: usize = 256 << 10;
/// The capacity of the channel from the reader thread.
const READ_AHEAD_PIECES: usize = 4;

/// A device document from the file, or its parse error.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Item {
    /// The line on which it begins, counted from 1.
    pub(super) line: u64,
    /// JSON on one line.
    pub(super) document: Result<String, InvalidDocument>,
    /// Whether it is a row of a table.
    pub(super) is_row: bool,
}

/// A summary of the input, available once reading has ended.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct End {
    /// Why the rest cannot be read.
    pub(super) read_error: Option<String>,
    /// Whether the file had one document per line.
    pub(super) is_line_delimited: bool,
    /// Skipped parts of the file that do not describe devices.
    pub(super) skipped_parts: Vec<String>,
    /// Duplicate ids, rows that look like totals, and ambiguous numbers.
    pub(super) warnings: Vec<String>,
}

#[derive(Debug)]
pub(super) enum Piece {
    Items(Vec<Item>),
    End(End),
}

/// A stream of the documents in a file, starting at a given line.
#[derive(Debug)]
pub(super) struct Source {
    pieces: mpsc::Receiver<Piece>,
    read: Arc<AtomicU64>,
}

impl Source {
    /// Opens a file and starts reading it.
    ///
    /// # Errors
    /// The file cannot be opened, or its encoding is not recognized.
    pub(super) fn open(
        path: &Path,
        first_line: u64,
        id_column: Option<String>,
    ) -> Result<Self, FileError> {
        check(path)?;
        let documents = Documents::of_devices(id_column);
        Ok(Self::start(files::open(path)?, documents, first_line))
    }

    /// Like [`Source::open`], for a whole file of enrollments.
    pub(super) fn open_enrollments(path: &Path) -> Result<Self, FileError> {
        check(path)?;
        Ok(Self::start(
            files::open(path)?,
            Documents::of_enrollments(),
            1,
        ))
    }

    /// Starts reading an open input.
    pub(super) fn new(input: Box<dyn Read + Send>, first_line: u64) -> Self {
        Self::start(input, Documents::default(), first_line)
    }

    fn start(input: Box<dyn Read + Send>, documents: Documents, first_line: u64) -> Self {
        let (send, pieces) = mpsc::channel(READ_AHEAD_PIECES);
        let read = Arc::<AtomicU64>::default();
        let reader = Reader {
            documents,
            warnings: IdWarnings::default(),
            first_line,
            send,
            read: Arc::clone(&read),
        };
        tokio::task::spawn_blocking(move || reader.run(input));
        Self { pieces, read }
    }

    /// Returns the next devices, or the end. Cancel-safe.
    pub(super) async fn next(&mut self) -> Piece {
        let ended = || {
            let read_error = Some("its reader has stopped".to_owned());
            Piece::End(End {
                read_error,
                ..End::default()
            })
        };
        self.pieces.recv().await.unwrap_or_else(ended)
    }

    /// Returns the shared counter of bytes read.
    pub(super) fn progress(&self) -> Arc<AtomicU64> {
        Arc::clone(&self.read)
    }
}

/// Validates a file's encoding in a first pass, so that nothing is imported from a file that needs converting. Pipes
/// are skipped, because they can be read only once.
fn check(path: &Path) -> Result<(), FileError> {
    if files::is_standard(path) || !std::fs::metadata(path).is_ok_and(|found| found.is_file()) {
        return Ok(());
    }
    let mut input = files::open(path)?;
    let mut decoder = Decoder::default();
    let mut text = String::new();
    let mut bytes = vec![0; CHUNK_BYTES];
    loop {
        let read = input.read(&mut bytes);
        let read = read.map_err(|error| FileError::new("read", path, error))?;
        text.clear();
        let decoded = match bytes.get(..read) {
            Some(chunk) if read > 0 => decoder.push(chunk, &mut text),
            _ => {
                let decoded = decoder.finish(&mut text);
                return decoded.map_err(|error| FileError::new("read", path, error));
            }
        };
        decoded.map_err(|error| FileError::new("read", path, error))?;
    }
}

struct Reader {
    warnings: IdWarnings,
    documents: Documents,
    first_line: u64,
    send: mpsc::Sender<Piece>,
    read: Arc<AtomicU64>,
}

impl Reader {
    fn run(mut self, input: impl Read) {
        let read_error = self.read_all(input).err();
        let end = End {
            read_error,
            is_line_delimited: self.documents.one_a_line(),
            skipped_parts: self.documents.passed_over().to_vec(),
            warnings: self.warnings.to_vec(),
        };
        // The receiver is gone when the import has failed.
        let _ = self.send.blocking_send(Piece::End(end));
    }

    /// Reads and sends all documents. The error says why reading stopped early.
    fn read_all(&mut self, mut input: impl Read) -> Result<(), String> {
        let mut decoder = Decoder::default();
        let mut text = String::new();
        let mut bytes = vec![0; CHUNK_BYTES];
        loop {
            let read = match input.read(&mut bytes) {
                Ok(read) => read,
                Err(error) if error.kind() == std::io::ErrorKind::Interrupted => continue,
                Err(error) => return Err(error.to_string()),
            };
            if read == 0 {
                break;
            }
            self.read.fetch_add(read as u64, Ordering::Relaxed);
            let chunk = bytes.get(..read).unwrap_or_default();
            let decoded = decoder.push(chunk, &mut text);
            // Process the text that was decoded before any error.
            self.find(&text)?;
            decoded.map_err(|error| error.to_string())?;
            text.clear();
        }
        let decoded = decoder.finish(&mut text);
        self.find(&text)?;
        decoded.map_err(|error| error.to_string())?;
        self.documents.end();
        self.find("")
    }

    fn find(&mut self, text: &str) -> Result<(), String> {
        self.documents.push(text);
        let mut items = Vec::new();
        while let Some(found) = self
            .documents
            .next_found()
            .map_err(|error| self.documents.explain(&error))?
        {
            let (line, document, warning) = match found {
                Found::Document(document) => (document.line, Ok(document.text), document.warning),
                Found::Fault(fault) => (fault.line, Err(fault), None),
            };
            let is_row = self.documents.is_table();
            let item = Item {
                line,
                document,
                is_row,
            };
            if item.line >= self.first_line {
                if let Ok(text) = &item.document {
                    self.warnings.check_document(item.line, text);
                }
                self.warnings.add_for_line(line, warning.as_deref());
                items.push(item);
            }
        }
        if items.is_empty() {
            return Ok(());
        }
        let sent = self.send.blocking_send(Piece::Items(items));
        sent.map_err(|_| "the import has stopped".to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn read(path: &Path, first_line: u64) -> (Vec<u64>, End) {
        let mut source = Source::open(path, first_line, None).unwrap();
        let mut lines = Vec::new();
        loop {
            match source.next().await {
                Piece::Items(items) => lines.extend(items.iter().map(|item| item.line)),
                Piece::End(end) => return (lines, end),
            }
        }
    }

    #[tokio::test]
    async fn reading_starts_at_the_requested_line() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("devices.txt");
        std::fs::write(
            &path,
            "{\"id\":\"1\"}\r\n{\"id\":\"2\"}\r\n\r\n{\"id\":\"4\"}",
        )
        .unwrap();
        for (first, expected) in [(1, &[1, 2, 4][..]), (2, &[2, 4]), (3, &[4]), (9, &[])] {
            let (lines, end) = read(&path, first).await;
            assert_eq!(lines, expected);
            assert!(end.is_line_delimited && end.read_error.is_none(), "{end:?}");
        }
    }

    #[tokio::test]
    async fn a_file_in_ansi_is_refused_before_anything_is_read() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("devices.txt");
        std::fs::write(&path, b"{\"id\":\"1\"}\n{\"id\":\"K\xf6ln\"}\n").unwrap();
        let error = Source::open(&path, 1, None).unwrap_err().to_string();
        assert!(error.contains("line 2 is not UTF-8"), "{error}");
    }

    #[tokio::test]
    async fn input_without_devices_is_reported_once() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("devices.txt");
        std::fs::write(&path, "one\ntwo\nthree\n").unwrap();
        let (lines, end) = read(&path, 1).await;
        assert_eq!(lines, [0; 0]);
        assert!(end.read_error.unwrap().contains("line 1 is neither"));
    }
}
