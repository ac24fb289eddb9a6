//! Runs the system commands that create networks and disks.

use std::process::Command;

use anyhow::{Context, bail};

/// Runs a command to completion and returns its standard output.
///
/// # Errors
/// The command cannot be started, or fails; the error contains its stderr.
pub(super) fn run(args: &[&str]) -> anyhow::Result<String> {
    let (program, arguments) = args.split_first().context("an empty command")?;
    let output = Command::new(program)
        .args(arguments)
        .output()
        .with_context(|| format!("cannot start {program}"))?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    if !output.status.success() {
        bail!("`{}`: {}", args.join(" "), stderr.trim());
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
