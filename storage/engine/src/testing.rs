//! Test helpers for crashes, full disks and corruption. Crash tests rerun the test binary as a child process.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use tempfile::TempDir;

const DIR: &str = "ROOST_ENGINE_TEST_DIR";

/// The directory of the child process that [`child`] started.
pub(crate) fn child_dir() -> PathBuf {
    let dir = std::env::var_os(DIR).expect("only its parent test can run this test");
    dir.into()
}

/// Returns a command that runs one test of this binary in a child process.
pub(crate) fn child(test: &str, dir: &Path) -> Command {
    let mut command = Command::new(std::env::current_exe().unwrap());
    as_child(&mut command, test, dir);
    command
}

/// Like [`child`], but files cannot grow beyond `blocks` of 512 bytes: writes fail as on a full disk.
pub(crate) fn child_with_small_disk(test: &str, dir: &Path, blocks: u32) -> Command {
    let mut command = Command::new("sh");
    let script = format!("trap '' XFSZ; ulimit -f {blocks}; exec \"$0\" \"$@\"");
    command
        .args(["-c", &script])
        .arg(std::env::current_exe().unwrap());
    as_child(&mut command, test, dir);
    command
}

/// The output of a child after `marker`, line by line; ends when the child does.
pub(crate) fn reports(
    child: &mut Child,
    marker: &'static str,
) -> impl Iterator<Item = String> + use<> {
    let lines = BufReader::new(child.stdout.take().unwrap()).lines();
    // The test harness shares the pipe and may write in front of a report.
    lines
        .map_while(Result::ok)
        .filter_map(move |line| Some(line.split_once(marker)?.1.trim().to_owned()))
}

/// Size of a page in the page cache, which reaches the disk completely or not at all.
const PAGE: usize = 4096;

/// Copies the files of a database over those of another. If the source database is open, it may delete obsolete files
/// meanwhile, but must not compact.
pub(crate) fn copy_files(from: &Path, to: &Path) {
    for file in fs::read_dir(from).unwrap() {
        let file = file.unwrap();
        if let Err(error) = fs::copy(file.path(), to.join(file.file_name())) {
            assert_eq!(error.kind(), std::io::ErrorKind::NotFound, "{error}");
        }
    }
}

/// Returns copies of a database as a power cut may leave it, with different pages of `file` after offset `synced`
/// zeroed: each single page, several combinations, and all of them.
pub(crate) fn torn_writes(file: &Path, synced: usize) -> impl Iterator<Item = TempDir> {
    let original = fs::read(file).unwrap();
    let pages: Vec<usize> = (synced / PAGE..original.len().div_ceil(PAGE)).collect();
    let first = pages[0];
    let last = pages[pages.len() - 1];
    assert!(first < last, "the last write is on a single page");
    let mut missing: Vec<Vec<usize>> = pages.iter().map(|page| vec![*page]).collect();
    missing.extend([
        pages.iter().copied().step_by(2).collect(),
        pages.iter().copied().skip(1).step_by(2).collect(),
        vec![first, last],
        pages[1..].to_vec(),
        pages[..pages.len() - 1].to_vec(),
        pages,
    ]);
    missing.sort_unstable();
    missing.dedup();
    missing.into_iter().map(move |missing| {
        let copy = TempDir::new().unwrap();
        copy_files(file.parent().unwrap(), copy.path());
        let mut bytes = original.clone();
        for page in &missing {
            let end = bytes.len().min((page + 1) * PAGE);
            bytes[synced.max(page * PAGE)..end].fill(0);
        }
        fs::write(copy.path().join(file.file_name().unwrap()), bytes).unwrap();
        println!("{} without its pages {missing:?}", file.display());
        copy
    })
}

/// Returns one copy of a database per bit in the `last_bytes` of `file`, with that bit flipped, together with the bit's
/// distance from the end.
pub(crate) fn flipped_bits(
    file: &Path,
    last_bytes: usize,
) -> impl Iterator<Item = (usize, TempDir)> {
    let original = fs::read(file).unwrap();
    (0..last_bytes * 8).map(move |bit| {
        let copy = TempDir::new().unwrap();
        copy_files(file.parent().unwrap(), copy.path());
        let mut bytes = original.clone();
        bytes[original.len() - 1 - bit / 8] ^= 1 << (bit % 8);
        fs::write(copy.path().join(file.file_name().unwrap()), bytes).unwrap();
        (bit, copy)
    })
}

fn as_child(command: &mut Command, test: &str, dir: &Path) {
    command
        .args([
            test,
            "--ignored",
            "--exact",
            "--nocapture",
            "--test-threads=1",
        ])
        .env(DIR, dir)
        .stdout(Stdio::piped())
        .stderr(Stdio::null());
}
