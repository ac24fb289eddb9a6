//! Files that commands read and write.
//!
//! `-` is standard input or output. The encoding of text is detected. Files are written atomically, and secrets are
//! readable only by their owner. Symlinks are followed, and pipes or devices such as `/dev/stdout` are written
//! directly.

mod part;
mod secret;

use std::fs::{self, File, OpenOptions};
use std::io::{self, BufRead as _, BufReader, Read, Write};
use std::os::unix::fs::{FileTypeExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use roost_model::text;
use rustix::fs::OFlags;
use rustix::io::Errno;

pub use part::PartFile;
use secret::is_secret;
pub use secret::secret;

/// The longest chain of symlinks that is followed.
const MAX_LINKS: usize = 40;
/// The longest first line that [`starts_with_object`] reads.
const MAX_LINE_BYTES: u64 = 16 << 20;
/// How long the reader of a named pipe may take to open it.
const PIPE_READER_TIMEOUT: Duration = Duration::from_secs(10);
const PIPE_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The permissions of a new file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    /// Mode 0644: certificates, configuration.
    Everyone,
    /// Mode 0600: keys.
    Owner,
}

/// Why a file could not be written or read, with its path.
#[derive(Debug, thiserror::Error)]
#[error("cannot {action} {}: {reason}", shown(path, if *action == "read" { "input" } else { "output" }))]
pub struct FileError {
    action: &'static str,
    path: PathBuf,
    reason: String,
}

/// The destination of a write to a path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Target {
    /// An existing or new regular file, with symlinks resolved.
    File(PathBuf),
    /// Standard output, a pipe or a terminal, where writes cannot be undone.
    Stream,
}

impl FileError {
    /// Creates the error. If `path` is a secret that was given in place of its file, the error says that instead.
    pub fn new(action: &'static str, path: &Path, reason: impl ToString) -> Self {
        let reason = if is_secret(path) {
            "the argument is a secret key, not a path; name the file that holds the key".to_owned()
        } else {
            reason.to_string()
        };
        Self {
            action,
            path: path.to_owned(),
            reason,
        }
    }
}

/// Returns whether a path means standard input or output.
pub fn is_standard(path: &Path) -> bool {
    path.as_os_str() == "-"
}

/// Formats a path for messages; `direction` is `input` or `output`. A secret in place of a path is not quoted.
pub fn shown(path: &Path, direction: &str) -> String {
    if is_standard(path) {
        format!("standard {direction}")
    } else if is_secret(path) {
        format!("the {direction} file")
    } else {
        path.display().to_string()
    }
}

/// Replaces `path` by `content` in one step: readers see the old file or the new one.
pub fn write(path: &Path, content: &str, access: Access) -> Result<(), FileError> {
    let write_error = |error: io::Error| FileError::new("write", path, error);
    let Target::File(target) = target(path).map_err(write_error)? else {
        let mut stream = open_stream(path).map_err(write_error)?;
        let written = stream.write_all(content.as_bytes());
        return written.and_then(|()| stream.flush()).map_err(write_error);
    };
    let temporary = beside(&target, ".new");
    let replace = || -> io::Result<()> {
        let mut file = create(&temporary, access)?;
        file.write_all(content.as_bytes())?;
        file.sync_all()?;
        rename_durably(&temporary, &target)
    };
    replace().map_err(write_error)
}

/// Checks that writing `kind`, such as "a backup", to `path` would replace nothing but an earlier one.
///
/// # Errors
/// `path` is a file with content that `is_same_kind` does not accept.
pub fn check_replaceable(
    path: &Path,
    kind: &str,
    is_same_kind: impl FnOnce(&Path) -> bool,
) -> Result<(), FileError> {
    let is_file = matches!(target(path), Ok(Target::File(_)));
    let has_content = is_file && fs::metadata(path).is_ok_and(|file| file.len() > 0);
    if has_content && !is_same_kind(path) {
        return Err(FileError::new(
            "write",
            path,
            format!("it exists and is not {kind}; choose another name, or delete it"),
        ));
    }
    Ok(())
}

/// Returns whether a file's first line is a JSON object that has one of these fields.
pub fn starts_with_object(path: &Path, fields: &[&str]) -> bool {
    let mut line = String::new();
    let read = File::open(path)
        .and_then(|file| BufReader::new(file.take(MAX_LINE_BYTES)).read_line(&mut line));
    read.is_ok()
        && serde_json::from_str::<serde_json::Value>(&line)
            .is_ok_and(|object| fields.iter().any(|field| object.get(field).is_some()))
}

/// Returns the path with a suffix after its name.
pub fn beside(path: &Path, suffix: &str) -> PathBuf {
    let mut beside = path.as_os_str().to_owned();
    beside.push(suffix);
    beside.into()
}

/// Creates an empty file, replacing any existing one.
pub fn create(path: &Path, access: Access) -> io::Result<File> {
    // A leftover of an interrupted write could have another mode.
    if let Err(error) = fs::remove_file(path)
        && error.kind() != io::ErrorKind::NotFound
    {
        return Err(error);
    }
    let mode = match access {
        Access::Everyone => 0o644,
        Access::Owner => 0o600,
    };
    let mut options = OpenOptions::new();
    options.write(true).create_new(true).mode(mode).open(path)
}

/// Resolves symlinks to find the destination of a write.
///
/// # Errors
/// The path is a folder, or its symlinks form a loop.
pub fn target(path: &Path) -> io::Result<Target> {
    if is_standard(path) {
        return Ok(Target::Stream);
    }
    let mut path = path.to_owned();
    for _ in 0..MAX_LINKS {
        let found = match fs::symlink_metadata(&path) {
            Ok(found) => found.file_type(),
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Target::File(path)),
            Err(error) => return Err(error),
        };
        if found.is_dir() {
            return Err(io::Error::other("it is a folder, not a file"));
        } else if found.is_file() {
            return Ok(Target::File(path));
        } else if !found.is_symlink() {
            return Ok(Target::Stream);
        }
        let folder = folder_of(&path);
        // Descriptors of processes, such as /dev/stdout and a shell's >(…), look like links.
        if fs::canonicalize(folder)?.starts_with("/proc") {
            return Ok(Target::Stream);
        }
        path = folder.join(fs::read_link(&path)?);
    }
    Err(io::Error::other("its symbolic links form a loop"))
}

/// Opens standard output, a pipe or a device for writing.
pub fn open_stream(path: &Path) -> io::Result<Box<dyn Write + Send>> {
    if is_standard(path) {
        return Ok(Box::new(io::stdout()));
    }
    if fs::metadata(path)?.file_type().is_fifo() {
        return Ok(Box::new(open_pipe(path)?));
    }
    let file = OpenOptions::new().append(true).open(path)?;
    Ok(Box::new(file))
}

/// Opens a named pipe, waiting up to [`PIPE_READER_TIMEOUT`] for a reader.
fn open_pipe(path: &Path) -> io::Result<File> {
    let deadline = Instant::now() + PIPE_READER_TIMEOUT;
    let mut options = OpenOptions::new();
    let nonblocking = OFlags::NONBLOCK.bits().cast_signed();
    options.write(true).custom_flags(nonblocking);
    loop {
        match options.open(path) {
            Err(error) if error.raw_os_error() == Some(Errno::NXIO.raw_os_error()) => {
                if Instant::now() >= deadline {
                    return Err(io::Error::other("it is a pipe with no reader"));
                }
                std::thread::sleep(PIPE_POLL_INTERVAL);
            }
            opened => {
                let pipe = opened?;
                rustix::fs::fcntl_setfl(&pipe, OFlags::empty())?;
                return Ok(pipe);
            }
        }
    }
}

fn folder_of(path: &Path) -> &Path {
    match path.parent() {
        Some(folder) if !folder.as_os_str().is_empty() => folder,
        _ => Path::new("."),
    }
}

/// Renames a synced file, then syncs its folder so that the rename survives a power cut (fsync(2)).
pub(crate) fn rename_durably(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to)?;
    File::open(folder_of(to))?.sync_all()
}

/// Opens a file, a pipe or standard input. Standard input can be opened only once.
pub fn open(path: &Path) -> Result<Box<dyn Read + Send>, FileError> {
    static STANDARD_INPUT_TAKEN: AtomicBool = AtomicBool::new(false);
    if is_standard(path) {
        if STANDARD_INPUT_TAKEN.swap(true, Ordering::Relaxed) {
            let reason = "another argument is `-` as well; name a file for one of them";
            return Err(FileError::new("read", path, reason));
        }
        return Ok(Box::new(io::stdin()));
    }
    let file = File::open(path).map_err(|error| FileError::new("read", path, error))?;
    match file.metadata() {
        Ok(found) if found.is_dir() => {
            Err(FileError::new("read", path, "it is a folder, not a file"))
        }
        _ => Ok(Box::new(file)),
    }
}

/// Reads a whole file.
pub fn read_bytes(path: &Path) -> Result<Vec<u8>, FileError> {
    let mut bytes = Vec::new();
    open(path)?
        .read_to_end(&mut bytes)
        .map_err(|error| FileError::new("read", path, error))?;
    Ok(bytes)
}

/// Reads a whole file as text, detecting its encoding.
pub fn read(path: &Path) -> Result<String, FileError> {
    text::decode(&read_bytes(path)?).map_err(|error| FileError::new("read", path, error))
}

/// Creates a folder and its parents.
pub fn create_folder(path: &Path) -> Result<(), FileError> {
    fs::create_dir_all(path).map_err(|error| FileError::new("create", path, error))
}

#[cfg(test)]
mod tests;
