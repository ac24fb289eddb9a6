//! `roost files get`

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, bail};
use clap::Args;
use indicatif::HumanBytes;
use reqwest::Response;
use reqwest::header::ETAG;
use roost::files::{self, FileError, PartFile, Target};
use roost::output::{Bar, Paint, outln};
use roost_model::file::FileName;
use tokio::time::{Instant, sleep, timeout};

use crate::service::{ServiceClient, TargetArgs, next_chunk};

/// How long a download may be idle before it is resumed on a new connection.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// How long an interrupted download is retried without progress.
const RESUME_TIMEOUT: Duration = Duration::from_secs(60);
const RESUME_BACKOFF: Duration = Duration::from_millis(500);

/// Download a file, resuming if the connection is interrupted
#[derive(Debug, Args)]
pub(super) struct GetArgs {
    /// The file's name, as `roost files list` prints it
    name: FileName,

    /// Output file; `-` is standard output [default: the last component of NAME]
    #[arg(value_name = "FILE")]
    file: Option<PathBuf>,

    /// Replace any existing file. Otherwise only a FILE with the same name as NAME's last component is replaced
    #[arg(long)]
    force: bool,

    #[command(flatten)]
    target: TargetArgs,
}

impl GetArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let name = &self.name;
        let path = destination(&self.name, self.file, self.force)?;
        let cannot_write = |error: io::Error| FileError::new("write", &path, error);
        let target = files::target(&path).map_err(cannot_write)?;
        let response = client.read_file(name, None).await;
        let response = response.with_context(|| format!("cannot get {name}"))?;
        let Target::File(target) = target else {
            let mut stream = files::open_stream(&path).map_err(cannot_write)?;
            return copy(&client, name, response, &mut stream, &path)
                .await
                .map(drop);
        };
        let part = PartFile::of(target);
        let mut file = part.create().map_err(cannot_write)?;
        let size = copy(&client, name, response, &mut file, &path).await?;
        part.commit().map_err(cannot_write)?;
        let paint = Paint::stdout();
        outln!(
            "{} {} ({})",
            paint.good("saved"),
            paint.name(path.display()),
            HumanBytes(size)
        );
        Ok(())
    }
}

fn destination(
    name: &FileName,
    explicit_path: Option<PathBuf>,
    force: bool,
) -> anyhow::Result<PathBuf> {
    let last = name.as_str().rsplit('/').find(|part| !part.is_empty());
    let last = last.unwrap_or_default();
    if let Some(path) = explicit_path {
        files::check_replaceable(&path, &format!("named {last}"), |path| {
            force || path.ends_with(last)
        })?;
        return Ok(path);
    }
    let path = Path::new(".").join(last);
    if !force && path.symlink_metadata().is_ok() {
        bail!(
            "{} exists: give --force to replace it, or choose another file",
            path.display()
        );
    }
    Ok(path)
}

/// Writes the whole file, resuming the same version after each interruption. Returns its size.
async fn copy(
    client: &ServiceClient,
    name: &FileName,
    mut response: Response,
    output: &mut impl Write,
    path: &Path,
) -> anyhow::Result<u64> {
    let cannot_write = |error: io::Error| FileError::new("write", path, error);
    let size = response
        .content_length()
        .context("the hub's response lacks the file's size")?;
    let etag = response
        .headers()
        .get(ETAG)
        .and_then(|tag| tag.to_str().ok());
    let etag = etag
        .context("the hub's response lacks the file's version")?
        .to_owned();
    let bar = Bar::bytes(Some(size));
    let mut written = 0;
    let mut last_progress = Instant::now();
    while written < size {
        if let Ok(Some(bytes)) = next_chunk(&mut response, IDLE_TIMEOUT).await {
            output.write_all(&bytes).map_err(cannot_write)?;
            written += bytes.len() as u64;
            last_progress = Instant::now();
            bar.set_position(written);
            continue;
        }
        let interrupted =
            || format!("the download of {name} was interrupted after {written} of {size} bytes");
        response = loop {
            sleep(RESUME_BACKOFF).await;
            let may_retry = last_progress.elapsed() < RESUME_TIMEOUT;
            match timeout(IDLE_TIMEOUT, client.read_file(name, Some((&etag, written)))).await {
                Ok(Err(error)) if !may_retry || !error.is_transient() => {
                    return Err(error).with_context(interrupted);
                }
                _ if !may_retry => bail!(interrupted()),
                Ok(Ok(response)) => break response,
                _ => {}
            }
        };
    }
    output.flush().map_err(cannot_write)?;
    Ok(size)
}
