use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use tokio::process::Command;
use tokio::sync::OnceCell;

use crate::fixture::file;

static MODULES: OnceCell<PathBuf> = OnceCell::const_new();

/// Runs a script in `tests/node`, which prints `ok` on success.
///
/// # Errors
/// Returns an error with the script's output if it fails.
pub(crate) async fn run(script: &str, arguments: &[(&str, &str)]) -> anyhow::Result<()> {
    run_with(&file().ca, script, arguments).await
}

/// Like [`run`], with another cluster's CA.
///
/// # Errors
/// See [`run`].
pub(crate) async fn run_with(
    ca: &Path,
    script: &str,
    arguments: &[(&str, &str)],
) -> anyhow::Result<()> {
    let modules = MODULES.get_or_try_init(modules).await?;
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/node");
    let arguments = arguments
        .iter()
        .flat_map(|(name, value)| [format!("--{name}"), (*value).to_owned()]);
    let output = Command::new("node")
        .arg("--require")
        .arg(folder.join("../../../examples/node/ip-address.js"))
        .arg(folder.join(script))
        .args(arguments)
        .arg("--ca")
        .arg(ca)
        .env("NODE_PATH", modules)
        .env("NODE_EXTRA_CA_CERTS", ca)
        .kill_on_drop(true)
        .output()
        .await
        .context("node")?;
    let stdout = String::from_utf8_lossy(&output.stdout);
    if !output.status.success() || stdout.lines().last() != Some("ok") {
        let stderr = String::from_utf8_lossy(&output.stderr);
        bail!("{script} {}: {stdout}\n{stderr}", output.status);
    }
    Ok(())
}

/// Returns the folder of the npm packages: `ROOST_NODE_PATH`, or else one that is installed on first use.
async fn modules() -> anyhow::Result<PathBuf> {
    if let Some(path) = std::env::var_os("ROOST_NODE_PATH") {
        return Ok(path.into());
    }
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../scripts/node-env.sh");
    let output = Command::new(&script)
        .output()
        .await
        .context("scripts/node-env.sh")?;
    if !output.status.success() {
        bail!(
            "scripts/node-env.sh: {}",
            String::from_utf8_lossy(&output.stderr)
        );
    }
    Ok(String::from_utf8(output.stdout)?.trim().into())
}
