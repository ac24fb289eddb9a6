use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, bail};

/// Returns the Python interpreter that has the SDKs: `ROOST_PYTHON` if it is set, or else the one in the virtual
/// environment that `scripts/python-env.sh` creates on first use. Blocks the thread.
///
/// # Errors
/// The environment cannot be made.
pub fn python() -> anyhow::Result<PathBuf> {
    if let Some(path) = std::env::var_os("ROOST_PYTHON") {
        return Ok(path.into());
    }
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../scripts/python-env.sh");
    let output = Command::new(&script)
        .output()
        .context("scripts/python-env.sh")?;
    if !output.status.success() {
        bail!(
            "scripts/python-env.sh: {}",
            String::from_utf8_lossy(&output.stderr)
        );
    }
    Ok(String::from_utf8(output.stdout)?.trim().into())
}
