//! Starts and stops node processes, and reads their logs.

use std::fs::{File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom};
use std::path::Path;
use std::process::{ExitStatus, Stdio};

use rustix::process::{Pid, Signal};
use tokio::process::{Child, Command};

use super::nodes::DevNode;

/// The number of log lines that an error includes.
const TAIL_LINES: usize = 20;

/// The number of bytes to read from the end of the log.
const TAIL_BYTES: u64 = 16 * 1024;

/// Starts `roost node` for `node`, with its output in a new log file. The node gets its own process group, so that
/// Ctrl-C reaches only `roost dev`, which then stops the nodes in order.
///
/// # Errors
/// The log cannot be created, or the process cannot be started.
pub(super) fn spawn(node: &DevNode) -> io::Result<Child> {
    // Remove the old log first, because a process of an earlier run may still have it open.
    match std::fs::remove_file(&node.log) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let log = OpenOptions::new()
        .append(true)
        .create(true)
        .open(&node.log)?;
    let errors = log.try_clone()?;
    Command::new(std::env::current_exe()?)
        .arg("node")
        .arg("--config")
        .arg(&node.config)
        .stdin(Stdio::null())
        .stdout(log)
        .stderr(errors)
        .process_group(0)
        .spawn()
}

/// Sends SIGTERM.
pub(super) fn terminate(pid: u32) {
    signal(pid, Signal::TERM);
}

/// Sends SIGKILL.
pub(super) fn kill(pid: u32) {
    signal(pid, Signal::KILL);
}

fn signal(pid: u32, signal: Signal) {
    // Errors are ignored, because the process may already have exited.
    if let Some(pid) = i32::try_from(pid).ok().and_then(Pid::from_raw) {
        let _ = rustix::process::kill_process(pid, signal);
    }
}

/// Describes how a process exited.
pub(super) fn describe(status: ExitStatus) -> String {
    use std::os::unix::process::ExitStatusExt;
    match (status.code(), status.signal()) {
        (Some(0), _) => "it stopped".to_owned(),
        (Some(code), _) => format!("exit code {code}"),
        (None, Some(9)) => "killed by signal 9".to_owned(),
        (None, Some(signal)) => format!("signal {signal}"),
        (None, None) => "unknown".to_owned(),
    }
}

/// Returns the last lines of a log, indented, or an empty string if it cannot be read.
pub(super) fn tail(log: &Path) -> String {
    let read = || -> io::Result<Vec<u8>> {
        let mut file = File::open(log)?;
        let length = file.metadata()?.len();
        file.seek(SeekFrom::Start(length.saturating_sub(TAIL_BYTES)))?;
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes)?;
        Ok(bytes)
    };
    let bytes = read().unwrap_or_default();
    let text = String::from_utf8_lossy(&bytes);
    let lines: Vec<&str> = text.lines().collect();
    let last = &lines[lines.len().saturating_sub(TAIL_LINES)..];
    last.iter()
        .map(|line| format!("  {line}"))
        .collect::<Vec<_>>()
        .join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tail_returns_the_last_lines_of_a_log_of_any_size() {
        let folder = tempfile::tempdir().unwrap();
        let log = folder.path().join("node-1.log");
        assert_eq!(tail(&log), "");
        let lines: Vec<String> = (0..10_000).map(|i| format!("line {i}")).collect();
        std::fs::write(&log, lines.join("\n")).unwrap();
        let tail = tail(&log);
        assert_eq!(tail.lines().count(), TAIL_LINES);
        assert!(tail.ends_with("  line 9999"));
    }
}
