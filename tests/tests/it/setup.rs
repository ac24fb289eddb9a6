//! Preparing a machine, as `make` does it.

use std::env;
use std::process::Command;

use crate::house::tree;

/// On Debian, the `PATH` of a non-root user lacks the `sbin` directories.
#[test]
fn non_root_users_do_not_reinstall_existing_tools() {
    let path = env::var_os("PATH").unwrap();
    let folders = env::split_paths(&path).filter(|folder| !folder.ends_with("sbin"));
    let output = Command::new(tree::root().join("scripts/setup.sh"))
        .args(["--dry-run", "build", "tests", "faults"])
        .env("PATH", env::join_paths(folders).unwrap())
        .output()
        .unwrap();
    let stdout = String::from_utf8_lossy(&output.stdout);
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{stderr}");
    assert_eq!(stdout, "", "`make setup` has installed everything");
}
