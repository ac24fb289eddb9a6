//! Exports the registry to a file.

use std::fs::File;
use std::io::{self, BufWriter, Seek as _, Write};
use std::path::Path;
use std::time::Duration;

use anyhow::bail;
use roost::files::{self, FileError, PartFile, Target};
use roost::output::Bar;
use roost::output::JsonLines;
use serde::Deserialize;

use crate::service::{ServiceClient, ServiceError, next_chunk};

/// How long the stream may be silent before it counts as dead. It exceeds the 30 s that the hub may wait for a leader.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
const MAX_ATTEMPTS: u32 = 5;
const RETRY_DELAY: Duration = Duration::from_secs(1);
const BUFFER_BYTES: usize = 1 << 20;
/// The header that lists the data omitted for lack of permissions.
const LEFT_OUT: &str = "roost-left-out";

/// The result of an export.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Exported {
    /// The number of devices and modules.
    pub(crate) lines: u64,
    /// The data that the hub withholds from the connection string's policy, such as `twins`.
    pub(crate) left_out: Option<String>,
}

/// A transient failure of one attempt.
struct Interrupted {
    reason: String,
    /// Whether any output was written.
    has_output: bool,
}

/// Writes all devices and modules to `file`, which is readable only by its owner and appears only when complete. After
/// a broken connection the export starts over, unless part of it has already gone to a pipe.
///
/// # Errors
/// The hub refuses or cannot be reached, or the file cannot be written.
pub(crate) async fn export(
    client: &ServiceClient,
    file: &Path,
    exclude_keys: bool,
) -> anyhow::Result<Exported> {
    let write_error = |error: io::Error| FileError::new("write", file, error);
    let target = match files::target(file).map_err(write_error)? {
        Target::File(target) => target,
        Target::Stream => {
            let open = || -> io::Result<Output> {
                // Escape the output, because it may go to a terminal.
                Ok(Box::new(JsonLines::new(files::open_stream(file)?)))
            };
            return export_with_retries(client, file, open, exclude_keys).await;
        }
    };
    let part = PartFile::of(target);
    let open = || -> io::Result<Output> { Ok(Box::new(part.create()?)) };
    let exported = export_with_retries(client, file, open, exclude_keys).await?;
    part.commit().map_err(write_error)?;
    Ok(exported)
}

/// Writes all devices and modules, with keys and twins, to a temporary file without a name.
///
/// # Errors
/// Fails like [`export`], or if the caller lacks permission to read twins.
pub(crate) async fn export_to_temporary(client: &ServiceClient) -> anyhow::Result<File> {
    let (file, exported) = write_temporary(client).await?;
    if exported.left_out.is_some() {
        bail!("reading twins needs the permission ServiceConnect or the role reader");
    }
    Ok(file)
}

/// Like [`export_to_temporary`], for a caller that does not need twins.
///
/// # Errors
/// Fails like [`export`].
pub(crate) async fn export_identities_to_temporary(client: &ServiceClient) -> anyhow::Result<File> {
    Ok(write_temporary(client).await?.0)
}

async fn write_temporary(client: &ServiceClient) -> anyhow::Result<(File, Exported)> {
    let display_path = std::env::temp_dir().join("roost-export");
    let file =
        tempfile::tempfile().map_err(|error| FileError::new("write", &display_path, error))?;
    let open = || -> io::Result<Output> {
        let mut out = file.try_clone()?;
        out.set_len(0)?;
        out.rewind()?;
        Ok(Box::new(out))
    };
    let exported = export_with_retries(client, &display_path, open, false).await?;
    Ok((file, exported))
}

type Output = Box<dyn Write + Send>;

async fn export_with_retries(
    client: &ServiceClient,
    file: &Path,
    open: impl Fn() -> io::Result<Output>,
    exclude_keys: bool,
) -> anyhow::Result<Exported> {
    let mut last_error = String::new();
    for _ in 0..MAX_ATTEMPTS {
        match attempt(client, file, &open, exclude_keys).await? {
            Ok(exported) => return Ok(exported),
            Err(Interrupted { reason, has_output }) => {
                if has_output && files::target(file).is_ok_and(|target| target == Target::Stream) {
                    bail!("the export was interrupted, and the output is incomplete: {reason}");
                }
                last_error = reason;
            }
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
    bail!("the export was interrupted {MAX_ATTEMPTS} times: {last_error}")
}

async fn attempt(
    client: &ServiceClient,
    file: &Path,
    open: &impl Fn() -> io::Result<Output>,
    exclude_keys: bool,
) -> anyhow::Result<Result<Exported, Interrupted>> {
    let interrupted = |reason: String, has_output| Ok(Err(Interrupted { reason, has_output }));
    let bar = match total(client).await {
        Ok(total) => Bar::devices(total),
        Err(error) if error.is_transient() => return interrupted(error.to_string(), false),
        Err(error) => return Err(error.into()),
    };
    let keys = exclude_keys.to_string();
    let query = [("excludeKeys", keys.as_str())];
    let mut response = match client.download(&["admin", "export"], &query).await {
        Ok(response) => response,
        Err(error) if error.is_transient() => return interrupted(error.to_string(), false),
        Err(error) => return Err(error.into()),
    };
    let left_out = response.headers().get(LEFT_OUT);
    let left_out = left_out.map(|value| String::from_utf8_lossy(value.as_bytes()).into_owned());
    let write_error = |error: io::Error| {
        if error.kind() == io::ErrorKind::BrokenPipe {
            // The reader closed the pipe, as `head` does.
            std::process::exit(0);
        }
        FileError::new("write", file, error)
    };
    let mut out = BufWriter::with_capacity(BUFFER_BYTES, open().map_err(write_error)?);
    let mut lines = 0;
    loop {
        match next_chunk(&mut response, IDLE_TIMEOUT).await {
            Ok(Some(chunk)) => {
                lines += chunk.iter().filter(|byte| **byte == b'\n').count() as u64;
                out.write_all(&chunk).map_err(write_error)?;
                bar.set_position(lines);
            }
            Ok(None) => break,
            Err(error) => return interrupted(error.to_string(), lines > 0),
        }
    }
    out.flush().map_err(write_error)?;
    Ok(Ok(Exported { lines, left_out }))
}

/// Returns the number of devices, not counting modules.
async fn total(client: &ServiceClient) -> Result<u64, ServiceError> {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Statistics {
        total_device_count: u64,
    }
    let response = client.get(&["statistics", "devices"], &[]).await?;
    let statistics = response.json::<Statistics>().await?;
    Ok(statistics.total_device_count)
}
