//! Checks that a disk has room for a restore.

use std::ops::Add;
use std::path::Path;

use anyhow::ensure;
use indicatif::HumanBytes;

use crate::cli::input;

/// The disk space that a hub needs. The exact size is known only after the restore.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Space {
    /// A restore cannot succeed with less.
    pub(super) min_bytes: u64,
    pub(super) estimated_bytes: u64,
}

impl Space {
    /// Returns the space for a conversion that keeps up to `count` copies.
    pub(super) fn for_copies(self, count: u64) -> Self {
        Self {
            estimated_bytes: self.estimated_bytes.saturating_mul(count),
            ..self
        }
    }

    /// Like [`Space::check`], for the file system that has or will have `path`.
    pub(super) fn check_path(self, path: &Path, remedy: &str) -> anyhow::Result<()> {
        let path = std::path::absolute(path)?;
        let disk = path
            .ancestors()
            .find_map(|path| rustix::fs::statvfs(path).ok());
        // Some network file systems report no size.
        match disk.filter(|disk| disk.f_blocks > 0) {
            Some(disk) => {
                let place = format!("the disk of {}", path.display());
                self.check(&place, disk.f_bavail.saturating_mul(disk.f_frsize), remedy)
            }
            None => Ok(()),
        }
    }

    /// Fails if `free_bytes` is below the minimum, and warns if it is below the estimate.
    fn check(self, place: &str, free_bytes: u64, remedy: &str) -> anyhow::Result<()> {
        ensure!(
            free_bytes >= self.min_bytes,
            "{place} has {} free, and the restore needs at least {}: {remedy}",
            HumanBytes(free_bytes),
            HumanBytes(self.min_bytes)
        );
        self.warn_if_short(place, free_bytes);
        Ok(())
    }

    pub(super) fn warn_if_short(self, place: &str, free_bytes: u64) {
        if free_bytes < self.estimated_bytes {
            input::warn(&format!(
                "{place} has {} free, and the restore may need {}",
                HumanBytes(free_bytes),
                HumanBytes(self.estimated_bytes)
            ));
        }
    }
}

impl Add for Space {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self {
            min_bytes: self.min_bytes + other.min_bytes,
            estimated_bytes: self.estimated_bytes + other.estimated_bytes,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_less_than_the_minimum_is_refused() {
        let space = Space {
            min_bytes: 2048,
            estimated_bytes: 8192,
        };
        space.check("node 1", 2048, "").unwrap();
        assert_eq!(
            space
                .check("node 1", 1024, "free some")
                .unwrap_err()
                .to_string(),
            "node 1 has 1.00 KiB free, and the restore needs at least 2.00 KiB: free some"
        );
    }

    #[test]
    fn a_folder_that_does_not_exist_yet_is_on_the_disk_of_its_parent() {
        let folder = tempfile::tempdir().unwrap();
        let space = Space {
            min_bytes: u64::MAX,
            estimated_bytes: u64::MAX,
        };
        assert!(space.check_path(&folder.path().join("a/b"), "").is_err());
    }
}
