use std::fs::{self, OpenOptions};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::thread;

/// Names the file in which `scripts/test_runner/scratch.py` looks up the folders of a test.
const RECORD_VARIABLE: &str = "ROOST_SCRATCH_RECORD";

/// Returns the path of a test's file or folder `name` in `root`, which is the test's `CARGO_TARGET_TMPDIR`. No other
/// test may use the same name.
///
/// Under `make test` and `make it`, all but the logs in that folder is deleted when the test has passed, unless a node
/// still runs there. Call this on the test's own thread, whose name is that of the test.
///
/// # Panics
/// `root` cannot be created, or the path cannot be recorded.
pub fn scratch(root: &str, name: &str) -> PathBuf {
    // Cargo creates it only when it compiles.
    fs::create_dir_all(root).expect("the tests' temporary folder can be created");
    let path = Path::new(root).join(name);
    if let Some(record) = std::env::var_os(RECORD_VARIABLE) {
        let test = thread::current();
        let line = format!("{}\t{}\n", test.name().unwrap_or_default(), path.display());
        let file = OpenOptions::new().create(true).append(true).open(record);
        file.and_then(|mut file| file.write_all(line.as_bytes()))
            .expect("the record of the tests' folders can be written");
    }
    path
}
