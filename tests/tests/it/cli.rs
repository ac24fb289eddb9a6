//! The `roost` commands against the shared cluster: output, effects and errors.

mod alarm_handling;
mod alarms;
mod bulk_audit;
mod c2d;
mod ca;
mod changes;
mod cluster;
mod contexts;
mod device;
mod diagnose;
mod files;
mod generations;
mod import_updates;
mod measurements;
mod method;
mod monitor_events;
mod pasted;
mod payloads;
mod policy;
mod query;
mod registry;
mod reports;
mod rollback;
mod simulate;
mod stored_files;
mod terminal;
mod transfer;
mod twin;

use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};

use roost_harness::roost_binary;
use tokio::io::AsyncWriteExt as _;
use tokio::process::Command;

use crate::fixture::{file, scratch};

/// Builds a `roost` command that finds the cluster through its folder, as it would through `roost-data`.
fn command(arguments: &[&str]) -> Command {
    let mut command = Command::new(roost_binary().unwrap());
    command
        .args(arguments)
        .env("ROOST_DATA", file().ca.parent().unwrap())
        .env_remove("ROOST_CONNECTION_STRING")
        .env_remove("ROOST_CA")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true);
    command
}

/// Runs a command to completion with `input` on its standard input.
async fn run(arguments: &[&str], input: &[u8]) -> Output {
    let mut process = command(arguments).spawn().unwrap();
    let mut stdin = process.stdin.take().unwrap();
    // Most commands exit without reading standard input.
    let _ = stdin.write_all(input).await;
    drop(stdin);
    process.wait_with_output().await.unwrap()
}

/// Runs a command, asserts success and returns its output.
pub(crate) async fn roost(arguments: &[&str]) -> String {
    roost_with_input(arguments, b"").await
}

async fn roost_with_input(arguments: &[&str], input: &[u8]) -> String {
    let output = run(arguments, input).await;
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{arguments:?}: {stderr}");
    String::from_utf8(output.stdout).unwrap()
}

/// Asserts that the command fails with the error `cause` and an empty standard output.
async fn assert_refused(arguments: &[&str], cause: &str) {
    let output = run(arguments, b"").await;
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success(), "{arguments:?}");
    assert!(stderr.contains(cause), "{arguments:?}: {stderr}");
    assert!(output.stdout.is_empty(), "{arguments:?}: {output:?}");
}

/// An empty folder for the files of one test.
fn folder(name: &str) -> PathBuf {
    let folder = scratch(&format!("cli-{name}"));
    if folder.exists() {
        std::fs::remove_dir_all(&folder).unwrap();
    }
    std::fs::create_dir_all(&folder).unwrap();
    folder
}

/// Returns the path of `name` in `folder` as a command argument.
fn path_in(folder: &Path, name: &str) -> String {
    folder.join(name).to_str().unwrap().to_owned()
}
