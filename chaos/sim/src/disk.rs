//! A node's disk: how long its writes take, whether they work, and which data survives a crash.

use std::ffi::OsString;
use std::fmt;
use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use roost_cluster::Storage;
use roost_engine::{GroupId, LogDrive};

use super::random::Random;

/// Bytes that a disk writes atomically.
const PAGE: u64 = 4096;
/// The maximum duration of an fsync on a healthy disk, in milliseconds.
const DEFAULT_SYNC_MILLIS: u64 = 2;
/// The log ends a write with the change that reaches this size.
const BATCH_BYTES: u64 = 1 << 20;
const REFUSED: &str = "the simulated disk refused";

/// The disk under a node's databases.
#[derive(Debug)]
pub(super) struct Disk {
    random: Random,
    /// Longest fsync, in milliseconds.
    longest_sync: u64,
    /// The bandwidth for the log, if it is limited.
    bytes_per_milli: Option<u64>,
    /// The transferred bytes of the write in progress; negative while the excess of a large write is paid off.
    transferred: i64,
    /// The most bytes that have waited for the log at once.
    pub(super) peak_queued_bytes: u64,
    /// The database whose next write fails.
    failing: Option<Database>,
    full: bool,
    /// Writes are accepted but never complete.
    hangs: bool,
    /// Like `hangs`, but it outlasts a restart.
    is_frozen: bool,
    /// When the fsync in progress ends.
    busy_until: Option<u64>,
    /// The current log file, while a process runs.
    log: Option<LogFile>,
    /// Synced data has been corrupted.
    damaged: bool,
}

/// The file that a log database writes to at the moment.
#[derive(Debug)]
struct LogFile {
    folder: PathBuf,
    name: OsString,
    file: File,
    /// The number of bytes that have been synced.
    synced: u64,
    /// The drive's fsync count when `synced` was last updated.
    syncs: u64,
    /// A write has failed: unsynced data is partly present.
    refused: bool,
}

/// The data that a crash loses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Loss {
    /// Nothing is lost: the process was killed, but the kernel kept running.
    Nothing,
    /// All that was not synced is lost.
    Unsynced,
    /// A write was in progress, and only a prefix of it reached the disk.
    TornWrite,
    /// A write was in progress. The file has its full length, but some of the written pages contain only zeros.
    MissingPages,
    /// Like [`Loss::Unsynced`], and one synced bit is flipped.
    FlippedBit,
}

/// One of a node's two databases.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Database {
    Log,
    State,
}

// === impl Loss ===

impl Loss {
    /// Whether a write was in progress when the process ended.
    pub(super) fn interrupts_write(self) -> bool {
        matches!(self, Loss::TornWrite | Loss::MissingPages)
    }
}

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Loss::Nothing => "nothing written is lost",
            Loss::Unsynced => "unsynced data is lost",
            Loss::TornWrite => "a write is torn",
            Loss::MissingPages => "a write lacks pages",
            Loss::FlippedBit => "a bit of its log is flipped",
        })
    }
}

impl fmt::Display for Database {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Database::Log => "log",
            Database::State => "state",
        })
    }
}

// === impl Disk ===

impl Disk {
    pub(super) fn new(random: Random) -> Disk {
        Disk {
            random,
            longest_sync: DEFAULT_SYNC_MILLIS,
            bytes_per_milli: None,
            transferred: 0,
            peak_queued_bytes: 0,
            failing: None,
            full: false,
            hangs: false,
            is_frozen: false,
            busy_until: None,
            log: None,
            damaged: false,
        }
    }

    /// Lets fsyncs take up to `longest` milliseconds. `None` restores the default.
    pub(super) fn slow_down(&mut self, longest: Option<u64>) {
        self.longest_sync = longest.unwrap_or(DEFAULT_SYNC_MILLIS);
    }

    /// Makes the time of a log write grow with its size. `None` removes the limit.
    pub(super) fn limit_bandwidth(&mut self, bytes_per_milli: Option<u64>) {
        self.bytes_per_milli = bytes_per_milli;
    }

    /// Lets the next write to a database fail.
    pub(super) fn fail(&mut self, database: Database) {
        self.failing = Some(database);
    }

    /// Sets whether the disk is full, which fails every log write.
    pub(super) fn fill(&mut self, full: bool) {
        self.full = full;
    }

    /// Makes writes hang until the next crash.
    pub(super) fn hang(&mut self) {
        self.hangs = true;
    }

    /// Holds back all writes of the log, or lets them continue.
    pub(super) fn freeze(&mut self, is_frozen: bool) {
        self.is_frozen = is_frozen;
    }

    pub(super) fn is_full(&self) -> bool {
        self.full
    }

    /// Returns whether synced data has been lost.
    pub(super) fn is_damaged(&self) -> bool {
        self.damaged
    }

    /// Marks the data as unusable, so that a node that rejects it is replaced.
    pub(super) fn mark_damaged(&mut self) {
        self.damaged = true;
    }

    /// Removes all faults. Damaged data stays damaged.
    pub(super) fn heal(&mut self) {
        self.longest_sync = DEFAULT_SYNC_MILLIS;
        self.failing = None;
        self.bytes_per_milli = None;
        self.full = false;
        self.is_frozen = false;
        self.hangs = false;
    }

    /// Attaches a newly started process. `log` is the folder of its log database.
    pub(super) fn mount(&mut self, drive: &LogDrive, log: &Path) -> anyhow::Result<()> {
        let path = newest_log(log)?;
        let file = File::open(&path)?;
        self.busy_until = None;
        self.hangs = false;
        self.log = Some(LogFile {
            folder: log.to_owned(),
            name: path.file_name().unwrap_or_default().to_owned(),
            synced: file.metadata()?.len(),
            file,
            syncs: drive.syncs(),
            refused: false,
        });
        Ok(())
    }

    /// Returns a random latency for disk operations other than log writes.
    pub(super) fn random_latency(&mut self) -> Duration {
        match self.longest_sync {
            DEFAULT_SYNC_MILLIS => Duration::ZERO,
            longest => Duration::from_millis(self.random.between(0, longest)),
        }
    }

    /// Advances the disk by one millisecond.
    pub(super) fn step(&mut self, now: u64, drive: &LogDrive, storage: &Storage) {
        if self.failing == Some(Database::State) {
            self.failing = None;
            storage.state().fail(REFUSED);
        }
        if drive.is_idle() {
            return;
        }
        let queued = queued_bytes(storage);
        self.peak_queued_bytes = self.peak_queued_bytes.max(queued);
        if self.hangs || self.is_frozen {
            return;
        }
        if let Some(bytes) = self.bytes_per_milli {
            self.transferred += bytes as i64;
            if self.transferred < queued.min(BATCH_BYTES) as i64 {
                return;
            }
        }
        let random = &mut self.random;
        let until = *self
            .busy_until
            .get_or_insert_with(|| now + random.between(0, self.longest_sync));
        if until > now {
            return;
        }
        self.busy_until = None;
        if self.full || self.failing.take().is_some() {
            drive.refuse(REFUSED);
            if let Some(log) = &mut self.log {
                log.refused = true;
            }
        } else {
            drive.step();
        }
        if self.bytes_per_milli.is_some() {
            let written = queued.saturating_sub(queued_bytes(storage));
            self.transferred = (self.transferred - written as i64).min(0);
        }
    }

    /// Updates the log's synced length if an fsync has happened. Some fsyncs happen synchronously, outside `step`.
    pub(super) fn record_syncs(&mut self, drive: &LogDrive) -> anyhow::Result<()> {
        if let Some(log) = &mut self.log
            && std::mem::replace(&mut log.syncs, drive.syncs()) != drive.syncs()
        {
            log.follow_rotation()?;
            log.synced = log.file.metadata()?.len();
        }
        Ok(())
    }

    /// Applies `loss` to a copy of the log database taken at the crash.
    pub(super) fn crash(&mut self, copied_log: &Path, loss: Loss) -> anyhow::Result<()> {
        let mut log = self.log.take().context("nothing was mounted")?;
        log.follow_rotation()?;
        // An empty file has nothing to lose, and a copy may lack it.
        if log.file.metadata()?.len() == 0 {
            return Ok(());
        }
        let path = newest_log(copied_log)?;
        ensure!(
            path.file_name() == Some(&log.name),
            "the log has rotated to a file whose synced length is unknown"
        );
        let file = OpenOptions::new().read(true).write(true).open(&path)?;
        let length = file.metadata()?.len();
        let left = match loss {
            Loss::Nothing if !log.refused => length,
            Loss::MissingPages => {
                self.zero_pages(&file, log.synced, length)?;
                length
            }
            Loss::Nothing | Loss::TornWrite => self.random.between(log.synced, length),
            Loss::Unsynced | Loss::FlippedBit => log.synced,
        };
        file.set_len(left)?;
        if loss == Loss::FlippedBit && left > 0 {
            let offset = self.random.between(0, left - 1);
            let mut byte = [0];
            file.read_exact_at(&mut byte, offset)?;
            byte[0] ^= 1 << self.random.between(0, 7);
            file.write_all_at(&byte, offset)?;
            self.damaged = true;
        }
        Ok(())
    }

    /// Zeroes random pages after offset `synced`.
    fn zero_pages(&mut self, file: &File, synced: u64, length: u64) -> io::Result<()> {
        let mut begin = synced;
        while begin < length {
            let end = length.min((begin / PAGE + 1) * PAGE);
            if self.random.chance(50) {
                file.write_all_at(&vec![0; (end - begin) as usize], begin)?;
            }
            begin = end;
        }
        Ok(())
    }
}

// === impl LogFile ===

impl LogFile {
    /// Switches to the newest write-ahead file. Deleting or moving a hub rotates the log: the old one is flushed to
    /// tables.
    fn follow_rotation(&mut self) -> anyhow::Result<()> {
        let newest = newest_log(&self.folder)?;
        if let Some(name) = newest.file_name().filter(|name| *name != self.name) {
            (self.name, self.file, self.synced) = (name.to_owned(), File::open(&newest)?, 0);
        }
        Ok(())
    }
}

/// Returns the bytes in the log's write queue, which all groups share.
fn queued_bytes(storage: &Storage) -> u64 {
    let log = storage.log().group(GroupId(0));
    log.map_or(0, |log| log.queued_bytes() as u64)
}

/// The write-ahead file that a log database writes to.
fn newest_log(folder: &Path) -> anyhow::Result<PathBuf> {
    let files = fs::read_dir(folder)?.map(|entry| Ok(entry?.path()));
    let files = files.collect::<io::Result<Vec<_>>>()?;
    let logs = files.into_iter().filter(|path| {
        let extension = path.extension();
        extension.is_some_and(|extension| extension == "log")
    });
    // The file names are zero-padded numbers, so the greatest name is the newest.
    logs.max().context("the log database has no log")
}
