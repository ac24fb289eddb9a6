use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::Context;

use crate::nemesis::shell::run;

const FILLER: &str = "filler";
const PROBE: &str = "probe";

/// A file-backed ext4 file system of limited size for each simulated machine.
#[derive(Debug)]
pub(in crate::nemesis) struct Disks {
    folder: PathBuf,
    machines: u64,
}

/// A guard that thaws a frozen file system when dropped.
#[derive(Debug)]
pub(in crate::nemesis) struct Frozen(String);

impl Disks {
    /// Creates sparse images of `size` bytes in `folder` and mounts them.
    ///
    /// # Errors
    /// This host or its kernel does not permit it.
    pub(super) fn create(folder: &Path, machines: u64, size: u64) -> anyhow::Result<Self> {
        // From here on, `Drop` cleans up after any failure.
        let disks = Self {
            folder: folder.to_owned(),
            machines,
        };
        for machine in 1..=machines {
            let image = disks.image(machine);
            File::create(&image)?.set_len(size)?;
            fs::create_dir_all(disks.folder(machine))?;
            run(&["mkfs.ext4", "-q", "-F", "-m", "0", &text(&image)])?;
            disks.mount(machine)?;
        }
        Ok(disks)
    }

    /// Where the file system of a machine is mounted.
    pub(in crate::nemesis) fn folder(&self, machine: u64) -> PathBuf {
        self.folder.join(format!("disk-{machine}"))
    }

    /// Fills the disk.
    ///
    /// # Errors
    /// The space cannot be queried or allocated.
    pub(in crate::nemesis) fn fill(&self, machine: u64) -> anyhow::Result<()> {
        // Allocate twice, to also use up any space that is freed during the first pass.
        for _ in 0..2 {
            self.fill_leaving(machine, 0)?;
        }
        let filler = self.folder(machine).join(FILLER);
        // Fill the remaining blocks one by one.
        let mut rest = File::options().append(true).create(true).open(&filler)?;
        while rest.write_all(&[0; 4096]).is_ok() {}
        Ok(())
    }

    /// Fills the disk until about `bytes` are free, unless it is fuller.
    ///
    /// # Errors
    /// The space cannot be queried.
    pub(in crate::nemesis) fn fill_leaving(&self, machine: u64, bytes: u64) -> anyhow::Result<()> {
        let filler = text(&self.folder(machine).join(FILLER));
        let free = run(&["df", "--output=avail", "-B1", &text(&self.folder(machine))])?;
        let free: u64 = free.lines().last().context("df")?.trim().parse()?;
        let taken = fs::metadata(&filler).map_or(0, |file| file.len());
        let wanted = (taken + free.saturating_sub(bytes)).to_string();
        // Metadata needs a few blocks, so the allocation may fall short.
        let _ = run(&["fallocate", "-l", &wanted, &filler]);
        Ok(())
    }

    /// Deletes the filler file.
    ///
    /// # Errors
    /// The disk was not filled.
    pub(in crate::nemesis) fn free(&self, machine: u64) -> anyhow::Result<()> {
        Ok(fs::remove_file(self.folder(machine).join(FILLER))?)
    }

    /// Writes a block beside a node's data and waits until it is on the disk. Returns how long that took. Blocks the
    /// thread.
    ///
    /// # Errors
    /// The block cannot be written.
    pub(in crate::nemesis) fn probe(folder: &Path) -> std::io::Result<Duration> {
        let begin = Instant::now();
        let mut file = File::create(folder.join(PROBE))?;
        file.write_all(&[1; 4096])?;
        file.sync_all()?;
        Ok(begin.elapsed())
    }

    /// Blocks all writes until the guard is dropped.
    ///
    /// # Errors
    /// The file system cannot be frozen.
    pub(in crate::nemesis) fn freeze(&self, machine: u64) -> anyhow::Result<Frozen> {
        let folder = text(&self.folder(machine));
        run(&["fsfreeze", "--freeze", &folder])?;
        Ok(Frozen(folder))
    }

    /// Opens the sysfs file that injects an error into the file system of `machine`. After a write to that file, every
    /// write and fsync on the file system fails.
    ///
    /// # Errors
    /// The trigger file is missing or not writable.
    pub(in crate::nemesis) fn trigger(&self, machine: u64) -> anyhow::Result<File> {
        let device = self.device(machine)?;
        let device = device.trim_start_matches("/dev/");
        let trigger = format!("/sys/fs/ext4/{device}/trigger_fs_error");
        let opened = File::options().write(true).open(&trigger);
        opened.with_context(|| trigger)
    }

    /// Repairs the file system of `machine` and mounts it again. No node may be running there.
    ///
    /// # Errors
    /// The file system cannot be unmounted or mounted.
    pub(in crate::nemesis) fn repair(&self, machine: u64) -> anyhow::Result<()> {
        run(&["umount", &text(&self.folder(machine))])?;
        // A non-zero exit status reports that errors were corrected.
        let _ = run(&["e2fsck", "-f", "-y", &text(&self.image(machine))]);
        self.mount(machine)
    }

    fn mount(&self, machine: u64) -> anyhow::Result<()> {
        let image = text(&self.image(machine));
        let folder = text(&self.folder(machine));
        let options = "loop,errors=remount-ro";
        run(&["mount", "-t", "ext4", "-o", options, &image, &folder])?;
        // Bypass the host's page cache where supported. Otherwise an fsync of one file waits for writes to all others.
        let _ = run(&["losetup", "--direct-io=on", &self.device(machine)?]);
        Ok(())
    }

    /// Returns the loop device that holds the file system of `machine`.
    fn device(&self, machine: u64) -> anyhow::Result<String> {
        let folder = text(&self.folder(machine));
        let device = run(&["findmnt", "-n", "-o", "SOURCE", &folder])?;
        Ok(device.trim().to_owned())
    }

    fn image(&self, machine: u64) -> PathBuf {
        self.folder.join(format!("disk-{machine}.img"))
    }
}

impl Drop for Disks {
    fn drop(&mut self) {
        for machine in 1..=self.machines {
            let _ = run(&["umount", &text(&self.folder(machine))]);
            let _ = fs::remove_file(self.image(machine));
        }
    }
}

impl Drop for Frozen {
    fn drop(&mut self) {
        let _ = run(&["fsfreeze", "--unfreeze", &self.0]);
    }
}

/// Removes the leftovers of a killed run.
pub(super) fn sweep(folder: &Path) {
    let mounts = fs::read_to_string("/proc/self/mounts").unwrap_or_default();
    let points = mounts.lines().filter_map(|line| line.split(' ').nth(1));
    let begin = text(&folder.join("disk-"));
    for point in points.filter(|point| point.starts_with(&begin)) {
        let _ = run(&["fsfreeze", "--unfreeze", point]);
        let _ = run(&["umount", point]);
    }
}

fn text(path: &Path) -> String {
    path.display().to_string()
}
