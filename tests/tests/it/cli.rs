//! The commands of `roost` as an operator types them, against the cluster: what they print, what they
//! change, and what they say to wrong input.

mod bulk_audit;
mod c2d;
mod ca;
mod cluster;
mod device;
mod diagnose;
mod files;
mod method;
mod monitor_events;
mod pasted;
mod policy;
mod query;
mod simulate;
mod stored_files;
mod terminal;
mod transfer;
mod twin;

use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};

use roost_chaos::harness::roost_binary;
use tokio::io::AsyncWriteExt as _;
use tokio::process::Command;

use crate::fixture::file;

/// `roost` with these words. It finds the cluster in its folder, as it finds one in `roost-data`.
fn command(words: &[&str]) -> Command {
    let mut command = Command::new(roost_binary().unwrap());
    command
        .args(words)
        .env("ROOST_DATA", file().ca.parent().unwrap())
        .env_remove("ROOST_CONNECTION_STRING")
        .env_remove("ROOST_CA")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true);
    command
}

/// Runs a command to its end with this on its standard input.
async fn run(words: &[&str], input: &[u8]) -> Output {
    let mut process = command(words).spawn().unwrap();
    let mut stdin = process.stdin.take().unwrap();
    // Most commands end without having read it.
    let _ = stdin.write_all(input).await;
    drop(stdin);
    process.wait_with_output().await.unwrap()
}

/// What a command that must succeed prints.
pub(crate) async fn roost(words: &[&str]) -> String {
    roost_given(words, b"").await
}

async fn roost_given(words: &[&str], input: &[u8]) -> String {
    let output = run(words, input).await;
    let trouble = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{words:?}: {trouble}");
    String::from_utf8(output.stdout).unwrap()
}

/// The command must fail, print nothing, and say this.
async fn assert_refused(words: &[&str], why: &str) {
    let output = run(words, b"").await;
    let trouble = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success(), "{words:?}");
    assert!(trouble.contains(why), "{words:?}: {trouble}");
    assert!(output.stdout.is_empty(), "{words:?}: {output:?}");
}

/// An empty folder for the files of one test.
fn folder(name: &str) -> PathBuf {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("cli-{name}"));
    if folder.exists() {
        std::fs::remove_dir_all(&folder).unwrap();
    }
    std::fs::create_dir_all(&folder).unwrap();
    folder
}

/// The path of a file in a folder, as a word.
fn within(folder: &Path, name: &str) -> String {
    folder.join(name).to_str().unwrap().to_owned()
}
