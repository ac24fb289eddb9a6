use std::path::PathBuf;
use std::process::{Command, Stdio};

use anyhow::{Context, bail, ensure};

use super::roost_binary;

/// The environment variable that names the binary of an earlier release.
const EARLIER: &str = "ROOST_OLD_BINARY";

/// A release of the hub that nodes can run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Release {
    pub binary: PathBuf,
    /// Whether this is the release under test. An earlier release would reject newly added settings.
    pub(crate) is_current: bool,
}

impl Release {
    /// Returns the release under test.
    ///
    /// # Errors
    /// There is no binary; the error explains how to build it.
    pub fn current() -> anyhow::Result<Self> {
        Ok(Self {
            binary: roost_binary()?,
            is_current: true,
        })
    }

    /// Returns the release with this version or commit. Blocks the thread while `scripts/release-binary.sh` unpacks or builds it.
    ///
    /// # Errors
    /// The script fails. It prints the cause to standard error.
    pub fn released(version: &str) -> anyhow::Result<Self> {
        let script = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../scripts/release-binary.sh"
        );
        let output = Command::new(script)
            .arg(version)
            .stderr(Stdio::inherit())
            .output();
        let output = output.with_context(|| format!("cannot start {script}"))?;
        ensure!(output.status.success(), "there is no binary of {version}");
        Ok(Self {
            binary: String::from_utf8(output.stdout)?.trim_end().into(),
            is_current: false,
        })
    }

    /// Returns the release that `ROOST_OLD_BINARY` names, or `None` if it is not set.
    ///
    /// # Errors
    /// The path is not a file.
    pub fn earlier() -> anyhow::Result<Option<Self>> {
        let Some(binary) = std::env::var_os(EARLIER).map(PathBuf::from) else {
            return Ok(None);
        };
        if !binary.is_file() {
            bail!("{EARLIER} names {}, which is not a file", binary.display());
        }
        Ok(Some(Self {
            binary,
            is_current: false,
        }))
    }
}
