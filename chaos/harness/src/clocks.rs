use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, ensure};

/// The path of `libfaketime` on Debian, below `/usr/lib` or its architecture subfolder.
const LIBRARY: &str = "faketime/libfaketimeMT.so.1";
/// The name prefixes of the files that the library leaves in shared memory for every killed process.
const SHARED: [&str; 2] = ["faketime_shm_", "sem.faketime_sem_"];
const SHARED_FOLDER: &str = "/dev/shm";

/// A wall clock per node. `libfaketime` intercepts the C library's calls and adds an offset read from a file. Monotonic
/// clocks and uptime are unaffected.
#[derive(Debug)]
pub struct Clocks {
    folder: PathBuf,
    /// The library that is preloaded.
    preload: PathBuf,
}

impl Clocks {
    /// Creates a clock with a zero offset in `folder` for each simulated machine, numbered from 1.
    ///
    /// # Errors
    /// `libfaketime` is missing or has no effect.
    pub fn create(folder: &Path, machines: u64) -> anyhow::Result<Self> {
        let clocks = Self {
            folder: folder.to_owned(),
            preload: library().context("libfaketime is not installed")?,
        };
        for machine in 1..=machines {
            clocks.set(machine, 0)?;
        }
        clocks.verify()?;
        Ok(clocks)
    }

    /// Returns whether `libfaketime` is installed.
    pub fn are_permitted() -> bool {
        library().is_some()
    }

    /// Returns the command prefix that runs a process with the clock of `machine`.
    pub fn launcher(&self, machine: u64) -> Vec<String> {
        let file = self.file(machine);
        let mut args = preload_prefix(&self.preload);
        args.extend([
            format!("FAKETIME_TIMESTAMP_FILE={}", file.display()),
            "FAKETIME_CACHE_DURATION=1".to_owned(),
        ]);
        args
    }

    /// Returns the command prefix that sets the clock back by `days`; empty if the library is not installed.
    pub fn days_ago(days: u32) -> Vec<String> {
        let Some(preload) = library() else {
            return Vec::new();
        };
        let mut args = preload_prefix(&preload);
        args.push(format!("FAKETIME=-{days}d"));
        args
    }

    /// Sets the clock offset of `machine` in seconds. Processes see it within two seconds.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn set(&self, machine: u64, ahead: i32) -> anyhow::Result<()> {
        // Replace the file atomically, as it may be read at any moment.
        let file = self.file(machine);
        let temporary = self.file(machine).with_extension("new");
        fs::write(&temporary, format!("{ahead:+}\n"))?;
        Ok(fs::rename(temporary, file)?)
    }

    fn file(&self, machine: u64) -> PathBuf {
        self.folder.join(format!("clock-{machine}"))
    }

    /// Verifies that a child process observes a clock offset.
    fn verify(&self) -> anyhow::Result<()> {
        const HOUR: i32 = 3600;
        self.set(1, HOUR)?;
        let wrong = seconds(&self.launcher(1));
        self.set(1, 0)?;
        let ahead = wrong? - seconds(&["env".to_owned()])?;
        ensure!(
            (i64::from(HOUR) - 10..=i64::from(HOUR)).contains(&ahead),
            "a clock that should be {HOUR} s ahead is {ahead} s ahead"
        );
        Ok(())
    }
}

impl Drop for Clocks {
    fn drop(&mut self) {
        sweep();
    }
}

/// Returns the command prefix that preloads the library.
fn preload_prefix(preload: &Path) -> Vec<String> {
    vec![
        "env".to_owned(),
        format!("LD_PRELOAD={}", preload.display()),
        "FAKETIME_DONT_FAKE_MONOTONIC=1".to_owned(),
    ]
}

/// Returns the Unix time in seconds as seen by a process started with `launcher`.
fn seconds(launcher: &[String]) -> anyhow::Result<i64> {
    let (program, args) = launcher.split_first().context("an empty launcher")?;
    let output = Command::new(program)
        .args(args)
        .args(["date", "+%s"])
        .output()
        .context("cannot start date")?;
    let stdout = String::from_utf8_lossy(&output.stdout);
    stdout
        .trim()
        .parse()
        .with_context(|| format!("date: {}", String::from_utf8_lossy(&output.stderr)))
}

/// Removes shared memory left by dead processes.
pub fn sweep() {
    let Ok(entries) = fs::read_dir(SHARED_FOLDER) else {
        return;
    };
    for entry in entries.flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        let pid = SHARED.iter().find_map(|prefix| name.strip_prefix(prefix));
        if pid.is_some_and(|pid| !Path::new("/proc").join(pid).exists()) {
            let _ = fs::remove_file(entry.path());
        }
    }
}

/// Returns the library's path, if it is installed.
fn library() -> Option<PathBuf> {
    let root = Path::new("/usr/lib");
    let folders = fs::read_dir(root).ok()?.flatten().map(|entry| entry.path());
    let candidates = std::iter::once(root.to_owned()).chain(folders);
    candidates
        .map(|at| at.join(LIBRARY))
        .find(|file| file.exists())
}
