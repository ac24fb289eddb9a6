use std::path::{Path, PathBuf};

use anyhow::bail;
use roost_harness::{python as interpreter, roost_binary};
use tokio::process::Command;
use tokio::sync::OnceCell;
use tokio::task::spawn_blocking;

use crate::fixture::{file, scratch};

static INTERPRETER: OnceCell<PathBuf> = OnceCell::const_new();

/// Runs a script in `tests/python` and returns its output.
///
/// # Errors
/// Returns an error with the script's output if it fails.
pub(crate) async fn run(script: &str, arguments: &[String]) -> anyhow::Result<String> {
    run_with(&file().ca, script, arguments).await
}

/// Runs a script that starts its own cluster in the scratch folder `name`, and asserts that it ends with `ok`.
pub(crate) async fn run_scenarios(script: &str, name: &str, first_address: &str) {
    let folder = scratch(name).display().to_string();
    let binary = roost_binary().unwrap().display().to_string();
    let ca = Path::new(&folder).join("ca.pem");
    let output = run_with(&ca, script, &[binary, folder, first_address.to_owned()]).await;
    let output = output.unwrap_or_else(|error| panic!("{error:#}"));
    assert_eq!(output.lines().last(), Some("ok"), "{output}");
}

/// Like [`run`], with another cluster's CA.
///
/// # Errors
/// See [`run`].
pub(crate) async fn run_with(
    ca: &Path,
    script: &str,
    arguments: &[String],
) -> anyhow::Result<String> {
    let python = INTERPRETER
        .get_or_try_init(async || spawn_blocking(interpreter).await?)
        .await?;
    let path = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests/python")
        .join(script);
    let output = Command::new(python)
        .arg(path)
        .args(arguments)
        .env("PYTHONDONTWRITEBYTECODE", "1")
        // Trusted CAs for the service SDK's HTTP library.
        .env("REQUESTS_CA_BUNDLE", ca)
        // Trusted CAs for uamqp, which the SDK uses to send messages.
        .env("SSL_CERT_FILE", ca)
        .kill_on_drop(true)
        .output()
        .await?;
    let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
    if !output.status.success() {
        let stderr = String::from_utf8_lossy(&output.stderr);
        bail!("{script} {}: {stdout}\n{stderr}", output.status);
    }
    Ok(stdout)
}
