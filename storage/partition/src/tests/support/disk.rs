//! Measuring, filling and copying the files of a store.

use std::path::Path;
use std::time::{Duration, Instant};

use super::Replica;

impl Replica {
    /// Bytes of the store's table and blob files.
    pub(crate) fn disk_bytes(&self) -> u64 {
        let files = std::fs::read_dir(self.dir.path().join("state"))
            .unwrap()
            .flatten();
        files
            .filter(|file| {
                file.path()
                    .extension()
                    .is_some_and(|kind| kind == "sst" || kind == "blob")
            })
            .map(|file| file.metadata().map_or(0, |file| file.len()))
            .sum()
    }

    /// Waits for RocksDB's background threads to delete files.
    pub(crate) fn await_disk_bytes_below(&self, limit: u64) {
        let deadline = Instant::now() + Duration::from_secs(30);
        while self.disk_bytes() >= limit {
            assert!(
                Instant::now() < deadline,
                "{} bytes, not below {limit}",
                self.disk_bytes()
            );
            std::thread::yield_now();
        }
    }
}

/// Letters that LZ4 cannot compress.
pub(crate) fn random_text(mut seed: u64, length: usize) -> String {
    let letters = (0..length).map(|_| {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        char::from(b'a' + ((seed >> 40) % 26) as u8)
    });
    letters.collect()
}

/// Copies a live database directory, retrying until the manifest is unchanged during the copy.
pub(super) fn copy_stable(from: &Path, to: &Path) {
    while !copy_once(from, to) {
        std::fs::remove_dir_all(to).unwrap();
    }
}

fn copy_once(from: &Path, to: &Path) -> bool {
    let before = manifest(from);
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        // A concurrent deletion changes the manifest, which causes a retry.
        let _ = std::fs::copy(entry.path(), to.join(entry.file_name()));
    }
    manifest(from) == before
}

/// Returns the names and lengths of the manifest files.
fn manifest(dir: &Path) -> Vec<(String, u64)> {
    let mut files: Vec<_> = std::fs::read_dir(dir)
        .unwrap()
        .filter_map(|entry| {
            let entry = entry.ok()?;
            let name = entry.file_name().into_string().ok()?;
            let is_manifest = name.starts_with("MANIFEST") || name == "CURRENT";
            if is_manifest {
                Some((name, entry.metadata().ok()?.len()))
            } else {
                None
            }
        })
        .collect();
    files.sort();
    files
}
